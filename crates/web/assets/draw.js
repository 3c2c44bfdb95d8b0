// Turns the server's views (crates/web/src/page.rs) into elements. Every text becomes a text node.

/** @typedef {{text: string, tone: string}} Tag */
/** @typedef {{label: string, action: object | null, tone: string, confirm?: string | null, input?: string | null, text?: string}} Button */
/** @typedef {string | [keyof typeof MARKDOWN | "link" | number, Prose[]]} Prose */
/** @typedef {{name: string, notes: string[], lines: string[]}} File */
/**
 * @typedef {object} Card
 * @property {string} id
 * @property {Tag} tag
 * @property {string} title
 * @property {number | null} at
 * @property {[string, number][]} [times]
 * @property {[string, string][]} facts
 * @property {string[]} warnings
 * @property {[string, Prose][]} texts
 * @property {boolean} code
 * @property {boolean} mine
 * @property {{colour: number | null, copy: string | null, late: string | null}} [chat]
 * @property {string} [quote]
 * @property {unknown} [read]
 * @property {Button[]} buttons
 * @property {object | null} open
 */
/** @typedef {{title: string, note: string, tag: Tag | null, at: number | null, open: unknown}} Row */
/** @typedef {{title: string, empty: string, note?: string | null, rows: Row[]}} Section */
/** @typedef {(button: Button, element: HTMLElement) => void} Press */

/** The only elements that a model's text can make, besides links. */
const MARKDOWN = {
  document: "div",
  paragraph: "p",
  heading: "h3",
  quote: "blockquote",
  list: "ul",
  item: "li",
  emphasis: "em",
  strong: "strong",
  code: "code",
  block: "pre",
  span: "span",
}
/** @type {Record<string, string>} */
const SIGNS = { "+": "added", "-": "removed", "@": "hunk" }

/**
 * @param {string} name
 * @param {string} className
 * @param {(Node | string | null)[]} children
 */
export function element(name, className, ...children) {
  const made = document.createElement(name)
  if (className) made.className = className
  made.append(...children.filter((child) => child !== null))
  return made
}

/**
 * @param {unknown} open
 * @param {string} className
 * @param {(Node | string | null)[]} children
 */
function link(open, className, ...children) {
  const made = element("a", className, ...children)
  made.setAttribute("href", `#open/${encodeURIComponent(JSON.stringify(open))}`)
  return made
}

/**
 * Links to another site. An address of this page stays text, because its fragment could pair the browser again.
 *
 * @param {string} address
 */
function externalLink(address) {
  const attributes = { href: address, target: "_blank", rel: "noopener noreferrer", dir: "ltr" }
  const made = Object.assign(document.createElement("a"), attributes, { textContent: address })
  return /^https?:$/.test(made.protocol) && made.host !== location.host ? made : address
}

/** @param {Tag | null} of */
const tag = (of) => (of?.text ? element("span", `tag ${of.tone}`, of.text) : null)

/** @param {number | null} at */
function time(at, withClock = false) {
  if (at === null) return null
  const date = new Date(at)
  const isToday = date.toDateString() === new Date().toDateString()
  const clock = date.toLocaleTimeString([], { timeStyle: "short" })
  const day = date.toLocaleDateString([], { month: "short", day: "numeric" })
  return element("time", "", isToday ? clock : withClock ? `${day}, ${clock}` : day)
}

/**
 * Marks each run of spaces, which would be invisible where a row wraps.
 *
 * @param {string} text
 */
const spaced = (text) => text.split(/( +)/).map((part, at) => (at % 2 ? element("span", "space", part) : part))

/**
 * @param {Prose} of
 * @returns {Node | string}
 */
function prose(of) {
  if (typeof of === "string") return of
  const [kind, children] = of
  if (kind === "link") return externalLink(String(children[0]))
  if (typeof kind === "number") return Object.assign(element("ol", "", ...children.map(prose)), { start: kind })
  return element(MARKDOWN[kind], "", ...children.map(prose))
}

/** @param {File[]} files */
const counts = (files) =>
  ["+", "-"].map((sign) => {
    const lines = files.flatMap((one) => one.lines.filter((line) => line[0] === sign))
    return element("span", SIGNS[sign] ?? "", sign + lines.length)
  })

/**
 * Draws the totals of a diff, and lists its files unless they follow folded, which is the same list.
 *
 * @param {File[]} files
 * @param {boolean} areFolded
 */
export function fileList(files, areFolded) {
  const title = element("h2", "counts", files.length === 1 ? "1 file" : `${files.length} files`, ...counts(files))
  if (areFolded || files.length === 1) return element("section", "", title)

  const rows = files.map((one, at) => {
    const jump = element("button", "counts", element("strong", "", one.name), ...counts([one]))
    jump.addEventListener("click", () => document.querySelectorAll("details")[at]?.scrollIntoView())
    return element("li", "", jump)
  })
  return element("section", "", title, element("ul", "rows", ...rows))
}

/**
 * Draws one file of a diff. A line's sign has its own column, so that a wrapped row cannot pose as another line.
 *
 * @param {File} of
 * @param {boolean} isFolded
 */
