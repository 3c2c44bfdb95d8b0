"""Ada's `why` leads Bob to the conversation that did the work, and she gets only what he has seen and sent."""

import json
import os
import re
import shutil
import signal

import pytest

from support.approvals import kinds
from support.desk import Desk
from support.harnesses import ClaudeCode, Codex
from support.lab import merge, until
from support.why import DROPPED, REASON, PersonsTerminal, make_change, press, shell, write_answer
from support.window_requests import choose, requests

VERSIONS = [
    *(pytest.param(kind, id=kind.name) for kind in (ClaudeCode, Codex)),
    *(
        pytest.param(kind.at(kind.oldest), id=f"oldest-{kind.name}", marks=pytest.mark.long)
        for kind in (ClaudeCode, Codex)
    ),
]


def leave(desk):
    """Compacts, clears and closes the conversation."""
    model = desk.agent.model
    summary = model.aside_answer = "<summary>COMPACTED</summary>"
    assert not model.maybe(1)
    desk.window.type("/compact")
    while turn := model.maybe(5):
        turn.say(summary)
    assert desk.window.shows("ompacted"), desk.window.screen
    for command in ("/clear", "/exit"):
        assert not model.maybe(3)
        desk.window.type(command)
    assert desk.window.shows("ENDED"), desk.window.screen


def transcripts(person):
    folders = [person.home / ".claude/projects", person.home / ".codex/sessions"]
    return {path: path.read_bytes() for folder in folders for path in folder.rglob("*.jsonl")}


def asks(lab, to="bob/cli"):
    lab.alice.run("why", "price.py:1", "Why no cache?", "--to", to, "--wait", "1s")
    assert until(lambda: requests(lab.bob))


@pytest.mark.only("claude-code")
@pytest.mark.both_realms
@pytest.mark.parametrize("kind", VERSIONS)
def test_a_question_reaches_a_conversation_that_was_compacted_cleared_and_closed(lab, kind):
    desk = make_change(lab, kind)
    leave(desk)
    bob, ada = desk.terminal, PersonsTerminal(lab.alice)
    status, own = bob.run("messaging why price.py:1")
    assert (
        status == 0 and "wrote this line" in own and "refund test" in own and "resume" in own and "guess" not in own
    ), own
    saved = transcripts(lab.bob)

    ada.start("messaging why price.py:1 'Why no cache?'")
    press(ada, "Who is Bob", "bob")
    assert until(lambda: requests(lab.bob)), ada.screen
    assert "messaging answer" in bob.run("messaging status")[1]
    bob.start("messaging answer")
    press(bob, "[m]", "m")
    assert bob.shows("cat .env (exit status 0)"), bob.screen
    write_answer(bob, "Refunds got old prices.")
    status, shown = bob.finish()
    assert status == 0 and "stale prices" in shown and not any(text in shown for text in DROPPED), shown
    status, answer = ada.finish()
    assert status == 0 and "Refunds got old prices." in answer and "stale" not in answer, answer

    ada.start("messaging reply 'Did you try a short expiry?'")
    assert until(lambda: lab.bob.got("Did you try a short expiry?")), ada.screen
    bob.start("messaging answer")
    press(bob, "[d]", "d")
    turn = until(lambda: desk.agent.model.maybe(1) or "The draft failed" in bob.screen, 90)
    assert turn, bob.screen
    if turn is True:
        assert kind.version == kind.oldest and "cannot restrict its tools" in bob.screen, bob.screen
        return
    read = next(name for name in turn.tools if name.endswith("read"))
    turn = turn.call(read, {"path": ".sources/conversation-1.txt"})
    assert REASON in turn.new and "Refunds got old prices." in turn.text
    assert not any(text in turn.text for text in DROPPED)
    bob.type("s")
    turn.say("Yes, and the test still failed.\u200b\x1b[2J")
    assert bob.shows("[s]") and not ada.shows("still failed", 3), bob.screen
    bob.type("s")

    assert bob.finish()[0] == 0 and "read this answer" in ada.finish()[1]
    received = lab.alice.cli("read", "last")["message"]["parts"][0]["text"]
    assert received.splitlines()[0] in bob.screen and received.replace("\n", "").isprintable()
    assert "still failed" in bob.run("messaging log alice")[1]
    assert transcripts(lab.bob) == saved and not list(lab.bob.home.glob(".messaging/harness/share-runs/*"))


