"""Our hub and spine with tau's own hub, and a real harness as the auto-reply command."""

import json
import re
import textwrap
import urllib.request

import pytest

from support.harnesses import ClaudeCode
from support.lab import CHECKOUT, until
from support.tau import TOKEN, Original, hears, join, state

pytestmark = pytest.mark.servers


@pytest.mark.parametrize("mode", ["local", pytest.param("cloud", marks=pytest.mark.long)])
def test_the_original_hub_runs_on_our_spine_and_talks_to_our_hub(lab, mode):
    alice, ours, original = lab.alice, join(lab, lab.alice), Original(lab, mode)
    if mode == "local":
        alice.cli("tau", "add", original.address, "We met.")
        assert until(lambda: ours in original.run("net", "contacts"), 90)
        original.run("net", "accept", ours)
    else:
        original.run("net", "add", ours)
        assert until(lambda: state(alice) == ["pending_in"])
        alice.cli("tau", "accept", original.address, "--yes")
    assert until(lambda: state(alice) == ["accepted"])

    sent = alice.cli("tau", "send", original.address, "Grüße 🙂")
    hears(alice, thread=sent["id"], hops=1, text="Okay.")
    sent = alice.cli("tau", "send", f"{original.address}/coach", "How do I start?")
    hears(alice, thread=sent["id"], hops=1, peerSub="coach")

    alice.cli("tau", "expose", "faq", "--yes", "--", "/bin/echo", "See page 2")
    original.run("net", "send", f"{ours}/faq", "Where is it?")
    hears(alice, hops=6, ownSub="faq")
    log = original.run("net", "log")
    assert "Grüße 🙂" in log and log.count("See page 2") == 3
    assert until(lambda: alice.got("Where is it?"))

    def spine(path):
        request = urllib.request.Request(f"http://{original.address}/hub/{path}")
        request.add_header("Authorization", f"Bearer {TOKEN}")
        return json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request))

    assert spine("health")["mode"] == mode
    if mode == "cloud":
        assert spine("brain") and ours in json.dumps(spine("state/net.contacts"))
        assert any(session["message_count"] >= 2 for session in spine("sessions")["sessions"])
        assert "persona/subs/coach.md" in original.run("cloud", "status")


def test_the_manuals_auto_reply_command_has_no_tools(lab):
    alice, bob = join(lab, lab.alice), join(lab, lab.bob)
    lab.alice.cli("tau", "add", bob)
    assert until(lambda: state(lab.bob) == ["pending_in"])
    lab.bob.cli("tau", "accept", alice, "--yes")
    assert until(lambda: state(lab.alice) == ["accepted"])

    agent = ClaudeCode(lab.bob)
    agent.setup("--allow")
    agent.model.is_aside = lambda turn: "[tau network]" not in turn.text
    manual = (CHECKOUT / "docs/users/tau.md").read_text()
    script = lab.bob.home / "answer"
    script.write_text(textwrap.dedent(re.search(r"    #!/bin/sh\n(    .*\n)+", manual)[0]))
    (lab.bob.home / "claude").symlink_to(agent.path)
    next(lab.bob.home.rglob("tau/net.md")).write_text("Bob keeps bees.")
    variables = [f"{name}={value}" for name, value in agent.env.items()] + [f"PATH={lab.bob.home}:{agent.env['PATH']}"]
    lab.bob.cli("tau", "auto-reply", "--yes", "--", "/usr/bin/env", *variables, "/bin/sh", script)

    lab.alice.cli("tau", "send", bob, "What does Bob do?")
    turn = agent.model.next(60)
    assert "What does Bob do?" in turn.new and "Bob keeps bees." in json.dumps(turn.body)
    assert not turn.body.get("tools")
    turn.say("He keeps bees.")
    hears(lab.alice, text="He keeps bees.")
