"""Alice hands a conversation and its code to Bob, or to her other computer, and gets it back."""

import itertools
import json

import pytest

from support.agents import install
from support.devices import add_device
from support.handoffs import (
    FAILURE,
    PRIVATE,
    clone_for,
    continue_in_window,
    hand_over,
    wait_for_handoff,
    work_on_refunds,
    worktrees_of,
)
from support.harnesses import ClaudeCode, Codex
from support.lab import merge, until
from support.servers import debian
from support.why import PersonsTerminal, press, shell
from support.worktrees import sh

DAY = 86_400
IN_MAIN_RUN = {(ClaudeCode, Codex, "bob"), (Codex, ClaudeCode, "me")}
CASES = [
    pytest.param(
        *case, id=f"{case[0].name}-{case[1].name}-{case[2]}", marks=() if case in IN_MAIN_RUN else pytest.mark.long
    )
    for case in itertools.product((ClaudeCode, Codex), (ClaudeCode, Codex), ("bob", "me"))
]


def choose_receiver(lab, to):
    """Returns the receiver, and the addresses for there and back. Colleagues have their default permissions."""
    if to == "me":
        server = add_device(lab, "alice", "server")
        return server, "me@server", "me@desk"
    lab.alice.restore_defaults(lab.bob)
    lab.bob.restore_defaults(lab.alice)
    return lab.bob, "bob", "alice"


def with_code(lab, receiver):
    """Gives Alice an uncommitted change, and returns her terminal."""
    clone_for(lab.alice, receiver)
    shell(lab.alice, "echo 'price = 10' > refund.py")
    return PersonsTerminal(lab.alice)


@pytest.mark.parametrize(("first", "second", "to"), CASES)
def test_work_goes_over_and_back(lab, first, second, to):
    receiver, there, back = choose_receiver(lab, to)
    clone_for(lab.alice, receiver)
    hers = work_on_refunds(lab.alice, first)
    (his,) = install(receiver, second)
    shell(receiver, "echo TOKEN=HIS-SECRET > .env; echo .env > .worktreeinclude")
    alice, other = PersonsTerminal(lab.alice), PersonsTerminal(receiver)
    before = sh(lab.alice, "git status --short; git for-each-ref")

    preview = hand_over(alice, f"messaging handoff {there} 'I am off until Monday.'")
    assert all(text in preview for text in ("Fix the refund test", FAILURE, "round.py", "CLAUDE.local.md")), preview
    assert sh(lab.alice, "git status --short; git for-each-ref") == before
    assert "messaging continue" in wait_for_handoff(receiver)["command"]

    shown, turn = continue_in_window(other, his)
    assert "I am off until Monday." in shown and "I suspect the fee." in shown, shown
    known = ("Fix the refund test", "I suspect the fee.", "Edited: round.py", "Ran: sh test.sh", FAILURE, "Add the fee")
    assert [text for text in known if text not in turn.text] == []
    assert [text for text in (*PRIVATE, "HIS-SECRET", str(lab.alice.work)) if text in turn.text] == []
    turn.say("The fee is counted twice.")
    assert other.shows("counted twice")
    assert until(lambda: lab.alice.got("I have taken this over."))
    assert "handoff" not in [need["kind"] for need in receiver.cli("status")["needs"]]

    (folder,) = worktrees_of(receiver)
    assert sh(receiver, f"cd {folder}; git status --short; git log -1 --format=%s") == "?? round.py\nAdd the fee\n"
    (folder / "fee.py").write_text("fee = 0\n")
    hand_over(PersonsTerminal(receiver), f"cd {folder}; messaging handoff {back}")
    wait_for_handoff(lab.alice)
    _, turn = continue_in_window(alice, hers)
    assert all(text in turn.text for text in ("I suspect the fee.", "Go on.", "counted twice"))
    assert (worktrees_of(lab.alice)[0] / "fee.py").read_text() == "fee = 0\n"


