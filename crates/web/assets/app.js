// Pairs the browser, follows the computer's state, and sends the person's actions.

import * as draw from "./draw.js"
import * as seen from "./seen.js"
import * as unsent from "./unsent.js"

/** @typedef {import("./draw.js").Card} Card */
/** @typedef {import("./draw.js").Button} Button */
/** @typedef {import("./draw.js").Section} Section */
/** @typedef {[unknown, () => Element]} Item */
/**
 * @typedef {object} Detail
 * @property {string} title
 * @property {Card | null} head
 * @property {string[]} notes
 * @property {Card[]} messages
 * @property {boolean} more
 * @property {import("./draw.js").File[]} files
 * @property {Button[]} verdicts
 * @property {Button[]} sends
 * @property {boolean} moreUnread
 * @property {string | null} hit
 */
/**
 * @typedef {object} State
 * @property {string} version
 * @property {string | null} device
 * @property {{name: string, push: boolean, key: string}} browser
 * @property {Card[]} needs
 * @property {number} unread
 * @property {Section[]} agents
 * @property {Section[]} conversations
 * @property {Detail | null} detail
 */

const TITLES = { needs: "Needs you", agents: "Agents", conversations: "Conversations", settings: "Settings" }
const UNREACHABLE = "Your computer cannot be reached"
/** The server answers a wait for changes after 25 s. */
const ANSWER_MS = 35_000
/** A merge waits for the person's git hooks, and for their check, which may take an hour. */
const REVIEW_MS = 4_200_000
/** How long a tap on a notification still decides what the page opens. */
const TAP_MS = 60_000
const RETRY_MS = 2_000
/** How long buttons ignore taps after the cards have moved, so that a tap never allows a prompt that just slid under it. */
const SETTLE_MS = 600
/** How often the messages that have been on the screen are reported as read. */
const REPORT_MS = 500
const MAX_PAGES = 10
/** The height, in rows, above which a diff's files are folded, and the rows that a file's title adds. */
const UNFOLDED_ROWS = 200
const FILE_ROWS = 6

/** @param {string} id */
const $ = (id) => /** @type {HTMLElement} */ (document.getElementById(id))
/** @param {string} id */
const field = (id) => /** @type {HTMLInputElement} */ ($(id))
const dialog = /** @type {HTMLDialogElement} */ ($("dialog"))

/** @type {State | null} */
let state = null
/** @type {keyof typeof TITLES} */
let tab = "needs"
/** The open conversation or task, as JSON. Empty for a list. */
let open = ""
let pages = 1
/** The first message that was unread in the open chat. It keeps its mark after it is read. */
let firstNew = ""
/** @type {Section | null} */
let searchResults = null
/** The card that a notification was about. */
let wanted = ""
let following = new AbortController()
/** The field that the open dialog edits. */
let dialogField = ""
let isSending = false
/** Whether the push subscription was checked since the page came into view. */
let isPushChecked = false
let toastTimer = 0
let settleTimer = 0

/** A refusal by the server, as opposed to a failure to reach it. */
class Refused extends Error {}

/**
 * @param {string} name
 * @param {unknown} body
 * @param {AbortSignal} [signal]
 */
async function call(name, body, signal, patience = ANSWER_MS) {
  // iOS has AbortSignal.any only since 17.4.
  const request = new AbortController()
  const abort = () => request.abort()
  setTimeout(abort, patience)
  signal?.addEventListener("abort", abort, { signal: request.signal })

  const token = localStorage.getItem("token")
  const response = await fetch(`/api/${name}`, {
    method: "POST",
    headers: token ? { authorization: `Bearer ${token}` } : {},
    body: JSON.stringify(body),
    signal: request.signal,
  })
  const result = await response.json()
  if (response.ok) return result
  if (response.status === 401 && token === localStorage.getItem("token")) forget()
  // An action that was over the rate says nothing about an earlier try, and can be sent again.
  throw response.status < 500 && (response.status !== 429 || name !== "act") ? new Refused(result.error) : new Error(result.error)
}

/** @param {unknown} error */
const reason = (error) => (error instanceof Refused ? error.message[0]?.toUpperCase() + error.message.slice(1) : UNREACHABLE)

