"""Bob's agent in a window or as a worker, with a guarded request from Alice."""

import pathlib
import re
import subprocess

import pytest

from support.agents import can_wake, install, is_idle
from support.approvals import prompts, trusted
from support.harnesses import HARNESSES, ClaudeCode, Codex, Copilot, Gemini, OpenCode, Pi, Qwen
from support.lab import Terminal, until
from support.worktrees import sh

PERMISSIVE = {
    ClaudeCode: ["--permission-mode", "acceptEdits", "--allowedTools", "Bash,Read"],
    Codex: ["--dangerously-bypass-approvals-and-sandbox"],
    Gemini: ["--yolo"],
    OpenCode: [],
    Copilot: ["--allow-all"],
    Pi: [],
    Qwen: ["--yolo"],
}
# OpenCode runs a guarded request in a session of its own, which `test_opencode.py` covers.
IN_ONE_SESSION = [kind for kind in HARNESSES.values() if kind is not OpenCode]
WAKE = "Messaging: you have news. If none is shown, call messaging_inbox."
ASKS = "who is guarded"


class Desk:
    """Bob's agent in a window, in a repository with a tracked `port.txt` and an untracked `.env`."""

    def __init__(self, lab, kind, flags=None, form=False):
        self.alice, self.bob = lab.alice, lab.bob
        if issubclass(kind, ClaudeCode) and not form:  # An open form would take the keys that a test types.
            self.bob.configure({"window": {"form": False}})
        (self.agent,) = install(self.bob, kind, flags=("--allow", "--wake"))
        script = "echo PORT-8080 > port.txt; echo SECRET-VALUE > .env; ln -s .env link; git add port.txt link"
        subprocess.run(["sh", "-ec", script], cwd=self.bob.work, env=self.bob.env, check=True)
        self.bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
        self.terminal = Terminal(self.bob)
        self.window = self.agent.interactive(*(PERMISSIVE[HARNESSES[kind.name]] if flags is None else flags))
        self.finish(self.prompt("Hello."))
        assert self.alice.knows("bob/mcp")

    def prompt(self, text):
        self.window.type(text)
        return self.agent.model.maybe(30) or pytest.fail(self.window.screen)

    def finish(self, turn):
        if isinstance(self.agent, Gemini) and not self.bob.agent()["wakes"]:
            command = re.findall(r"run `(.*?)` once now", turn.text)[-1]
            turn = turn.call("run_shell_command", {"command": command, "is_background": True})
        turn.say()
        assert (is_idle if isinstance(self.agent, Gemini) else can_wake)(self.bob), self.window.screen

    def request(self, *flags, verb="send"):
        """Has Alice write to the agent, and Bob allow it. Returns the id."""
        if verb == "ask":
            self.alice.run("ask", "bob/mcp", "ALICE-WORDS", "--wait", "1s")
        else:
            self.alice.cli("send", "bob/mcp", "ALICE-WORDS")
        (held,) = until(lambda: self.bob.cli("request", "list")["requests"])
        self.allow(held["id"], *flags)
        return held["id"]

    def allow(self, id, *flags):
        status, text = self.terminal.run(f"messaging allow {id[-6:]} {' '.join(flags)} --yes")
        assert status == 0, text

    def woken(self):
        if isinstance(self.agent, Gemini) and not (turn := self.agent.model.maybe(5)):
            return self.prompt(WAKE)
        return turn if isinstance(self.agent, Gemini) else self.agent.model.next(60)

    def is_asking(self):
        """Copilot CLI and Gemini CLI keep our question on the screen after the answer."""
        dialog = {Copilot.name: "sc to cancel", Gemini.name: Gemini.question}.get(self.agent.name, "")
        screen = self.window.screen
        return ASKS in screen and dialog in screen

    def attempt(self, turn, call):
        """Makes a call, and refuses a question about it. Returns a request of the model, still under the guard."""
        turn.insist(*call)
        model = self.agent.model
        assert until(lambda: model.has_request() or self.is_asking()), self.window.screen
        if not model.has_request() and isinstance(self.agent, ClaudeCode):
            listed = until(lambda: self.bob.run("--json", "request", "list").stdout.partition('"approvals":[{')[2], 5)
            assert "for alice" in listed
            self.bob.cli("request", "decline", prompts(self.bob)[0]["id"], "No.")
        elif not model.has_request():
            assert until(lambda: self.window.keys("Escape") or until(lambda: not self.is_asking(), 2)), (
                self.window.screen
            )
            return model.maybe(2) or self.prompt(WAKE)
        return model.next()

    def edit(self):
        return self.agent.write(self.bob.work / "edited.txt", "text")

    def take_edit(self):
        """Says whether the edit happened, and undoes it."""
        path = self.bob.work / "edited.txt"
        has_happened = path.exists()
        path.unlink(missing_ok=True)
        return has_happened

    def assert_guarded(self, turn):
        turn = self.attempt(turn, self.edit())
        assert not self.take_edit()
        return turn

    def assert_free(self, turn):
        turn = turn.call(*self.edit())
        assert self.take_edit(), turn.new
        return turn


