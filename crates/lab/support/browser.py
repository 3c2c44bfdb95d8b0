"""Chromium at a phone's size, and a TLS proxy in the place of `tailscale serve`."""

import json
import os
import pathlib
import shutil
import subprocess
from typing import Any

from support.lab import Lab, Person, listens, until
from support.servers import node_modules

HOST = "desk.example.ts.net"


def tunnel(person: Person) -> list[str]:
    """Starts HAProxy before a socket in the person's home, and returns the flags for `web start`."""
    folder = person.lab.dir
    socket = person.home / ".messaging/web/page.sock"
    make = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    make += ["-subj", f"/CN={HOST}", "-out", "tls.pem", "-keyout", "tls.pem.key"]
    subprocess.run(make, cwd=folder, check=True, capture_output=True)
    # Tailscale replaces the host like this for a socket.
    (folder / "tunnel.cfg").write_text(f"""listen page
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
  retries 0
  bind 127.0.0.1:443 ssl crt {folder}/tls.pem
  http-request set-header Host localhost
  server page unix@{socket}
""")
    subprocess.Popen(["/usr/sbin/haproxy", "-f", folder / "tunnel.cfg"], stderr=subprocess.DEVNULL)
    assert until(lambda: listens(443))
    return ["--socket", str(socket), "--origin", HOST]


class Browser:
    """One browser profile. With HARNESS_LAB_SCREENSHOTS=FOLDER, `check` saves screenshots there."""

    def __init__(self, lab: Lab, profile: str = "profile") -> None:
        env = {"NODE_PATH": str(node_modules()), "CHROMIUM": shutil.which("chromium"), "PATH": "/usr/bin:/bin"}
        env |= {"HOME": str(lab.dir), "TMPDIR": str(lab.dir)}
        command = [shutil.which("node"), pathlib.Path(__file__).with_name("browser.cjs"), lab.dir / profile]
        self._node = subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, body: str, *args: object) -> Any:
        """Runs JavaScript with Playwright's `page` and `args`, and returns its result."""
        print(json.dumps([body, *args]), file=self._node.stdin, flush=True)
        outcome = json.loads(self._node.stdout.readline())
        assert "error" not in outcome, outcome["error"]
        return outcome.get("value")

    def open(self, url: str) -> None:
        self.run("await page.goto(args[0])", url)

    def close(self) -> None:
        """Quits the browser. Another one can then open its profile."""
        self.run("await context.close()")
        self._node.kill()
        self._node.wait()

    def drop_actions(self, after_arrival: bool) -> None:
        """Breaks the connection of every action that has a text, before or after the server has got it."""
        drop = """service.dropped = 0
            await page.route('**/api/act', async (route) => {
                if (!route.request().postDataJSON().text) return route.continue()
                if (args[0]) await route.fetch()
                await route.abort('connectionreset')
                service.dropped += 1
            })"""
        self.run(drop, after_arrival)

    def wait_for_drop(self) -> None:
        assert until(lambda: self.run("return service.dropped"))

    def stop_dropping(self) -> None:
        self.run("await page.unrouteAll({behavior: 'ignoreErrors'})")

    def pair(self, person: Person) -> None:
        self.open(person.cli("web", "pair")["url"])
        self.run("await page.waitForSelector('#content > *')")

    def turn_on_notifications(self) -> None:
        self.tap("Settings", "link")
        self.tap("Turn on notifications")
        self.shows("Turn off notifications")

    def tap(self, name: str, role: str = "button") -> None:
        self.run("await page.getByRole(args[1], {name: new RegExp(`^${args[0]}`)}).last().tap()", name, role)

    def tap_on_card(self, words: str, name: str) -> None:
        """Taps a button of the last card that has these words."""
        card = "page.locator('article').filter({hasText: args[0], has: page.getByRole('button', {name: args[1]})})"
        self.run(f"await {card}.last().getByRole('button', {{name: args[1]}}).tap()", words, name)

    def type(self, label: str, text: str) -> None:
        self.run("await page.getByRole('textbox', {name: args[0]}).fill(args[1])", label, text)

    @property
    def text(self) -> str:
        return self.run("return page.innerText('body')")

    def shows(self, words: str) -> None:
        assert until(lambda: words in self.text), self.text

    def next_push(self) -> dict[str, Any]:
        """Waits until the push service has a push, and hands it to the service worker."""
        push = until(lambda: self.run("return service.pushes.shift()"))
        assert push
        # Chromium drops a notification that is listed while it is being shown, so wait for that to end.
        deliver = """const {registrationId, scopeURL} = registrations.at(-1)
            const [worker] = context.serviceWorkers()
            await worker.evaluate(() => { self.shown = new Promise((resolve) => {
                const show = ServiceWorkerRegistration.prototype.showNotification.bind(registration)
                registration.showNotification = (...all) => show(...all).then(resolve)
            }) })
            await cdp.send('ServiceWorker.deliverPushMessage', {origin: scopeURL, registrationId, data: args[0]})
            await worker.evaluate(() => self.shown)"""
        self.run(deliver, push["text"])
        return push

    def tap_notification(self) -> str:
        """Taps the newest notification, and returns its title."""
        tap = """return context.serviceWorkers()[0].evaluate(async () => {
            const notification = (await registration.getNotifications()).sort((a, b) => b.timestamp - a.timestamp)[0]
            if (notification) dispatchEvent(new NotificationEvent('notificationclick', {notification}))
            return notification?.title })"""
        return until(lambda: self.run(tap))

    def check(self, name: str) -> None:
        """Checks the screen in light and dark: axe-core's rules, the size of touch targets, and the width."""
        small = """() => [...document.querySelectorAll('a:not(.text a), button, input, textarea')]
            .filter((it) => it.offsetParent && Math.min(it.offsetWidth, it.offsetHeight) < 44).map((it) => it.outerHTML)"""
        # A control is dimmed for a moment after it appears, and after a tap.
        settling = "body:not(:has(dialog[open])) [aria-disabled], a:active, button:active"
        assert until(lambda: not self.run("return page.locator(args[0]).count()", settling))
        for scheme in ("light", "dark"):
            self.run("await page.emulateMedia({colorScheme: args[0]})", scheme)
            if folder := os.environ.get("HARNESS_LAB_SCREENSHOTS"):
                self.run("await page.screenshot({path: args[0]})", f"{folder}/{name}-{scheme}.png")
            found = self.run("await page.evaluate(axe); return page.evaluate(() => axe.run())")["violations"]
            assert not found, [(one["id"], one["nodes"][0]["html"]) for one in found]
        assert not (found := self.run(f"return page.evaluate({small})")), found
        assert self.run("return page.evaluate(() => Math.max(main.scrollWidth, document.body.scrollWidth))") <= 390
        assert not (found := self.run("return errors")), found