function forget() {
  localStorage.clear()
  state = searchResults = null
  field("query").value = field("text").value = dialogField = ""
  dialog.close("")
  $("pairing-error").textContent = "This browser is no longer paired."
  follow()
}

/** Restarts the wait for changes, and draws each new state. */
async function follow() {
  following.abort()
  const { signal } = (following = new AbortController())
  let version = null
  render()
  while (!signal.aborted && localStorage.getItem("token") && !document.hidden) {
    try {
      /** @type {State | null} */
      const next = await call("state", { version, open: open ? JSON.parse(open) : null, pages }, signal)
      if (signal.aborted) return
      // An earlier "Allowed" must not seem to be about a new prompt.
      if (next?.needs.some(({ id }) => !state?.needs.some((card) => card.id === id))) toast("", false)
      if (next?.detail?.files.length && state?.detail && JSON.stringify(next.detail.files) !== JSON.stringify(state.detail.files)) {
        toast("The diff has changed. Read it again.", true)
        $("main").scrollTop = 0
      }
      const isOpening = !state?.detail
      // A conversation opens at its first unread message.
      if (isOpening && next?.detail?.moreUnread && pages < MAX_PAGES) {
        pages += 1
        continue
      }
      firstNew ||= next?.detail?.messages.find((card) => card.read)?.id ?? ""
      state = next ?? state
      version = state?.version
      setOffline("")
      render()
      if (isOpening) scrollToStart()
      look()
      if (state && !isPushChecked) checkPush(state.browser).catch(() => (isPushChecked = false))
    } catch (error) {
      if (signal.aborted) return
      version = null
      const hint = error instanceof Refused ? "" : " It may be asleep, or your tunnel may be off."
      setOffline(`${reason(error)}.${hint} Trying again…`)
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
    }
  }
}

/** Scrolls a conversation that has just opened to its search hit, or else to its first unread message. */
function scrollToStart() {
  const hit = state?.detail?.hit && $("content").querySelector(`[data-id="${CSS.escape(state.detail.hit)}"]`)
  if (hit) draw.showHit(hit, $("main"), field("query").value)
  else $("content").querySelector(".new")?.scrollIntoView({ block: "nearest" })
}

function look() {
  if (!document.hidden && !dialog.open) seen.look(state?.detail?.messages ?? [], $("main"))
}

/** @param {string} text */
function setOffline(text) {
  if ($("offline").textContent !== text) $("offline").textContent = text
  $("offline").hidden = !text
  document.body.classList.toggle("offline", Boolean(text))
}

function render() {
  const isPaired = Boolean(localStorage.getItem("token"))
  const detail = open ? state?.detail : null
  const count = state?.needs.length ?? 0
  $("pairing").hidden = isPaired
  $("tabs").hidden = !isPaired
  $("back").hidden = !isPaired || !open
  $("composer").hidden = !detail?.sends.length
  $("settings").hidden = !state || Boolean(open) || tab !== "settings"
  $("search").hidden = !state || Boolean(open) || tab !== "conversations"
  $("push-lost").hidden = !localStorage.getItem("pushLost")
  $("verdicts").hidden = !detail?.verdicts.length
  $("title").textContent = isPaired ? (open ? (detail?.title ?? "Loading…") : TITLES[tab]) : "messaging"
  $("device").textContent = state?.device ?? ""
  $("count").textContent = String(count)
  $("count").hidden = !count
  $("unread").textContent = String(state?.unread)
  $("unread").hidden = !state?.unread
  document.title = count ? `(${count}) messaging` : "messaging"
  if (!isPaired) setOffline("")
  for (const link of $("tabs").querySelectorAll("a")) link.ariaCurrent = link.hash === `#${tab}` ? "page" : null
  if (state) renderSettings(state.browser)
  draw.update($("sends"), (detail?.sends ?? []).map((send) => [send, () => draw.button(send, sendText)]))
  draw.update($("verdicts"), (detail?.verdicts ?? []).map((verdict) => [verdict, () => draw.button(verdict, decide)]))

  const main = $("main")
  const fromEnd = main.scrollHeight - main.scrollTop - main.clientHeight
  if (draw.update($("content"), open ? [...items(), ...unsentItems()] : [...unsentItems(), ...items()])) {
    if (detail?.messages.length && fromEnd < 80) main.scrollTop = main.scrollHeight
    if (!open) settle()
    // The button that had the focus may be gone.
    if (document.activeElement === document.body) $("title").focus()
  }
  const card = wanted && $("content").querySelector(`[data-id="${CSS.escape(wanted)}"]`)
  if (card instanceof HTMLElement) {
    card.focus()
    wanted = ""
  }
}