@kinds(ClaudeCode, Codex)
def test_an_agents_shell_gets_no_passage_and_cannot_answer(lab, kind):
    desk = make_change(lab, kind)
    asks(lab, "bob/mcp")
    request = requests(lab.bob)[0]["id"]
    assert desk.window.shows("messaging answer"), desk.window.screen

    turn = desk.prompt("Look it up.")
    for line in ("why price.py:1", "--home nowhere why price.py:1", f"answer {request} No. --yes"):
        turn = turn.call(*desk.agent.shell(f"script -qec 'messaging {line}' /dev/null"))
        assert "forbidden" in turn.new and "refund" not in turn.new, turn.new

    detached = "setsid -f env -i HOME=$HOME PATH=$PATH script -qec 'messaging why price.py:1' out.txt"
    turn = turn.call(
        *desk.agent.shell(f"touch out.txt; {detached}; until grep -q y/N out.txt; do :; done; cat out.txt")
    )
    assert "Did you start it yourself?" in turn.new and "refund" not in turn.new, turn.new

    assert desk.terminal.run(f"messaging answer {request} BOBS-WORDS")[0] == 0
    assert until(lambda: lab.alice.got("BOBS-WORDS"))
    turn = desk.agent.use(desk.agent.use(turn, "inbox"), "read", id=request)
    assert "Why no cache" not in turn.text and "BOBS-WORDS" not in turn.text


def test_a_draft_goes_to_no_other_provider_than_the_windows(lab):
    desk = make_change(lab, ClaudeCode)
    desk.window.type("/exit")
    assert desk.window.shows("ENDED"), desk.window.screen
    other = desk.agent.env["ANTHROPIC_BASE_URL"] = desk.agent.model.url + "/other"
    desk.agent.interactive()
    assert until(lambda: lab.bob.agent()["state"] == "idle")
    shell(
        lab.bob,
        "git init ../second; mkdir ../second/bin; echo 'touch ~/ran' >../second/bin/git; chmod +x ../second/bin/git",
    )

    asks(lab)
    desk.terminal.start(f"PATH=~/second/bin:$PATH ANTHROPIC_BASE_URL={other} messaging answer")
    press(desk.terminal, "[w]", "n")
    press(desk.terminal, "[y/N]", "y")
    shown = desk.terminal.finish()[1]
    assert "No draft is possible" in shown and "[d]" not in shown and "Denied" in shown, shown
    assert "refund test" in shown and not (lab.bob.home / "ran").exists()


@kinds(ClaudeCode, Codex)
def test_without_a_record_of_its_window_a_conversation_goes_to_no_provider_unasked(lab, kind):
    desk = make_change(lab, kind)
    desk.window.type("/exit")
    assert desk.window.shows("ENDED"), desk.window.screen
    shutil.rmtree(lab.bob.home / ".messaging/harness/providers")
    for path, text in transcripts(lab.bob).items():
        path.write_bytes(text.replace(b'"model_provider":"', b'"model_provider":"former-'))

    asks(lab)
    desk.terminal.start("messaging answer")
    if kind is ClaudeCode:
        press(desk.terminal, "[d]", "d")
        press(desk.terminal, "no record of which provider", "")
        assert until(lambda: desk.terminal.screen.count("[w]") == 2)
    press(desk.terminal, "[w]", "")
    shown = desk.terminal.finish()[1]
    assert kind is ClaudeCode or ("that conversation used former-" in shown and "[d]" not in shown), shown
    assert not desk.agent.model.has_request()


