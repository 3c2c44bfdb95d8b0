"""The phone page in real Chromium: pairing, answering, pushes, hostile text, and the server's guards."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.agents import install
from support.approvals import REASON, as_worker, ran, touch
from support.browser import HOST, Browser, tunnel
from support.harnesses import ClaudeCode
from support.lab import CHECKOUT, until
from support.offers import apply_patch, offer, second_device
from support.phone import PORT, new_token, post

MARKUP = "<img src=x onerror=\"document.title='run'\"><script>document.title='run'</script>\u202e\u200b"


@pytest.mark.both_realms
def test_a_task_from_the_page_runs_on_another_device_and_its_prompt_is_allowed_after_a_push(lab):
    agent, laptop = offer(lab, ClaudeCode, "--worktree")
    lab.bob.cli("device", "approver", "add", "laptop", "--yes")
    laptop.cli("config", "set", "web.pushLocal", "true")
    assert laptop.cli("web", "start", *tunnel(laptop)) == {"url": f"https://{HOST}/"}
    phone = Browser(lab)
    phone.pair(laptop)
    phone.turn_on_notifications()
    phone.tap("Agents", "link")
    phone.tap("tests@desk", "link")
    phone.type("Message", "Fix the flaky test.")
    phone.tap("Send as task")
    turn = agent.model.next(60)
    assert "Fix the flaky test." in turn.text
    turn.start(agent.shell("python3 -c 'print(42)' > answer.txt"))

    push = phone.next_push()
    if json.loads(push["text"])["kind"] == "alarm":  # The pairing's own, if it waited for the pause between two.
        push = phone.next_push()
    assert push["isSigned"] and push["key"] == phone.run("return page.evaluate(() => subscribedWith)")
    assert push["claims"]["aud"].startswith("http://127.0.0.1:") and "answer.txt" not in push["text"]
    assert "is waiting for your approval" in phone.tap_notification()
    phone.shows("python3 -c 'print(42)' > answer.txt")
    phone.check("prompt")
    phone.tap("Allow")
    agent.model.next().say("The test passes now.")
    assert "The test passes" not in phone.next_push()["text"]
    assert phone.tap_notification() in [f"Your task for {name}/tests is done" for name in ("bob", "bob@example.org")]
    phone.shows("completed")
    assert "The test passes now." in phone.text and "changes.patch" in phone.text
    phone.check("task")
    apply_patch(laptop, laptop.cli("task", "list")["tasks"][0]["id"])
    assert (laptop.work / "answer.txt").read_text() == "42\n"
    phone.tap("Agents", "link")
    phone.tap("tests@desk", "link")
    answer = phone.run("return page.innerText('.message:not(.mine)')")
    assert "The test passes now." in answer and "changes.patch" in answer and "Tokens" not in phone.text
    phone.check("offer")

    phone.run("service.status = 410")
    laptop.welcome("alice")
    lab.alice.cli("send", "bob", "Lunch?")
    assert until(lambda: not laptop.cli("web", "list")["browsers"][0]["push"])
    assert until(lambda: "push.failed" in (laptop.home / ".messaging/logs/web.log").read_text())


def test_the_page_steers_denies_stops_and_shows_hostile_text_as_text(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    phone = Browser(lab)
    phone.open(bob.cli("web", "start")["url"])
    phone.type("Pairing code", "00000-00000")
    phone.tap("Pair")
    phone.shows("The code is wrong")
    phone.check("pairing")
    phone.type("Pairing code", bob.cli("web", "pair")["code"].lower())
    phone.tap("Pair")
    phone.shows("Nothing needs you.")
    phone.check("empty")
    assert phone.run("return cdp.send('Page.getInstallabilityErrors')") == {"installabilityErrors": []}

    as_worker(lab, agent).start(touch(agent, "f-denied"))
    phone.tap("Agents", "link")
    phone.shows("needs you")
    phone.check("agents")
    phone.tap("w ", "link")
    phone.type("Message", "Mind the cache.")
    phone.tap("Send")
    phone.shows("delivered")
    phone.check("agent")
    phone.tap("Needs you", "link")
    phone.tap("Deny")
    phone.type("Reason", REASON)
    phone.check("deny")
    phone.tap("Deny")
    turn = agent.model.next()
    assert REASON in turn.new and ran(lab) == []
    turn = turn.call(*agent.shell("ls"))
    assert "your person's paired browser" in turn.text and "Mind the cache." in turn.text
    phone.tap("Agents", "link")
    phone.tap("w ", "link")
    phone.tap("Stop worker")
    phone.tap("Stop worker")
    assert until(lambda: bob.cli("workers")["workers"] == [])

    attacks = MARKUP + (CHECKOUT / "crates/core/src/peer_text/attacks.txt").read_text() * 16
    bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    lab.alice.cli("send", "bob/cli", attacks)
    lab.alice.cli("send", "bob", attacks[:3_000])
    phone.tap("Needs you", "link")
    phone.shows("</script>[U+202E][U+200B]")
    phone.check("request")
    buttons = """return page.$$eval('#content button', (all) => all.map((button) => {
        const range = new Range()
        range.selectNodeContents(button)
        return [range.getClientRects().length, getComputedStyle(button).color] }))"""
    rows, colours = zip(*phone.run(buttons), strict=True)
    assert rows == (1, 1, 1) and len(set(colours)) == 2 and "Message for you" in phone.text
    phone.tap("Allow once")
    phone.shows("No agent gets it.")
    phone.tap("Allow once")
    phone.shows("Nothing needs you.")
    phone.tap("Conversations", "link")
    phone.check("conversations")
    phone.tap("alice (?!.questions)", "link")
    phone.type("Message", "No, thanks.")
    phone.tap("Send")
    assert until(lambda: "No, thanks." in lab.alice.run("chat", "bob").stdout)
    phone.check("chat")
    assert phone.run("return page.locator('#content :is(img, script)').count()") == 0
    assert "run" not in phone.run("return page.title()")

    address = "https://menu.example/soup?day=1"
    lab.alice.cli("send", "bob", f"Gazpacho: {address}, not ftp://menu.example/")
    phone.shows("Gazpacho")
    assert "New messages" in phone.text
    links = "return page.$$eval('a[href*=menu]', (all) => all.map((link) => [link.href, link.text, link.rel]))"
    assert phone.run(links) == [[address, address, "noopener noreferrer"]]
    phone.tap("Conversations", "link")
    phone.shows("alice: Gazpacho")
    phone.run("await page.fill('#query', 'No, thanks'); await page.press('#query', 'Enter')")
    phone.shows("Search results")
    phone.check("search")
    phone.tap("alice ", "link")
    phone.shows("for any later messages.")
    assert phone.text.index("No, thanks.") < phone.text.index("Gazpacho")
    phone.tap("Open", "link")
    assert until(lambda: "later messages" not in phone.text and "Gazpacho" in phone.text)

    phone.type("Message", "A draft.")
    bob.cli("daemon", "stop", "--yes")
    phone.run("await page.reload()")
    phone.shows("Your computer cannot be reached")
    phone.check("offline")
    cached = phone.run(
        "return page.evaluate(async () => (await (await caches.open('files')).keys()).map((it) => it.url))"
    )
    assert cached and not any("/api/" in url for url in cached)
    bob.cli("daemon", "start")
    phone.shows("No, thanks.")
    assert phone.run("return page.inputValue('#text')") == "A draft."
    bob.cli("web", "remove", "browser")
    phone.shows("This browser is no longer paired.")
    assert "No, thanks." not in phone.text and phone.run("return page.evaluate(() => localStorage.length)") == 0


def test_a_long_input_is_shown_exactly_and_its_start_is_repeated_before_it_is_allowed(lab):
    (agent,) = install(lab.bob, ClaudeCode)
    phone = Browser(lab)
    phone.open(lab.bob.cli("web", "start")["url"])
    phone.type("Pairing code", lab.bob.cli("web", "pair")["code"])
    phone.tap("Pair")
    as_worker(lab, agent).start(agent.shell("touch f-long; echo one two three\u00a0four\n" + "true\n" * 30))
    phone.shows("three[U+00A0]four⏎")
    phone.check("long")
    phone.tap("Allow")
    phone.shows("It starts: touch f-long;")
    assert ran(lab) == []
    phone.tap("Allow")
    assert until(lambda: ran(lab))


def test_a_workers_prompt_shows_its_task_and_deadline_and_can_be_allowed_always(lab):
    (agent,) = install(lab.bob, ClaudeCode)
    phone = Browser(lab)
    lab.bob.cli("web", "start")
    phone.pair(lab.bob)
    as_worker(lab, agent).start(agent.shell("touch f-test"))
    phone.shows("Answer by")
    assert "Work." in phone.text
    phone.check("always")
    phone.tap("Always")
    phone.shows("The worker may edit what the command runs.")
    phone.tap("Always")
    turn = agent.model.next()
    (lab.bob.work / "f-test").unlink()
    turn.call(*agent.shell("touch f-test"))
    assert ran(lab) == ["f-test"]


def test_the_server_refuses_strangers_other_sites_large_requests_and_floods(lab):
    bob = lab.bob
    bob.cli("web", "start")
    token = new_token(bob)
    for name in ("state", "act", "search", "push", "unpair", "other"):
        assert post(name, {})[0] == post(name, {}, "k" * 43)[0] == 401
    assert post("state", {}, token, Host="evil.example")[0] == 403
    assert post("state", {}, token, Origin=f"http://127.0.0.1:{PORT + 1}")[0] == 403
    assert post("state", "x" * 140_000, token)[0] == 413
    assert post("act", {"action": {"restart": "0" * 26}, "key": "k"}, token)[0] == 400
    status, text = post("act", {"action": {"allow": "0" * 26}, "key": "k"}, token)
    assert status == 409 and "prompt" in text, text
    assert post("push", {"endpoint": "http://127.0.0.1:1/", "p256dh": "x", "auth": "x"}, token)[0] == 400
    assert 429 in (post("state", {})[0] for _ in range(300))
    for _ in range(3):  # A pairing and a first request may each get what the rate has refilled, but not six.
        assert 429 in (post("state", {}, "k" * 43)[0] for _ in range(300))
        assert post("state", {}, new_token(bob))[0] == 200
    version = json.loads(post("state", {}, token)[1])["version"]

    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(lambda: until(lambda: post("state", {"version": version}, token)[0] == 401))
        bob.cli("web", "remove", "script")
        assert waiting.result(10)

    bob.cli("web", "start")
    new_token(bob)
    with taken(PORT + 1):
        assert "cannot listen" in bob.run("web", "start", "--port", str(PORT + 1)).stderr
    assert bob.cli("web", "list")["browsers"], "no token went to that port"
    before = bob.cli("web", "start", "--origin", "desk.example.org")
    bob.cli("web", "stop")
    assert bob.cli("web", "start") == before
    bob.cli("web", "stop")
    with until(lambda: taken(PORT)):
        assert "port 7424" in bob.run("web", "start").stderr
    assert bob.cli("web", "list")["browsers"] == [] and "unpaired" in bob.run("notices", "list").stdout


def test_the_page_tells_of_later_pairings_of_one_devices_agent_and_of_its_own_removal(lab):
    laptop = second_device(lab)
    laptop.cli("web", "start")
    first = new_token(laptop)
    second = new_token(laptop)

    def state(token, **opened):
        return post("state", {"open": opened or None}, token)[1]

    assert "script-2 was paired" in state(first) and "script was paired" not in state(first)
    assert "was paired" not in state(second)

    for device, label in ((lab.bob, "desk"), (laptop, "laptop")):
        device.cli("inbox", "--as", "notes")
        laptop.cli("send", f"me/notes@{label}", f"For the {label}.")
    shown = state(first, agent="bob/notes@desk")
    assert "For the desk." in shown and "For the laptop." not in shown

    lab.alice.cli("team", "remove", "bob@laptop", "--yes")
    assert until(lambda: "was removed from its team" in state(first)) and "not set up" not in state(first)
    assert "was removed" in laptop.run("send", "me/notes@desk", "Hello.").stderr


def taken(port):
    """Listens on a port, once it is free."""
    try:
        return socket.create_server(("127.0.0.1", port))
    except OSError:
        return None
