"""The command line, the terminal interface and the phone page show the same item, and give the same consent."""

import re

from support.approvals import prompts, touch
from support.browser import Browser
from support.desk import Desk
from support.harnesses import ClaudeCode
from support.lab import until
from support.views import need, printed, typed

# Each view formats times in its own way.
TIMES = ("Arrived", "Answer by", "Since", "Changed")
FOLLOW_UPS = "up to 10 follow-ups in the next hour"


def paired_phone(lab):
    phone = Browser(lab)
    lab.bob.cli("web", "start")
    phone.pair(lab.bob)
    return phone


def test_all_three_views_show_the_same_title_facts_and_choices(lab):
    desk = Desk(lab, ClaudeCode, flags=[])
    bob = lab.bob
    phone = paired_phone(lab)
    ui = typed(bob, "ui")
    lab.tmux("resize-window", "-t", ui.name, "-x", "240", "-y", "70")

    def compare(line, title, choice):
        text = printed(bob, line)
        rows = re.findall(r"^(\S.*?)  +(.+)$", text, re.MULTILINE)
        choices = [label for label, value in rows if value.startswith("messaging ")]
        facts = [(label, "" if label in TIMES else value) for label, value in rows if label not in choices]
        assert text.startswith(title) and choice in choices and len(facts) >= 4, text

        # The phone has the first fact as its headline or badge, without a label.
        expected = [title, *choices, facts[0][1], *(f"{label} {value}" for label, value in facts[1:])]

        def missing(screen):
            screen = " ".join(screen.replace("~", str(bob.home)).lower().split())
            return [words for words in expected if words.lower().strip() not in screen]

        assert until(lambda: not missing(ui.screen)), (missing(ui.screen), ui.screen)
        # The phone describes `always`, which it leaves to the computer.
        expected[:] = ["later requests" if words == "always" else words for words in expected]
        assert until(lambda: not missing(phone.text)), (missing(phone.text), phone.text)
        phone.check(title.split()[0].lower())

    task = lab.alice.cli("task", "send", "bob/mcp", "Add the tax.")["taskId"]
    request = need(bob, "task")["id"]
    assert ui.shows("Add the tax.")
    ui.keys("g")
    compare(f"request show {request}", "Task waiting for approval", "allow to act")

    desk.allow(request, "--act")
    desk.woken().start(touch(desk.agent, "f-tax"))
    (prompt,) = prompts(bob)
    assert ui.shows("permit")
    ui.keys("g")
    compare(f"request show {prompt['id']}", "Permission prompt", "deny")

    ui.keys("4")
    phone.tap("Conversations", "link")
    phone.tap("Add the tax", "link")
    compare(f"task show {task}", "Task", "cancel task")

    ui.keys("2")
    phone.tap("Agents", "link")
    phone.tap("mcp", "link")
    compare("agents peek mcp", "Agent mcp", "send as task")


def test_only_a_yes_that_named_the_follow_ups_covers_them_and_deny_ends_it(lab):
    desk = Desk(lab, ClaudeCode)
    alice, bob = lab.alice, lab.bob
    phone = paired_phone(lab)

    def ask():
        alice.run("ask", "bob/mcp", "ALICE-WORDS", "--wait", "1s")
        return need(bob, "message")["id"]

    def answer(id):
        """Has the agent answer, and Alice read the result. Returns Bob's allowed conversations."""
        turn = desk.agent.use(desk.woken(), "read", id=id)
        desk.finish(desk.agent.use(turn, "send", to="alice/cli", replyTo=id, text="Port 8080."))
        assert "Port 8080." in alice.run(*need(alice, "result")["command"].split()[1:]).stdout
        assert alice.cli("status")["needs"] == []
        return [one["id"] for one in bob.cli("status").get("allowedConversations", [])]

    for command, key, is_offered in [
        ("request once", "y", False),
        ("allow --json", "y", False),
        ("allow", "o", True),
        ("allow", "y", True),
    ]:
        id = ask()
        window = typed(bob, f"{command} {id}")
        assert window.shows("Continue?") and (FOLLOW_UPS in window.screen) == is_offered, window.screen
        window.keys(key, "Enter")
        assert answer(id) == ([id] if is_offered and key == "y" else [])

    assert f"messaging deny {id[-4:]}" in printed(bob, "status")
    assert bob.cli("deny", id[-4:].lower()) == {"ended": [id], "stopped": 0}

    id = ask()
    assert "bob/mcp (bob has to answer or allow it): ALICE-WORDS" in printed(alice, "status")
    phone.shows("Allow with follow-ups")
    phone.check("question")
    phone.tap("Allow with follow-ups")
    phone.shows(FOLLOW_UPS)
    phone.tap("Allow with follow-ups")
    assert answer(id) == [id]

    turn = desk.prompt("End that conversation.")
    waiting = ask()
    turn = turn.call(*desk.agent.shell(f"messaging deny {waiting} --yes; messaging deny {id}"))
    assert "own terminal" in turn.new and "ended 1 conversation" in turn.new and "ALICE-WORDS" not in turn.new
    assert "allowedConversations" not in bob.cli("status") and need(bob, "message")["id"] == waiting
