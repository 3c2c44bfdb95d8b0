"""After `/clear`, Qwen Code may run no stop hook in a woken turn. These tests remove that hook, so that it never runs."""

import json

import pytest

from support.agents import can_wake, interrupt
from support.harnesses import Qwen
from support.lab import until
from support.model import Unfinished

pytestmark = pytest.mark.long


def open_without_stop_hook(person):
    agent = Qwen(person)
    agent.setup("--allow", "--wake")
    file = person.home / ".qwen/settings.json"
    settings = json.loads(file.read_text())
    del settings["hooks"]["Stop"]
    file.write_text(json.dumps(settings))
    window = agent.interactive()
    assert can_wake(person), window.screen
    return agent, window


def test_a_task_gets_its_reminder_and_then_the_models_words(lab):
    agent, window = open_without_stop_hook(lab.bob)
    task = lab.bob.cli("send", "--task", "me/mcp", "Run the tests.")["taskId"]

    agent.model.next().say("All 3 tests pass.")
    reminder = agent.model.next()
    assert "a reminder" in reminder.new
    reminder.say("As I said.")
    assert until(lambda: "All 3 tests pass." in json.dumps(lab.bob.cli("task", "show", task)))
    assert can_wake(lab.bob), window.screen


def test_words_that_esc_cut_short_are_no_answer(lab):
    agent, window = open_without_stop_hook(lab.bob)
    lab.bob.cli("ask", "--no-wait", "me/mcp", "Which port?")

    (lab.bob.work / "port.txt").write_text("8080")
    # After Esc during a woken turn's first response, Qwen Code would start that turn again.
    agent.model.next().call(*agent.read(lab.bob.work / "port.txt")).say(Unfinished("The port is not"))
    assert window.shows("The port is not"), window.screen
    interrupt(agent, window, lab.bob)
    chats = lab.bob.home / ".qwen/projects"
    assert until(lambda: any("The port is not" in file.read_text() for file in chats.glob("*/chats/*.jsonl")))
    assert agent.model.maybe(8) is None, "a turn that has ended normally would get a reminder"
    assert "The port is not" not in json.dumps(lab.bob.cli("inbox"))


def test_mail_that_arrives_during_the_turn_waits_for_its_answer(lab):
    agent, _ = open_without_stop_hook(lab.bob)
    task = lab.bob.cli("send", "--task", "me/mcp", "Run the tests.")["taskId"]
    turn = agent.model.next()
    lab.bob.cli("send", "me/mcp", "Lunch is at one.")
    turn.say("All 3 tests pass.")

    turn = agent.model.next()
    assert "Lunch is at one." in turn.new and "a reminder" in turn.new
    turn.say("As I said.")
    assert until(lambda: "All 3 tests pass." in json.dumps(lab.bob.cli("task", "show", task)))


def test_an_answer_that_comes_while_the_daemon_is_stopped_is_sent_later(lab):
    agent, window = open_without_stop_hook(lab.bob)
    task = lab.bob.cli("send", "--task", "me/mcp", "Run the tests.")["taskId"]
    turn = agent.model.next()
    lab.bob.cli("send", "me/mcp", "Lunch is at one.")
    lab.bob.cli("daemon", "stop")
    turn.say("All 3 tests pass.")
    assert window.shows("All 3 tests pass.") and agent.model.maybe(12) is None, window.screen

    lab.bob.cli("daemon", "start")
    reminder = agent.model.next()
    assert "a reminder" in reminder.new
    reminder.say("As I said.")
    assert until(lambda: "All 3 tests pass." in json.dumps(lab.bob.cli("task", "show", task)))
