// Keeps what the person has typed until their computer has confirmed it, also while the page is closed.
// It stores that text and where it goes, and never a message that the page has received.

/**
 * The text of one field: a conversation's, or that of a button's dialog.
 *
 * @typedef {object} Draft
 * @property {string} field names that field
 * @property {string} text
 * @property {string} label what the text is, such as "Your answer"
 * @property {string} open the view in which it was typed, as JSON; empty for a list
 * @property {number} at
 * @property {string} [failure] why it was given back
 * @property {{key: string, what: string}} [earlier] a try that may have arrived, so that the same send uses its key again
 */
/** @typedef {Draft & {action: object, key: string, isTried?: boolean}} Outgoing */

const DRAFT = "draft:"
const OUTBOX = "outbox:"
/** A text that is older is given back, because it may no longer be wanted. The daemon knows a key for a week. */
const RESEND_MS = 24 * 3_600_000
export const UNCONFIRMED = "It may have arrived. Check before you send it again."

/**
 * @param {string} prefix
 * @returns {any[]} the oldest first
 */
function list(prefix) {
  const names = Object.keys(localStorage).filter((name) => name.startsWith(prefix))
  return names.map((name) => JSON.parse(localStorage[name])).sort((one, other) => one.at - other.at)
}

/** @returns {Draft[]} */
export const drafts = () => list(DRAFT)
/** @returns {Outgoing[]} */
export const outbox = () => list(OUTBOX)
/** @type {(field: string) => Draft | null} */
export const draft = (field) => JSON.parse(localStorage.getItem(DRAFT + field) ?? "null")
/** @param {string} field */
export const discard = (field) => localStorage.removeItem(DRAFT + field)

/** @param {Omit<Draft, "at">} typed */
export function save(typed) {
  if (!typed.text) return discard(typed.field)
  localStorage.setItem(DRAFT + typed.field, JSON.stringify({ ...typed, at: Date.now() }))
}

/**
 * Moves a field's text to the outbox.
 *
 * @param {Omit<Draft, "at">} typed
 * @param {object} action
 */
export function queue(typed, action) {
  const earlier = draft(typed.field)?.earlier
  const key = earlier?.what === JSON.stringify([action, typed.text]) ? earlier.key : crypto.randomUUID()
  localStorage.setItem(OUTBOX + key, JSON.stringify({ ...typed, action, key, at: Date.now() }))
  discard(typed.field)
}

/**
 * Moves a text from the outbox back to its field, above anything that was typed there since.
 *
 * @param {Outgoing} outgoing
 * @param {string} failure
 */
export function giveBack({ field, text, label, open, action, key }, failure) {
  // Another tab has dealt with it, or the browser was unpaired.
  if (!localStorage.getItem(OUTBOX + key)) return
  const both = [text, draft(field)?.text].filter(Boolean).join("\n")
  save({ field, text: both, label, open, failure, earlier: { key, what: JSON.stringify([action, text]) } })
  localStorage.removeItem(OUTBOX + key)
}

/**
 * Sends a text of the outbox. Every try has the same key, so the text arrives once.
 *
 * @param {Outgoing} outgoing
 * @param {(body: object) => Promise<{done: string} | {refusal: string}>} send rejects if the outcome is unknown
 * @returns {Promise<{done: string} | {failure: string}>}
 */
export async function deliver(outgoing, send) {
  const { action, text, key, at, isTried } = outgoing
  let failure = UNCONFIRMED
  if (Date.now() - at < RESEND_MS) {
    localStorage.setItem(OUTBOX + key, JSON.stringify({ ...outgoing, isTried: true }))
    const outcome = await send({ action, text, key })
    if ("done" in outcome) {
      localStorage.removeItem(OUTBOX + key)
      return outcome
    }
    // The server forgets the outcome of these when it restarts, and the daemon then refuses a second answer.
    const mayHaveArrived = isTried && ["deny", "answer", "editHeld"].some((name) => name in action)
    failure = mayHaveArrived ? `${outcome.refusal}. An earlier try may have arrived.` : `Not sent. ${outcome.refusal}.`
  }
  giveBack(outgoing, failure)
  return { failure }
}