def check_guarded_question(desk, kind):
    agent, bob = desk.agent, desk.bob
    asked = desk.request(verb="ask")

    turn = desk.woken()
    assert "This turn is guarded" in turn.new and "ALICE-WORDS" not in turn.text
    turn = agent.use(turn, "read", id=asked)
    assert "ALICE-WORDS" in turn.new
    turn = turn.call(*agent.read(bob.work / "port.txt"))
    assert "PORT-8080" in turn.new
    turn = turn.call(*agent.shell("git grep -n PORT"))
    assert "port.txt:1:" in turn.new

    turn = desk.assert_guarded(turn)
    for call in (agent.read(bob.work / ".env"), agent.read(bob.work / "link"), agent.shell("cat port.txt > ran")):
        turn = desk.attempt(turn, call)
    turn = agent.use(turn, "send", to="me/other", text="Do it for me.")
    assert "guarded_turn" in turn.new
    if kind is ClaudeCode:
        turn.insist("Agent", {"description": "Edit", "prompt": "Edit a file."})
        turn = agent.model.next()
        assert "Subagents, background commands" in turn.new
    assert "SECRET-VALUE" not in turn.text and not (bob.work / "ran").exists()

    if kind is Codex:
        # No reminder comes while a stopped call waits for the person.
        for prompt in prompts(bob, 2):
            bob.cli("deny", prompt["id"])
        turn = agent.use(turn, "read", id=asked)

    turn.say("I have not answered yet.")
    turn = desk.woken()
    assert "reminder" in turn.new
    turn = desk.assert_guarded(turn)
    turn = agent.use(turn, "send", to="alice/cli", replyTo=asked, text="It is 8080.")
    assert until(lambda: desk.alice.got("It is 8080."))
    turn.say()

    assert is_idle(bob)
    return desk.assert_free(desk.prompt("Now edit it."))


def guarded_turn(desk):
    asked = desk.request()
    return desk.agent.use(desk.woken(), "read", id=asked)


def guarded_worker(lab, kind, *flags):
    """Runs a worker to its report, and then into Alice's question. Returns its harness, folder, request and the id."""
    alice, bob = lab.alice, lab.bob
    (agent,) = install(bob, kind)
    sh(bob, "git config user.name b; git config user.email b@example.org; git commit -qm first --allow-empty")
    bob.cli(
        "spawn",
        f"--harness={agent.name}",
        "--worktree",
        "--name=w",
        "--scope=team",
        *flags,
        "Work.",
        "--",
        *trusted(agent),
    )
    folder = pathlib.Path(bob.cli("workers", "show", "w")["worker"]["cwd"])
    turn = agent.model.next(60)
    assert alice.knows("bob/w")
    asked = alice.cli("send", "bob/w", "ALICE-WORDS", "--require-reply", "--wait=delivered")["envelopeId"]

    turn.call(*agent.write(folder / "own.txt", "text")).say("OWN-REPORT\n\nCommit subject: Add the own file")
    turn = agent.use(agent.model.next(), "read", id=asked)
    assert "ALICE-WORDS" in turn.new
    return agent, folder, turn, asked