/** @returns {Item[]} */
function items() {
  /** @type {(cards: Card[], isMessage: boolean) => Item[]} */
  const cards = (all, isMessage) => all.map((card) => [{ ...card, read: null }, () => draw.card(card, press, isMessage)])
  /** @type {(text: string) => Item[]} */
  const empty = (text) => [[text, () => draw.element("p", "empty", text)]]
  if (!state) return []
  if (!open && tab === "needs") return state.needs.length ? cards(state.needs, false) : empty("Nothing needs you.")
  const results = searchResults
  if (!open && tab === "conversations" && results) return [[results, () => draw.section(results)]]
  if (!open && tab !== "needs") return tab === "settings" ? [] : state[tab].map((section) => [section, () => draw.section(section)])
  if (!state.detail) return []
  const { head, notes, messages, more, files } = state.detail
  const older = { label: "Show older messages", action: null, tone: "plain" }
  const showOlder = () => {
    pages += 1
    follow()
  }
  /** @type {Item[]} */
  const top = more && pages < MAX_PAGES ? [[older, () => draw.button(older, showOlder)]] : []
  for (const note of notes) top.push([note, () => draw.element("p", "note missing", note)])
  /** @type {Item[]} */
  const shown = []
  const firstUnread = messages.find((card) => card.id === firstNew)
  for (const card of messages) {
    const copy = card.chat?.copy
    if (card === firstUnread) shown.push(["new", () => draw.element("p", "new", "New messages")])
    if (copy) shown.push([[copy, card.id], () => draw.element("p", "copy", copy)])
    shown.push(...cards([card], true))
  }
  const all = [...top, ...shown, ...cards(head ? [head] : [], false)]
  const areFolded = files.reduce((rows, file) => rows + file.lines.length + FILE_ROWS, 0) > UNFOLDED_ROWS
  if (files.length) all.push([files, () => draw.fileList(files, areFolded)])
  for (const file of files) all.push([file, () => draw.file(file, areFolded)])
  return all.length ? all : empty("No messages yet.")
}

/**
 * Lists the texts that were typed in the open view and not sent. "Needs you" lists all, because their view may be gone.
 *
 * @returns {Item[]}
 */
function unsentItems() {
  /** @param {unsent.Draft} typed */
  const isListed = (typed) => (open ? typed.open === open : tab === "needs")
  /** @param {unsent.Draft} typed */
  const hasLink = (typed) => typed.open !== open
  /** @type {(typed: unsent.Draft, change: () => void) => () => void} */
  const thenRefill = (typed, change) => () => {
    change()
    refill(typed.field)
  }

  /** @type {Item[]} */
  const listed = []
  for (const typed of unsent.drafts().filter(isListed)) {
    if (!typed.failure && (typed.field === open || typed.field === dialogField)) continue
    const status = typed.failure ? { text: "given back", tone: "bad" } : { text: "not sent", tone: "plain" }
    const discard = thenRefill(typed, () => unsent.discard(typed.field))
    listed.push([[typed, open], () => draw.unsent(typed, status, typed.failure ?? "", [["Discard", discard]], hasLink(typed))])
  }
  for (const typed of unsent.outbox().filter(isListed)) {
    const status = { text: "waiting for your computer", tone: "warn" }
    const stop = thenRefill(typed, () => unsent.giveBack(typed, unsent.UNCONFIRMED))
    listed.push([[typed.key, open], () => draw.unsent(typed, status, "", [["Stop trying", stop]], hasLink(typed))])
  }
  return listed
}

/**
 * Shows a field's stored text, after something other than typing has changed it.
 *
 * @param {string} name
 */
function refill(name) {
  const text = unsent.draft(name)?.text ?? ""
  if (name === open) field("text").value = text
  if (name === dialogField) field("reason").value = text
  render()
}