export function file(of, isFolded) {
  const summary = element("summary", "counts", element("strong", "", of.name), ...counts([of]))
  const made = element("details", "", summary, ...of.notes.map((note) => element("p", "note", note)))

  const fill = () => {
    for (const line of of.lines) {
      const sign = line.charAt(0)
      const cells = sign === "@" ? ["", line] : [sign, line.slice(1)]
      made.append(element("div", `line ${SIGNS[sign] ?? ""}`, ...cells.map((text) => element("span", "", text))))
    }
  }
  if (isFolded) made.addEventListener("toggle", fill, { once: true })
  else fill()
  return Object.assign(made, { open: !isFolded })
}

/**
 * @param {Button} of
 * @param {Press} press
 */
export function button(of, press) {
  const made = element("button", of.tone, of.label)
  made.addEventListener("click", () => press(of, made))
  return made
}

/**
 * @param {Card} of
 * @param {Press} press
 * @param {boolean} isMessage
 */
export function card(of, press, isMessage) {
  const title = element("h2", typeof of.chat?.colour === "number" ? `person-${of.chat.colour}` : "", of.title)
  const late = tag({ text: of.chat?.late ?? "", tone: "warn" })
  const top = element("div", "top", isMessage ? title : null, tag(of.tag), late, time(of.at, isMessage))
  const facts = of.facts.flatMap(([label, value]) => [element("dt", "", label), element("dd", "", value)])
  for (const [label, at] of of.times ?? []) facts.push(element("dt", "", label), element("dd", "", time(at, true)))
  const texts = of.texts.map(([label, text]) => {
    const parts = of.code && typeof text === "string" ? spaced(text) : [prose(text)]
    return element("div", "", label ? element("p", "label", label) : null, element("div", "text", ...parts))
  })
  const classes = [isMessage && "message", of.mine && "mine", of.code && "code"]
  const made = element(
    "article",
    classes.filter(Boolean).join(" "),
    // Above the author, where no message text can be.
    of.quote ? element("p", "quote note", of.quote) : null,
    top,
    isMessage ? null : title,
    ...texts,
    facts.length ? element("dl", "", ...facts) : null,
    ...of.warnings.map((text) => element("p", "warning", text)),
    of.buttons.length ? element("div", "buttons", ...of.buttons.map((one) => button(one, press))) : null,
    of.open ? link(of.open, "more", "task" in of.open ? "Open task" : "review" in of.open ? "Review" : "Open") : null,
  )
  made.dataset.id = of.id
  made.tabIndex = -1
  made.ariaLabel = `${of.tag.text} ${of.title}`.trim()
  return made
}

/**
 * Draws a typed text that the computer has not confirmed.
 *
 * @param {import("./unsent.js").Draft} of
 * @param {Tag} status
 * @param {string} note
 * @param {[string, () => void][]} choices
 * @param {boolean} hasLink whether it links to the view in which it was typed
 */
export function unsent(of, status, note, choices, hasLink) {
  const buttons = choices.map(([label, choose]) => button({ label, action: null, tone: "plain" }, (_, made) => made.ariaDisabled || choose()))
  return element(
    "article",
    "unsent",
    element("div", "top", element("h2", "", of.label), tag(status), time(of.at, true)),
    element("div", "text", of.text),
    note ? element("p", "warning", note) : null,
    element("div", "buttons", ...buttons, hasLink ? link(JSON.parse(of.open), "more", "Open") : null),
  )
}

/**
 * Marks the card that a search has found, and scrolls to the first of the query's words in it.
 *
 * @param {Element} found
 * @param {Element} view the element that scrolls
 * @param {string} query
 */
export function showHit(found, view, query) {
  found.classList.add("hit")
  found.scrollIntoView({ block: "start" })
  const word = query.trim().toLowerCase().split(/\s+/)[0] ?? ""
  const texts = document.createTreeWalker(found.querySelector(".text") ?? found, NodeFilter.SHOW_TEXT)
  for (let text = texts.nextNode(); text instanceof Text; text = texts.nextNode()) {
    const at = text.data.toLowerCase().indexOf(word)
    if (at < 0) continue
    const range = new Range()
    range.setStart(text, Math.min(at, text.length))
    const below = range.getBoundingClientRect().top - view.getBoundingClientRect().top
    view.scrollTop += Math.max(0, below - view.clientHeight / 2)
    return
  }
}

/** @param {Section} of */
export function section(of) {
  const rows = of.rows.map((row) => {
    const notes = row.note.split("\n").map((note) => element("span", "note", note))
    const words = element("div", "", element("strong", "", row.title), ...notes)
    return element("li", "", link(row.open, "", words, tag(row.tag), time(row.at)))
  })
  const list = rows.length ? element("ul", "rows", ...rows) : element("p", "empty", of.empty)
  return element("section", "", element("h2", "", of.title), of.note ? element("p", "note warning", of.note) : null, list)
}

/** @type {WeakMap<Element, string>} */
const sources = new WeakMap()

/**
 * Makes `parent` show these items, and returns whether anything changed. The element of an unchanged item stays, with its
 * focus and its selected text.
 *
 * @param {Element} parent
 * @param {[unknown, () => Element][]} items the data of each item, and how to draw it
 */
export function update(parent, items) {
  const before = [...parent.children]
  const known = new Map(before.map((child) => [sources.get(child), child]))
  const after = items.map(([data, draw]) => {
    const source = JSON.stringify(data)
    const child = known.get(source) ?? draw()
    known.delete(source)
    sources.set(child, source)
    return child
  })
  known.forEach((child) => child.remove())
  after.forEach((child, at) => parent.children[at] === child || parent.insertBefore(child, parent.children[at] ?? null))
  return before.length !== after.length || after.some((child, at) => child !== before[at])
}
