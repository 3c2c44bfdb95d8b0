"""An exchange in the terminal: what a reply answers, who wrote an answer, and its exact text."""

import pytest

from support.browser import Browser
from support.desk import Desk
from support.harnesses import ClaudeCode
from support.lab import Window, until
from support.phone import open_conversation
from support.views import ask, need, open_questions, printed, received, typed


def small_terminal(person, line):
    window = Window(person.lab, ["/bin/bash", "--norc"], person.env, person.work)
    person.lab.tmux("resize-window", "-t", window.name, "-x", "80", "-y", "24")
    window.keys("-l", f"clear; messaging {line}; exit\n")
    return window


def scrollback(window):
    assert window.shows("ENDED"), window.screen
    return window.lab.tmux("capture-pane", "-p", "-S", "-", "-t", window.name)


def test_log_shows_each_answer_with_its_question_and_says_what_is_left_out(lab):
    questions = [ask(lab.alice, "bob/cli", f"Question {number}?") for number in range(16)]
    assert until(lambda: len(received(lab.bob)) == 16)
    for number, question in enumerate(questions):
        lab.bob.cli("reply", question, f"Answer {number}.")
    assert until(lambda: len(received(lab.alice)) == 16)

    log = scrollback(small_terminal(lab.alice, "log bob"))
    assert all(f"Re: Question {number}?\n  Answer {number}.\n" in log for number in range(16)), log
    assert "answer from bob (" in log and "  Question 1?" not in log
    older = log.split("To see them, run:\nmessaging ")[1].split("\n\n")[0].replace("\n", "")
    assert "  Question 1?" in printed(lab.alice, older)


def test_reply_says_what_it_answers_and_a_follow_up_is_a_question(lab):
    alice, bob = lab.alice, lab.bob
    question = ask(bob, "alice/cli", "Tabs or spaces?")
    ask(alice, "bob/cli", "Delete prod?")
    need(alice, "question")
    assert 'Answer to bob: "Tabs or spaces?"' in printed(alice, f"reply {question} Spaces.")

    answer = need(bob, "result")["id"]
    assert 'Follow-up to alice: "Spaces."' in printed(bob, f"reply {answer} 'In Makefiles too?'")
    assert until(lambda: open_questions(alice)) == ["In Makefiles too?"]
    assert open_questions(bob) == ["Delete prod?"]

    # A question that another view has marked as read gets no reply unasked.
    bob.cli("read", answer)
    bob.cli("read", need(bob, "question")["id"])
    ask(alice, "bob/cli", "Drop the table?")
    assert until(lambda: len(open_questions(bob)) == 2)
    bob.cli("read", "last")
    reply = typed(bob, "reply Yes.")
    assert reply.shows("alice: Drop the table?") and reply.shows("Which message"), reply.screen
    assert len(open_questions(bob)) == 2


@pytest.mark.parametrize("paste_flags", [["-p"], []], ids=["marked", "unmarked"])
def test_answer_keeps_a_pasted_tab(lab, paste_flags):
    text = "\tcc -o a\ta.c\n\tstrip a"
    ask(lab.alice, "bob/cli", "Which rule?")
    need(lab.bob, "question")
    window = small_terminal(lab.bob, "answer")
    assert window.shows("[w]"), window.screen
    window.type("w")
    assert window.shows("an empty line ends it"), window.screen
    lab.tmux("set-buffer", text)
    lab.tmux("paste-buffer", *paste_flags, "-t", window.name)
    assert window.shows("strip a"), window.screen
    assert until(lambda: window.keys("Enter") or window.shows("[s] send", 1)), window.screen
    window.type("s")

    assert until(lambda: received(lab.alice)), window.screen
    assert lab.alice.cli("read", "last")["message"]["parts"] == [{"text": text}]


@pytest.mark.long
def test_a_persons_answer_has_their_name_in_every_view(lab):
    alice, bob = lab.alice, lab.bob
    Desk(lab, ClaudeCode, flags=[])
    question = ask(alice, "bob/mcp", "Why no cache?")
    task = alice.cli("task", "send", "bob/mcp", "Name the *old* port.")["taskId"]
    assert until(lambda: len(bob.cli("status")["needs"]) >= 2)
    assert 'Answer to alice: "Why no cache?"' in printed(bob, f"answer {question} 'Stale *prices*.'")
    printed(bob, f"answer {task} 'It was *8080*.'")
    assert until(lambda: [one["who"] for one in alice.cli("status")["needs"]] == ["bob", "bob"])

    ui = small_terminal(alice, "ui")
    assert ui.shows("Stale *prices*.") and "bob: Why no cache? →" in ui.screen, ui.screen
    ui.keys("r")
    assert ui.shows('Follow-up to bob: "Stale *prices*."'), ui.screen
    assert "bob/mcp" not in printed(alice, "inbox")
    log = printed(alice, "log bob")
    assert "answer from bob (" in log and "(completed by bob)" in log, log
    assert "Answer from bob" in printed(alice, f"task show {task}")
    assert "your answer to alice" in printed(bob, "log mcp")

    cards = "return page.$$eval('.message', (all) => all.map((it) => [it.querySelector('h2').innerText, it.querySelector('.text').innerText]))"
    for person, port, target, asker, author in [
        (alice, "7425", {"agent": "bob/mcp@desk"}, "you", "bob"),
        (bob, "7424", {"mail": ["mcp", "alice", "cli"]}, "alice", "you"),
    ]:
        person.cli("web", "start", "--port", port)
        phone = Browser(lab, person.name + "-phone")
        phone.pair(person)
        open_conversation(phone, **target)
        phone.shows("It was *8080*.")
        expected = [[asker, "Why no cache?"], [asker, "Name the *old* port."]]
        expected += [[author, "Stale *prices*."], [author, "It was *8080*."]]
        assert sorted(phone.run(cards)) == sorted(expected)
        phone.check(f"{person.name}-own-answer")
