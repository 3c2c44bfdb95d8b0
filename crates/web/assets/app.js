// Pairs the browser, follows the computer's state, and sends the person's actions.

import * as draw from "./draw.js"

/** @typedef {import("./draw.js").Card} Card */
/** @typedef {import("./draw.js").Button} Button */
/** @typedef {import("./draw.js").Section} Section */
/** @typedef {[unknown, () => Element]} Item */
/** @typedef {{title: string, head: Card | null, messages: Card[], more: boolean, sends: Button[], read: unknown}} Detail */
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

const TITLES = { needs: "Needs you", agents: "Agents", conversations: "Conversations" }
const UNREACHABLE = "Your computer cannot be reached"
/** The server answers a wait for changes after 25 s. */
const ANSWER_MS = 35_000
const RETRY_MS = 2_000
/** How long buttons ignore taps after the cards have moved, so that a tap never allows a prompt that just slid under it. */
const SETTLE_MS = 600
const MAX_PAGES = 10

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
/** The card that a notification was about. */
let wanted = ""
let following = new AbortController()
/** The last send that failed. It may have arrived, so sending it again uses the same key. */
let unsent = { what: "", key: "" }
let toastTimer = 0
let settleTimer = 0

/** A refusal by the server, as opposed to a failure to reach it. */
class Refused extends Error {}

/**
 * @param {string} name
 * @param {unknown} body
 * @param {AbortSignal} [signal]
 */
async function call(name, body, signal) {
  const token = localStorage.getItem("token")
  const late = AbortSignal.timeout(ANSWER_MS)
  const response = await fetch(`/api/${name}`, {
    method: "POST",
    headers: token ? { authorization: `Bearer ${token}` } : {},
    body: JSON.stringify(body),
    signal: signal ? AbortSignal.any([signal, late]) : late,
  })
  const result = await response.json()
  if (response.ok) return result
  if (response.status === 401 && token === localStorage.getItem("token")) forget()
  throw response.status < 500 ? new Refused(result.error) : new Error(result.error)
}

/** @param {unknown} error */
const reason = (error) => (error instanceof Refused ? error.message[0]?.toUpperCase() + error.message.slice(1) : UNREACHABLE)

function forget() {
  localStorage.clear()
  sessionStorage.clear()
  state = null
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
      state = next ?? state
      version = state?.version
      setOffline("")
      render()
      if (next?.detail?.read) call("act", { action: next.detail.read, key: crypto.randomUUID() }).catch(() => {})
    } catch (error) {
      if (signal.aborted) return
      version = null
      const hint = error instanceof Refused ? "" : " It may be asleep, or your tunnel may be off."
      setOffline(`${reason(error)}.${hint} Trying again…`)
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
    }
  }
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
  $("settings").hidden = !state || Boolean(open) || tab !== "needs"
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

  const main = $("main")
  const fromEnd = main.scrollHeight - main.scrollTop - main.clientHeight
  if (draw.update($("content"), items())) {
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
  const cards = (all, isMessage) => all.map((card) => [card, () => draw.card(card, press, isMessage)])
  /** @type {(text: string) => Item[]} */
  const empty = (text) => [[text, () => draw.element("p", "empty", text)]]
  if (!state) return []
  if (!open && tab === "needs") return state.needs.length ? cards(state.needs, false) : empty("Nothing needs you.")
  if (!open && tab !== "needs") return state[tab].map((section) => [section, () => draw.section(section)])
  if (!state.detail) return []
  const { head, messages, more } = state.detail
  const older = { label: "Show older messages", action: null, tone: "plain" }
  const showOlder = () => {
    pages += 1
    follow()
  }
  /** @type {Item[]} */
  const top = more && pages < MAX_PAGES ? [[older, () => draw.button(older, showOlder)]] : []
  const all = [...top, ...cards(messages, true), ...cards(head ? [head] : [], false)]
  return all.length ? all : empty("No messages yet.")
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
 * @param {Pick<Button, "label" | "confirm" | "input">} button
 * @returns {Promise<string | null>}
 */
function confirm(button) {
  $("question").textContent = button.confirm ?? ""
  $("reason-label").textContent = button.input ?? ""
  $("reason-label").hidden = $("reason").hidden = !button.input
  $("yes").textContent = button.label
  field("reason").value = dialog.returnValue = ""
  dialog.showModal()
  return new Promise((resolve) => (dialog.onclose = () => resolve(dialog.returnValue ? field("reason").value : null)))
}

/** @type {import("./draw.js").Press} */
async function press(button, element) {
  if (element.ariaDisabled) return
  const text = button.confirm ? await confirm(button) : ""
  if (text === null) return
  element.ariaDisabled = null
  await attempt(element, () => call("act", { action: button.action, text, key: crypto.randomUUID() }))
}

/** @type {import("./draw.js").Press} */
async function sendText({ action }, element) {
  const text = field("text").value
  const to = open
  const what = JSON.stringify([action, text])
  if (unsent.what !== what) unsent = { what, key: crypto.randomUUID() }
  if (!(await attempt(element, () => call("act", { action, text, key: unsent.key })))) return
  unsent = { what: "", key: "" }
  if (sessionStorage.getItem(to) === text) sessionStorage.removeItem(to)
  field("text").value = sessionStorage.getItem(open) ?? ""
  $("main").scrollTop = $("main").scrollHeight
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
  const { pushManager } = await navigator.serviceWorker.ready
  // An earlier subscription may belong to another key.
  await (await pushManager.getSubscription())?.unsubscribe()
  if (push) return call("push", null)
  const subscription = await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key }).catch(() => {
    throw new Refused("this browser cannot reach its push service")
  })
  const { endpoint, keys } = subscription.toJSON()
  return call("push", { endpoint, p256dh: keys?.p256dh, auth: keys?.auth })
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
  if (view !== "open") tab = view === "agents" || view === "conversations" ? view : "needs"
  try {
    open = view === "open" ? JSON.stringify(JSON.parse(decodeURIComponent(rest))) : ""
  } catch {
    open = ""
  }
  wanted = view === "needs" ? rest : ""
  pages = 1
  toast("", false)
  if (state) state.detail = null
  field("text").value = sessionStorage.getItem(open) ?? ""
  $("main").scrollTop = 0
  $("title").focus()
  follow()
}

$("pairing").onsubmit = (event) => {
  event.preventDefault()
  pair(field("code").value)
}
$("text").oninput = () => sessionStorage.setItem(open, field("text").value)
$("back").onclick = () => (history.length > 1 ? history.back() : location.assign(`#${tab}`))
$("no").onclick = () => dialog.close("")
$("yes").onclick = () => dialog.close("yes")
$("push").onclick = () => attempt($("push"), togglePush)
$("unpair").onclick = async () => {
  const answer = await confirm({ label: "Unpair", confirm: "Unpair this browser? You will need a new code." })
  if (answer !== null) await attempt($("unpair"), () => call("unpair", null))
}
addEventListener("hashchange", route)
addEventListener("online", follow)
document.addEventListener("visibilitychange", follow)
navigator.serviceWorker?.register("/worker.js")
navigator.serviceWorker?.addEventListener("message", (event) => location.assign(event.data))
navigator.serviceWorker?.startMessages()
route()
