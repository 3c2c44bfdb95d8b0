// Shows pushes, and keeps the page's own files so that it opens while the computer is off. It never sees a message.

const worker = /** @type {ServiceWorkerGlobalScope} */ (/** @type {unknown} */ (self))
const CACHE = "files"
const FILES = ["/", "/app.css", "/app.js", "/draw.js", "/seen.js", "/unsent.js", "/manifest.json", "/icon.svg", "/icon.png"]
/** A tunnel to a sleeping computer may never answer. */
const FETCH_TIMEOUT_MS = 3_000

worker.addEventListener("install", (event) => {
  event.waitUntil(caches.open(CACHE).then((cache) => cache.addAll(FILES)).then(() => worker.skipWaiting()))
})

/**
 * Prefers the computer's copy of a file, so that an upgrade shows at once.
 *
 * @param {string} path
 */
async function load(path) {
  const cache = await caches.open(CACHE)
  const fresh = await fetch(path, { signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) }).catch(() => null)
  if (!fresh?.ok) return (await cache.match(path)) ?? fresh ?? Response.error()
  await cache.put(path, fresh.clone())
  return fresh
}

worker.addEventListener("fetch", (event) => {
  const { pathname } = new URL(event.request.url)
  if (event.request.method === "GET" && FILES.includes(pathname)) event.respondWith(load(pathname))
})

/**
 * Returns the view that a tap on a notification opens.
 *
 * @param {string} [kind]
 * @param {string} [id]
 */
function target(kind, id = "") {
  const task = id.match(/^[tq]_([0-9A-Z]+)/)?.[1]
  if (task) return `#open/${encodeURIComponent(JSON.stringify({ task }))}`
  return kind === "request" || kind === "alarm" || id.startsWith("w_") ? `#needs/${id.replace(/^r_/, "")}` : "#conversations"
}

// A notification has no buttons, because it cannot show the whole command. It is shown even while the page is open.
worker.addEventListener("push", (event) => {
  const { kind, id, title, text } = event.data?.json() ?? {}
  const data = target(kind, id)
  event.waitUntil(worker.registration.showNotification(title ?? "messaging", { body: text ?? "", tag: id, icon: "/icon.png", data }))
})

/** @param {string} hash */
async function show(hash) {
  // iOS may lose both the message and the URL, so the page also looks here.
  const stored = new Response(JSON.stringify({ hash, at: Date.now() }))
  await caches.open("tap").then((cache) => cache.put("/tap", stored)).catch(() => {})

  const [page] = await worker.clients.matchAll({ type: "window", includeUncontrolled: true })
  page?.postMessage(hash)
  await (page ? page.focus() : worker.clients.openWindow(`/${hash}`))
}

worker.addEventListener("notificationclick", (event) => {
  event.notification.close()
  event.waitUntil(show(event.notification.data))
})
