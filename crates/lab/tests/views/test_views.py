"""The command line, the terminal interface and the phone page show the same item, and give the same consent."""

import re

import pytest

from support.approvals import prompts, touch
from support.browser import Browser
from support.desk import Desk
from support.harnesses import ClaudeCode
from support.lab import until
from support.views import need, printed, typed

# Each view formats times in its own way.
TIMES = ("Arrived", "Answer by", "Since", "Changed")


def paired_phone(lab):
    phone = Browser(lab)
    lab.bob.cli("web", "start")
    phone.pair(lab.bob)
    return phone


@pytest.mark.long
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
    compare(f"request show {request}", "Task waiting for approval", "hand over")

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


def test_a_held_message_is_shown_and_sent_on_the_phone(lab):
    desk = Desk(lab, ClaudeCode)
    lab.bob.restore_defaults(lab.alice)
    phone = paired_phone(lab)
    desk.finish(desk.agent.use(desk.prompt("Tell Alice."), "send", to="alice", text="It is <b>8080</b>."))

    phone.shows("It is <b>8080</b>.")
    phone.check("held")
    assert not lab.alice.got("It is <b>8080</b>.")
    phone.tap("Send")
    assert until(lambda: lab.alice.got("It is <b>8080</b>."))