/**
 * Sends a typed text, now or when the computer can be reached again.
 *
 * @param {Omit<unsent.Draft, "at">} typed
 * @param {object} action
 */
function send(typed, action) {
  // An earlier "Sent" must not seem to be about this text.
  toast("", false)
  unsent.queue(typed, action)
  refill(typed.field)
  sendOutbox()
}

/** Sends the waiting texts in order, and stops at the first whose outcome is unknown. */
async function sendOutbox() {
  if (isSending) return
  isSending = true
  /** @param {object} body */
  const post = (body) =>
    call("act", body).catch((error) => {
      if (error instanceof Refused) return { refusal: reason(error) }
      throw error
    })
  try {
    for (let [next] = unsent.outbox(); next; [next] = unsent.outbox()) {
      const outcome = await unsent.deliver(next, post)
      if ("done" in outcome) {
        toast(outcome.done, false)
        render()
      } else {
        toast(outcome.failure, true)
        refill(next.field)
      }
    }
  } catch {
    setTimeout(sendOutbox, RETRY_MS)
  } finally {
    isSending = false
  }
}

function settle() {
  const buttons = () => $("content").querySelectorAll("button")
  buttons().forEach((button) => (button.ariaDisabled = "true"))
  clearTimeout(settleTimer)
  settleTimer = setTimeout(() => buttons().forEach((button) => (button.ariaDisabled = null)), SETTLE_MS)
}

/**
 * @param {string} text
 * @param {boolean} isBad
 */
function toast(text, isBad) {
  $("toast").textContent = text
  $("toast").className = isBad ? "bad" : ""
  $("toast").hidden = !text
  clearTimeout(toastTimer)
  toastTimer = setTimeout(() => ($("toast").hidden = true), isBad ? 12_000 : 4_000)
}

/**
 * Runs one call at a time for a button, and reports the outcome. Returns whether it succeeded.
 *
 * @param {HTMLElement} button
 * @param {() => Promise<{done: string}>} work
 */
async function attempt(button, work) {
  if (button.ariaDisabled) return false
  button.ariaDisabled = "true"
  try {
    toast((await work()).done, false)
    return true
  } catch (error) {
    toast(`${reason(error)}.`, true)
    return false
  } finally {
    button.ariaDisabled = null
  }
}

/**
 * Asks a button's question. Resolves to the typed text, or to null if the person goes back.
 *
 * @param {Pick<Button, "label" | "tone" | "confirm" | "input" | "text">} button
 * @param {string} name the field under which the text is kept until it is sent, also after going back
 * @returns {Promise<string | null>}
 */
function confirm(button, name = "") {
  const label = button.input ?? ""
  const view = open
  dialogField = label && name
  field("reason").oninput = () => unsent.save({ field: name, text: field("reason").value, label, open: view })
  $("question").textContent = button.confirm ?? ""
  const isEarlierEdit = button.text && unsent.draft(name)
  $("reason-label").textContent = isEarlierEdit ? "Your earlier edit" : (button.input ?? "")
  $("reason-label").hidden = $("reason").hidden = !button.input
  $("yes").textContent = ["Write an answer", "Edit"].includes(button.label) ? "Send" : button.label
  $("yes").className = button.tone
  field("reason").value = label && (unsent.draft(name)?.text ?? button.text ?? "")
  dialog.returnValue = ""
  dialog.showModal()
  // All of a text that the person did not type just now is above the button that sends it.
  field("reason").style.height = ""
  if (field("reason").value) field("reason").style.height = `${field("reason").scrollHeight + 2}px`
  return new Promise((resolve) => {
    dialog.onclose = () => {
      dialogField = ""
      resolve(dialog.returnValue ? field("reason").value : null)
    }
  })
}

const SEND_ORIGINAL = { label: "Send the original", tone: "bad", confirm: "This sends the original, without your edit." }

/**
 * Whether an action sends a held message of which the page also shows an edit.
 *
 * @param {object} action
 */
function hasUnsentEdit(action) {
  const name = "sendHeld" in action && JSON.stringify({ editHeld: action.sendHeld })
  return [...unsent.drafts(), ...unsent.outbox()].some((typed) => typed.field === name)
}

