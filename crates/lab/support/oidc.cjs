// A real OpenID Connect provider, and a person with a real browser. test_issuer.py runs both.
//
//   node oidc.cjs provider PORT REDIRECT_URI
//   node oidc.cjs browser URL LOGIN BUTTON CODE...     prints the text of each page of the issuer, as JSON
"use strict";

/** Serves accounts whose login is their email address. One that starts with "unverified" is not verified. */
async function provider(port, redirect) {
  const { Provider } = await import(require.resolve("oidc-provider"));
  const claims = (login) => ({ sub: login, email: login, email_verified: !login.startsWith("unverified"), name: "<b>\u0000" });
  new Provider(`http://localhost:${port}`, {
    clients: [{ client_id: "messaging", client_secret: "made-up-secret", redirect_uris: [redirect] }],
    pkce: { required: () => true },
    claims: { email: ["email", "email_verified"], profile: ["name"] },
    findAccount: (_, login) => ({ accountId: login, claims: () => claims(login) }),
  }).listen(Number(port), "127.0.0.1");
}

/** Signs in, types each code, and presses `button` on the confirmation. "Forge" presses Approve without the form's token. */
async function browser(url, login, button, ...codes) {
  const chromium = await require("playwright-core").chromium.launch({ executablePath: process.env.CHROMIUM });
  const page = await chromium.newPage();
  const texts = [];
  const press = async (name) => {
    await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name }).click()]);
    return page.innerText("body");
  };
  await page.route(/fonts\.googleapis/, (route) => route.abort());
  await page.goto(url);
  await page.fill("[name=login]", login);
  await page.fill("[name=password]", "any");
  await press("Sign-in");
  texts.push(await press("Continue"));
  for (const code of codes) {
    await page.getByLabel("Code").fill(code);
    texts.push(await press("Continue"));
  }
  if (button === "Forge") await page.locator("[name=csrf]").evaluate((input) => input.remove());
  if (button) texts.push(await press(button.replace("Forge", "Approve")));
  console.log(JSON.stringify(texts));
  await chromium.close();
}

const [what, ...rest] = process.argv.slice(2);
({ provider, browser })[what](...rest);
