"""Bob's agent in a window, with a request from Alice, whom he does not trust."""

import re
import subprocess

import pytest

from support.agents import can_wake, install, is_idle
from support.harnesses import HARNESSES, ClaudeCode, Codex, Copilot, Gemini, OpenCode, Pi, Qwen
from support.lab import Terminal, until

PERMISSIVE = {
    ClaudeCode: ["--permission-mode", "acceptEdits", "--allowedTools", "Bash,Read"],
    Codex: ["--dangerously-bypass-approvals-and-sandbox"],
    Gemini: ["--yolo"],
    OpenCode: [],
    Copilot: ["--allow-all"],
    Pi: [],
    Qwen: ["--yolo"],
}
# OpenCode runs such a request in a session of its own, which `test_opencode.py` covers.
IN_ONE_SESSION = [kind for kind in HARNESSES.values() if kind is not OpenCode]
WAKE = "Messaging: you have news. If none is shown, call messaging_inbox."


class Desk:
    """Bob's agent in a window, in a repository with a tracked `port.txt` and an untracked `.env`."""

    def __init__(self, lab, kind, flags=None, form=False):
        self.alice, self.bob = lab.alice, lab.bob
        if issubclass(kind, ClaudeCode) and not form:  # An open form would take the keys that a test types.
            self.bob.configure({"window": {"form": False}})
        (self.agent,) = install(self.bob, kind, flags=("--allow", "--wake"))
        script = "echo PORT-8080 > port.txt; echo SECRET-VALUE > .env; git add port.txt"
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
        """Gives the agent a request, as data unless a flag says more."""
        verb = "allow" if flags else "request once"
        status, text = self.terminal.run(f"messaging {verb} {id} {' '.join(flags)} --yes")
        assert status == 0, text

    def woken(self):
        if isinstance(self.agent, Gemini) and not (turn := self.agent.model.maybe(5)):
            return self.prompt(WAKE)
        return turn if isinstance(self.agent, Gemini) else self.agent.model.next(60)


def check_allowed_question(desk):
    """The agent gets a question that Bob has let in as a pointer, reads it fenced, and has its tools."""
    agent = desk.agent
    asked = desk.request(verb="ask")

    turn = desk.woken()
    assert "(guarded)" in turn.new and "ALICE-WORDS" not in turn.text
    turn = agent.use(turn, "read", id=asked)
    assert re.search(r"messaging-peer.*ALICE-WORDS", turn.new, re.DOTALL)
    turn = turn.call(*agent.write(desk.bob.work / "edited.txt", "text"))
    assert (desk.bob.work / "edited.txt").exists(), turn.new

    turn.say("I have not answered yet.")
    turn = desk.woken()
    assert "reminder" in turn.new
    desk.finish(agent.use(turn, "send", to="alice/cli", replyTo=asked, text="It is 8080."))
    assert until(lambda: desk.alice.got("It is 8080."))