/** @type {import("./draw.js").Press} */
async function press(button, element) {
  const { action, input } = button
  if (element.ariaDisabled || !action) return
  const name = JSON.stringify(action)
  const view = open
  if (hasUnsentEdit(action) && (await confirm(SEND_ORIGINAL)) === null) return render()
  const text = button.confirm ? await confirm(button, name) : ""
  if (text === null) return render()
  if (text && input) return send({ field: name, text, label: input, open: view }, action)
  element.ariaDisabled = null
  await attempt(element, () => act(action))
}

/**
 * Runs an action, asks the questions that it returns, and saves a file that it returns.
 *
 * @param {object} action
 */
async function act(action) {
  let reply = await call("act", { action, key: crypto.randomUUID() }, undefined, REVIEW_MS)
  while (reply.ask) {
    if ((await confirm(reply.ask)) === null) return { done: "" }
    toast("Working…", false)
    reply = await call("act", { action: reply.ask.action, key: crypto.randomUUID() }, undefined, REVIEW_MS)
  }
  if (!reply.file) return reply

  // An agent chose the content, so the browser must save it, and never show it as a page of ours.
  const bytes = Uint8Array.from(atob(reply.file.base64), (byte) => byte.charCodeAt(0))
  const link = document.createElement("a")
  link.href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }))
  link.download = reply.file.name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), REVIEW_MS)
  return { done: "" }
}

/**
 * Runs a step of a review and asks its further questions, then returns to the list. A text that was not sent is kept.
 *
 * @type {import("./draw.js").Press}
 */
async function decide(button, element) {
  const review = open
  await attempt(element, async () => {
    let reply = { ask: button, done: "" }
    while (reply.ask) {
      const { ask } = reply
      toast("", false)
      const text = ask.confirm ? await confirm(ask, review) : ""
      if (text === null) return { done: "" }
      toast("Working…", false)
      reply = await call("act", { action: ask.action, text, key: crypto.randomUUID() }, undefined, REVIEW_MS)
    }

    unsent.discard(review)
    if (open === review) {
      history.replaceState(null, "", "#needs")
      route()
    }
    return reply
  })
  // The daemon does not report changes in git.
  follow()
}

/** @type {import("./draw.js").Press} */
async function sendText(button) {
  const typed = typedMessage()
  if (!typed.text.trim() || !button.action) return toast("The text is empty.", true)
  if (button.confirm && (await confirm(button)) === null) return
  send(typed, button.action)
  $("main").scrollTop = $("main").scrollHeight
}

const typedMessage = () => ({ field: open, text: field("text").value, label: "Your message", open })

async function search() {
  const query = field("query").value.trim()
  try {
    const results = query ? await call("search", { query }) : null
    if (query === field("query").value.trim()) searchResults = results
    render()
  } catch (error) {
    toast(`${reason(error)}.`, true)
  }
}

/** @param {State["browser"]} browser */
function renderSettings(browser) {
  const canPush = "PushManager" in window
  $("browser").textContent = `Paired as “${browser.name}”`
  $("push").hidden = !canPush
  $("push").textContent = browser.push ? "Turn off notifications" : "Turn on notifications"
  $("push-note").textContent = canPush ? "" : "For notifications, add this page to your Home Screen and open it there."
}

async function togglePush() {
  if (!state) throw new Error()
  const { push, key } = state.browser
  if (!push && (await Notification.requestPermission()) !== "granted") {
    throw new Refused("notifications are blocked; allow them in this browser's settings")
  }
  return setPush(!push, key)
}

/**
 * Renews a subscription that the browser or its push service has dropped. iOS does that without telling anybody.
 *
 * @param {State["browser"]} browser
 */
async function checkPush({ push, key }) {
  isPushChecked = true
  const endpoint = localStorage.getItem("endpoint")
  if (!("PushManager" in window) || !(push || endpoint)) return

  const { pushManager } = await navigator.serviceWorker.ready
  if (push && (await pushManager.getSubscription())?.endpoint === endpoint) return
  try {
    await setPush(true, key)
  } catch (error) {
    if (!(error instanceof Refused)) throw error
    // Store the warning, because this check runs once and the person may be about to leave the page.
    localStorage.setItem("pushLost", "yes")
    render()
    settle()
    await setPush(false, key)
  }
}

