// A phone's browser, and a push service, which browser.py drives. Each line of input is the body of an async function,
// and each line of output its result.
"use strict";

const crypto = require("node:crypto");
const http = require("node:http");
const readline = require("node:readline");

/** Receives pushes as a push service does, and decrypts them as the browser would. Answers with `statuses`, then `status`. */
async function pushService() {
  const keys = crypto.createECDH("prime256v1");
  const auth = crypto.randomBytes(16).toString("base64url");
  const service = { pushes: [], statuses: [], status: 201 };
  const server = http.createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray());
    const [, signed, signature, key] = request.headers.authorization.match(/^vapid t=(.+)\.(.+), k=(.+)$/);
    const point = Buffer.from(key, "base64url");
    const [x, y] = [point.subarray(1, 33), point.subarray(33)].map((half) => half.toString("base64url"));
    const signer = { key: { kty: "EC", crv: "P-256", x, y }, format: "jwk", dsaEncoding: "ieee-p1363" };
    service.pushes.push({
      key,
      signature,
      at: Date.now(),
      isSigned: crypto.verify("sha256", Buffer.from(signed), signer, Buffer.from(signature, "base64url")),
      claims: JSON.parse(Buffer.from(signed.split(".")[1], "base64url")),
      text: require("http_ece").decrypt(body, { version: "aes128gcm", privateKey: keys, authSecret: auth }).toString(),
    });
    response.writeHead(service.statuses.shift() ?? service.status, { "retry-after": "1" }).end();
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const endpoint = `http://127.0.0.1:${server.address().port}/push`;
  return Object.assign(service, { subscription: { endpoint, keys: { p256dh: keys.generateKeys("base64url"), auth } } });
}

async function main(profile) {
  const service = await pushService();
  const context = await require("playwright-core").chromium.launchPersistentContext(profile, {
    executablePath: process.env.CHROMIUM,
    args: ["--ignore-certificate-errors", "--host-resolver-rules=MAP *.ts.net 127.0.0.1"],
    viewport: { width: 390, height: 844 },
    isMobile: true,
    hasTouch: true,
    permissions: ["notifications"],
  });
  // Chromium's own push service is on the internet.
  await context.addInitScript((subscription) => {
    const { localStorage } = globalThis;
    const made = { ...subscription, toJSON: () => subscription, unsubscribe: async () => delete localStorage.subscribed };
    PushManager.prototype.getSubscription = async () => (localStorage.subscribed === "yes" ? made : null);
    PushManager.prototype.subscribe = async ({ applicationServerKey }) => {
      if (localStorage.subscribed === "refused") throw new Error("This needs a tap.");
      localStorage.subscribed = "yes";
      globalThis.subscribedWith = applicationServerKey;
      return made;
    };
  }, service.subscription);
  // iOS 16.4 lacks these.
  await context.addInitScript(() => {
    AbortSignal.any = Promise.withResolvers = Object.groupBy = URL.canParse = undefined;
  });
  const page = context.pages()[0];
  page.setDefaultTimeout(20_000);
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  const cdp = await context.newCDPSession(page);
  const registrations = [];
  cdp.on("ServiceWorker.workerRegistrationUpdated", (event) => registrations.push(...event.registrations));
  await cdp.send("ServiceWorker.enable");

  const scope = { page, context, cdp, service, errors, registrations, axe: require("axe-core").source };
  const AsyncFunction = main.constructor;
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [body, ...args] = JSON.parse(line);
    const run = new AsyncFunction("args", ...Object.keys(scope), body);
    const outcome = await run(args, ...Object.values(scope)).then(
      (value) => ({ value }),
      (error) => ({ error: error.message }),
    );
    console.log(JSON.stringify(outcome));
  }
}

main(process.argv[2]);