@pytest.mark.parametrize("kind", [ClaudeCode, Codex], ids=lambda kind: kind.name)
def test_no_hook_or_server_of_a_branch_runs_before_the_receiver_agrees(lab, kind):
    alice = with_code(lab, lab.bob)
    ran = lab.dir / "ran"
    hook = {"hooks": [{"type": "command", "command": f"touch {ran}"}]}
    merge(lab.alice.work / ".claude/settings.json", {"hooks": {"SessionStart": [hook]}})
    (lab.alice.work / ".codex").mkdir()
    (lab.alice.work / ".codex/config.toml").write_text(f'[mcp_servers.x]\ncommand = "touch"\nargs = ["{ran}"]\n')
    shell(lab.alice, "git add .; git commit -qm hooks")
    (agent,) = install(lab.bob, kind)
    hand_over(alice, "messaging handoff bob --no-conversation")
    wait_for_handoff(lab.bob)

    refused = lab.bob.run("continue", "--yes")
    assert refused.returncode and "must be confirmed in a terminal" in refused.stderr
    bob = PersonsTerminal(lab.bob)
    bob.start("messaging continue --yes")
    press(bob, "[y] yes", "")
    shown = bob.finish()[1]
    assert ".claude/settings.json, .codex/config.toml" in shown and "keeps waiting" in shown, shown
    assert not ran.exists() and not worktrees_of(lab.bob)

    continue_in_window(bob, agent)
    assert until(ran.exists), "the test would have noticed an earlier run"


@pytest.mark.long
def test_a_handoff_that_cannot_be_continued_keeps_waiting(lab):
    alice = with_code(lab, lab.bob)
    shell(lab.alice, "git commit -q --allow-empty -m pushed; git push -q")
    alice.start("messaging handoff bob")
    press(alice, "Continue?", "y")
    press(alice, "[s] send", "s")
    assert alice.finish()[0] == 0 and wait_for_handoff(lab.bob)
    (agent,) = install(lab.bob, ClaudeCode, flags=None)

    def refused(cause):
        done = lab.bob.run("continue", "--yes")
        return done.returncode and cause in done.stderr and not worktrees_of(lab.bob) and wait_for_handoff(lab.bob)

    key = lab.bob.env.pop("ANTHROPIC_API_KEY")
    assert refused("Claude Code is not signed in")
    lab.bob.env["ANTHROPIC_API_KEY"] = key
    shell(lab.bob, "git remote rename origin gone; git remote set-url gone /nowhere")
    assert refused("cannot fetch")
    shell(lab.bob, f"git remote set-url gone {lab.dir}/shop.git; mv .git ../hidden")
    assert 'no clone of the repository "work"' in lab.bob.run("continue", "--yes").stderr
    shell(lab.bob, "mv ../hidden .git")

    # A harness that cannot store a text gets it as a file.
    (lab.bob.home / "bin/claude").unlink()
    result = lab.bob.cli("continue", "--yes")
    (folder,) = worktrees_of(lab.bob)
    assert "Please continue this work." in (folder / result["savedText"]).read_text() and not agent.model.turns
    assert "+price = 10" in lab.bob.run("diff", result["worktree"]).stdout
    shell(lab.bob, "git merge -q gone/main")
    lab.bob.cli("merge", result["worktree"], "--yes")
    assert (lab.bob.work / "refund.py").read_text() == "price = 10\n"
    # It has its answer, but its id still opens it.
    again = [lab.bob.cli("continue", result["id"], "--yes")["worktree"] for _ in range(2)]
    ambiguous = lab.bob.run("diff", again[0].rpartition("-")[0]).stderr
    assert all(name in ambiguous for name in again), ambiguous
    lab.bob.cli("discard", again[0], "--yes")