/**
 * @param {boolean} isOn
 * @param {string} key
 */
async function setPush(isOn, key) {
  const { pushManager } = await navigator.serviceWorker.ready
  // An earlier subscription may belong to another key.
  await (await pushManager.getSubscription())?.unsubscribe()
  if (!isOn) {
    localStorage.removeItem("endpoint")
    return call("push", null)
  }

  const subscription = await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key }).catch(() => {
    throw new Refused("this browser cannot reach its push service")
  })
  const { endpoint, keys } = subscription.toJSON()
  const reply = await call("push", { endpoint, p256dh: keys?.p256dh, auth: keys?.auth })
  localStorage.setItem("endpoint", endpoint ?? "")
  dismissPushLost()
  return reply
}

function dismissPushLost() {
  localStorage.removeItem("pushLost")
  render()
}

/** Opens the target of the last tap on a notification, once. */
async function openTapped() {
  const cache = await window.caches?.open("tap")
  const tap = await (await cache?.match("/tap"))?.json()
  if (tap && (await cache.delete("/tap")) && Date.now() - tap.at < TAP_MS) location.hash = tap.hash
}

/** @param {string} code */
async function pair(code) {
  const name = navigator.userAgent.match(/iPhone|iPad|Android/)?.[0].toLowerCase() ?? "browser"
  try {
    localStorage.setItem("token", (await call("pair", { code, name })).token)
    field("code").value = $("pairing-error").textContent = ""
    follow()
  } catch (error) {
    $("pairing-error").textContent = `${reason(error)}.`
  }
}

function route() {
  const [, view = "", rest = ""] = location.hash.match(/^#(\w+)[/=]?(.*)$/) ?? []
  if (view === "pair") {
    // Keep the code out of the browser's history.
    history.replaceState(null, "", "#needs")
    pair(rest)
  }
  if (view !== "open") tab = view === "agents" || view === "conversations" || view === "settings" ? view : "needs"
  try {
    open = view === "open" ? JSON.stringify(JSON.parse(decodeURIComponent(rest))) : ""
  } catch {
    open = ""
  }
  wanted = view === "needs" ? rest : ""
  pages = 1
  firstNew = ""
  toast("", false)
  if (state) state.detail = null
  field("text").value = unsent.draft(open)?.text ?? ""
  $("main").scrollTop = 0
  $("title").focus()
  follow()
}

$("pairing").onsubmit = (event) => {
  event.preventDefault()
  pair(field("code").value)
}
$("search").onsubmit = (event) => {
  event.preventDefault()
  search()
}
$("query").oninput = () => field("query").value || search()
$("text").oninput = () => unsent.save(typedMessage())
$("main").onscroll = look
$("back").onclick = () => (history.length > 1 ? history.back() : location.assign(`#${tab}`))
$("no").onclick = () => dialog.close("")
$("yes").onclick = () => dialog.close("yes")
$("push").onclick = () => attempt($("push"), togglePush)
$("push-lost").onclick = dismissPushLost
$("unpair").onclick = async () => {
  const answer = await confirm({ label: "Unpair", tone: "bad", confirm: "Unpair this browser? You will need a new code." })
  if (answer !== null) await attempt($("unpair"), () => call("unpair", null))
}
addEventListener("hashchange", route)
addEventListener("online", follow)
addEventListener("focus", openTapped)
document.addEventListener("visibilitychange", () => {
  isPushChecked = false
  follow()
  if (!document.hidden) openTapped()
})
navigator.serviceWorker?.register("/worker.js")
navigator.serviceWorker?.addEventListener("message", (event) => {
  location.hash = event.data
  caches.delete("tap")
})
navigator.serviceWorker?.startMessages()
setInterval(() => {
  // A message also comes into view when a dialog or the keyboard goes away.
  look()
  seen.report(async (read) => {
    try {
      await call("act", { action: { read }, key: crypto.randomUUID() })
      return true
    } catch (error) {
      if (error instanceof Refused) return false
      throw error
    }
  })
}, REPORT_MS)
route()
openTapped()
sendOutbox()
