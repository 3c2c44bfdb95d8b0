// Finds the unread messages that have been on the screen, from their first line to their last.

/** @typedef {{start: boolean, end: boolean, isReported: boolean}} Progress */

/** The progress of each unread message, by its mark as JSON. @type {Map<string, Progress>} */
const progress = new Map()

/**
 * Notes which parts of the unread messages are in view now.
 *
 * @param {import("./draw.js").Card[]} messages
 * @param {Element} view the element that scrolls
 */
export function look(messages, view) {
  const { top, bottom } = view.getBoundingClientRect()
  /** @param {number} y */
  const isInView = (y) => y >= top - 1 && y <= bottom + 1
  for (const { id, read } of messages) {
    const box = read ? view.querySelector(`[data-id="${CSS.escape(id)}"]`)?.getBoundingClientRect() : null
    if (!box) continue
    const mark = JSON.stringify(read)
    const seen = progress.get(mark) ?? { start: false, end: false, isReported: false }
    seen.start ||= isInView(box.top)
    seen.end ||= isInView(box.bottom)
    progress.set(mark, seen)
  }
}

/**
 * Reports the marks of the messages that have been seen whole. After a failure, the next call reports them again.
 *
 * @param {(marks: unknown[]) => Promise<boolean>} send returns false if the marks were refused
 */
export async function report(send) {
  const due = [...progress].filter(([, seen]) => seen.start && seen.end && !seen.isReported)
  if (!due.length) return
  for (const [, seen] of due) seen.isReported = true
  const marks = due.map(([mark]) => JSON.parse(mark))
  try {
    // One message that has been withdrawn or deleted since makes the daemon refuse them all.
    if (!(await send(marks)) && marks.length > 1) for (const mark of marks) await send([mark])
  } catch {
    for (const [, seen] of due) seen.isReported = false
  }
}