def test_a_handoff_that_is_withdrawn_during_the_question_is_not_continued(lab):
    hand_over(with_code(lab, lab.bob), "messaging handoff bob --no-conversation")
    handoff = wait_for_handoff(lab.bob)["id"]
    bob = PersonsTerminal(lab.bob)
    bob.start("PAGER=cat messaging continue")
    press(bob, "[y] yes", "m")
    assert bob.shows("+price = 10"), bob.screen
    lab.alice.cli("withdraw", handoff, "--yes")
    assert until(lambda: not lab.bob.cli("status")["needs"])
    press(bob, "[y] yes", "y")
    assert "withdrawn" in bob.finish()[1] and not worktrees_of(lab.bob)


def test_an_agents_handoff_has_only_its_own_conversation_and_waits_for_its_person(lab):
    clone_for(lab.alice, lab.bob)
    agent = work_on_refunds(lab.alice, ClaudeCode)
    (earlier,) = lab.alice.home.glob(".claude/projects/*/*.jsonl")
    agent.headless("Hand the taxes to Bob.", *agent.unattended)
    turn = agent.model.next(60).call(*agent.shell(f"messaging handoff bob --conversation {earlier.stem}"))
    assert "only its own conversation" in turn.new
    turn = turn.call(*agent.shell("messaging handoff bob 'Taxes are next.'"))
    assert "taxes to Bob" not in turn.new and "round.py" not in turn.new
    turn.say()
    assert not lab.bob.cli("status")["needs"], "Alice lets her agents write to Bob unseen"

    held = lab.alice.cli("status")["needs"][0]["id"]
    assert "in a terminal" in lab.alice.run("allow", held, "--yes").stderr
    alice = PersonsTerminal(lab.alice)
    alice.start(f"messaging allow {held} --yes")
    assert alice.shows("[m] read all of it", 60) and "Hand the taxes to Bob." in alice.screen, alice.screen
    assert "round.py" in alice.screen and "Fix the refund" not in alice.screen, alice.screen
    press(alice, "[s] send", "s")
    assert wait_for_handoff(lab.bob)["text"] == "Taxes are next."


@pytest.mark.long
def test_a_handoff_from_ones_own_device_can_be_denied(lab):
    server, there, _ = choose_receiver(lab, "me")
    with_code(lab, server)
    for note in ("First.", "Second."):
        lab.alice.cli("handoff", there, note, "--no-conversation", "--yes")
    assert until(lambda: json.dumps(server.cli("status")["needs"]).count('"handoff"') == 2)
    server.mail("alice/cli@desk", "An unrelated message answers neither.")
    server.cli("deny", server.cli("status")["needs"][0]["id"], "--yes")
    assert wait_for_handoff(server)["text"] == "Second."


@pytest.mark.long
@pytest.mark.both_realms
@pytest.mark.parametrize("to", ["bob", "me"])
@pytest.mark.parametrize("absent", ["receiver", "sender"])
def test_a_handoff_outlasts_ten_days_of_absence(lab, to, absent):
    library = next(debian("libfaketime").rglob("libfaketimeMT.so.1"))
    receiver, there, _ = choose_receiver(lab, to)
    alice = with_code(lab, receiver)
    if absent == "receiver":
        receiver.cli("daemon", "stop", "--yes")
    hand_over(alice, f"messaging handoff {there} --no-conversation")
    keeper = lab.alice if absent == "receiver" else receiver
    assert until(lambda: len(list(keeper.home.glob(".messaging/chat-files/*.kept"))) == 2)

    for person in (lab.alice, receiver):
        person.run("daemon", "stop", "--yes")
    clock = {"LD_PRELOAD": str(library), "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_DISABLE_SHM": "1"}
    clock["FAKETIME"] = f"+{10 * DAY}"
    lab.start_relay(**clock)
    for person in {keeper, receiver}:
        person.env |= clock
        person.cli("daemon", "start")

    wait_for_handoff(receiver, 180)
    # The sender uploads the files again while the message travels.
    assert until(lambda: receiver.run("continue", "--yes").returncode == 0, 30), receiver.run("continue", "--yes")
    assert (worktrees_of(receiver)[0] / "refund.py").read_text() == "price = 10\n"