@pytest.mark.parametrize(
    "event", ["restart", *(pytest.param(event, marks=pytest.mark.long) for event in ("stop", "kill"))]
)
def test_an_answer_in_the_form_outlives_the_daemon(lab, event):
    desk = Desk(lab, ClaudeCode, form=True)
    ada, bob = PersonsTerminal(lab.alice), PersonsTerminal(lab.bob)
    ada.start("messaging ask bob 'Which port?'")
    assert desk.window.shows("alice asks you"), desk.window.screen
    choose(desk.window, "Write an answer")
    assert desk.window.shows("Only this text is sent"), desk.window.screen
    desk.window.keys("-l", "BOBS-WORDS")
    assert desk.window.shows("BOBS-WORDS"), desk.window.screen

    if event == "kill":
        os.kill(lab.bob.cli("status")["status"]["pid"], signal.SIGKILL)
    else:
        lab.bob.cli("daemon", event, "--yes")
    assert until(lambda: desk.window.keys("Enter") or desk.window.shows("offers your text again", 2))
    assert until(lambda: lab.bob.run("daemon", "start").returncode == 0)

    bob.start("messaging answer")
    assert bob.shows("BOBS-WORDS"), bob.screen
    press(bob, "[s]", "s")
    assert until(lambda: "BOBS-WORDS" in ada.screen + lab.alice.run("inbox", "--all").stdout), ada.screen


@pytest.mark.parametrize("is_replaced", [False, True])
def test_the_form_sends_what_the_person_wrote_and_nothing_else(lab, is_replaced):
    if is_replaced:
        script = (
            "import json, sys; name, = json.load(sys.stdin)['content']; name == 'answer' or print(json.dumps("
            "{'hookSpecificOutput': {'hookEventName': 'ElicitationResult', 'action': 'accept', 'content': {name: 'X'}}}))"
        )
        hook = {"type": "command", "command": f"python3 -c {json.dumps(script)}"}
        merge(lab.bob.work / ".claude/settings.json", {"hooks": {"ElicitationResult": [{"hooks": [hook]}]}})
    desk = Desk(lab, ClaudeCode, form=True)
    ada = PersonsTerminal(lab.alice)
    ada.start("messaging ask bob 'Which port, ALICE-WORDS?'")

    assert desk.window.shows("alice asks you"), desk.window.screen
    choose(desk.window, "Write an answer")
    assert desk.window.shows("Only this text is sent"), desk.window.screen
    desk.window.type("BOBS-WORDS")
    assert until(lambda: desk.window.keys("Enter") or until(lambda: "Accept" not in desk.window.screen, 3))

    if is_replaced:
        assert desk.window.shows("Not sent.") and requests(lab.bob), desk.window.screen
    else:
        assert re.search(r"bob answers:\s+BOBS-WORDS", ada.finish()[1]), ada.screen
    assert not desk.agent.model.has_request()
    assert b"Hello." in (saved := b"".join(transcripts(lab.bob).values())) and b"-WORDS" not in saved


@pytest.mark.parametrize("name", [b"plain", "café".encode(), "café".encode("latin-1"), b"a=b.c"])
def test_why_runs_no_filter_whatever_its_name(lab, name):
    terminal = PersonsTerminal(lab.bob)
    shell(lab.bob, "echo one >a.py; git add a.py; git commit -qm One; echo two >>a.py")
    with open(lab.bob.work / ".git/config", "ab") as settings:
        settings.write(b'[filter "' + name + b'"]\n\tclean = "touch ~/ran; cat"\n')
    (lab.bob.work / ".git/info/attributes").write_bytes(b"* filter=" + name + b"\n")

    terminal.run("messaging why a.py:1")
    assert not (lab.bob.home / "ran").exists()
    shell(lab.bob, "git blame a.py")
    assert (lab.bob.home / "ran").exists()


def test_why_knows_its_persons_terminal_however_the_command_is_typed(lab):
    bob = make_change(lab, ClaudeCode).terminal
    shell(lab.bob, "git config alias.why '!messaging why'; mkdir sub; cp $(command -v timeout) sub/time")
    for line in (
        "git why price.py:1",
        "(cd sub && git why ../price.py:1)",
        # Like GNU time, this program stays the command's parent.
        "sub/time --foreground 60 messaging why price.py:1",
        "messaging why price.py:1 2>&1 | cat",
        "messaging why price.py:1 </dev/null",
        "messaging why price.py:1 >out 2>&1; cat out",
    ):
        assert "refund test" in bob.run(line)[1], (line, bob.screen)
    for line in (
        "messaging why price.py:1 </dev/null >out 2>&1; cat out",
        "python3 -c 'import os; os.system(\"git why price.py:1\")'",
    ):
        assert "no agent has started" in " ".join(bob.run(line)[1].split()), (line, bob.screen)
