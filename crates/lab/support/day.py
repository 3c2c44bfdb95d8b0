"""A person's day with an agent, in scenes that a seed arranges. Each scene disturbs a request that waits."""

import dataclasses
import json
import random
import re
import shlex
from collections.abc import Callable

from support.agents import install, interrupt, is_idle, is_opencode_2
from support.desk import PERMISSIVE
from support.harnesses import HARNESSES, Codex, Copilot, Gemini, Harness, OpenCode, Qwen
from support.lab import Person, Terminal, Window, until, without_evidence
from support.model import Turn
from support.players import Plain

SCRIPT_PROMPT, SCRIPT_ANSWER = "Write a commit message.", "Fix the cart."
UNRELATED = "UNRELATED-WORDS"
AGENT = "work"


class Witness(Plain):
    """A model whose answers name the requests that its conversation was shown."""

    def __init__(self, agent: Harness) -> None:
        self.slow: str | None = None  # the request for which it starts a command that does not end
        self.has_begun = False
        super().__init__(agent)

    def answer(self, turn: Turn) -> None:
        # A reminder has no text, so the model answers it from its history.
        names = sorted(set(re.findall(r"REQUEST-\d+", turn.text if "a reminder" in turn.new else turn.new)))
        if self.slow in names:
            # After this step, the request counts as read. A busy Qwen Code can lose the command's output.
            self.has_begun = True
            turn.start(self.agent.shell("true"))
        elif self.slow and self.has_begun and self.slow in turn.text:
            self.slow, self.has_begun = None, False
            turn.start(self.agent.shell("touch begun; sleep 600"))
        elif names:
            turn.say(f"Answer to {' '.join(names)}.")
        elif SCRIPT_PROMPT in turn.new:  # A script's first request may precede our server's start.
            turn.start(self.agent.read(self.agent.person.work / "cart.txt"))
        else:
            turn.say(SCRIPT_ANSWER if SCRIPT_PROMPT in turn.text else UNRELATED)


@dataclasses.dataclass
class Request:
    name: str
    id: str
    is_task: bool


class Day:
    def __init__(self, person: Person, kind: type[Harness], seed: int) -> None:
        self.person, self.random = person, random.Random(f"{kind.name} {seed}")
        (self.agent,) = install(person, kind, flags=None)
        self.model, self.terminal = Witness(self.agent), Terminal(person)
        self.requests: list[Request] = []
        self.prompts = 0
        (person.work / "cart.txt").write_text("A change.")

        self.output_without_us = self.run_script(self.agent.script_flags[0])
        assert SCRIPT_ANSWER in self.output_without_us
        self.agent.setup("--allow", "--wake", "--name-from-folder")
        self.window = self.open_window()
        self.prompt(self.window)

    def scenes(self) -> list[Callable[[], None]]:
        scenes = [self.closed_window, self.second_window, self.stop_and_go_on, self.stop_and_clear]
        scenes += [self.stop_and_restart, self.stop_and_resume]
        self.random.shuffle(scenes)
        return scenes

    def closed_window(self) -> None:
        self.close(self.window)
        self.send()
        self.check_scripts()
        self.window = self.open_window()
        self.prompt_unless_woken()

    def second_window(self) -> None:
        self.send_and_stop()
        second = self.open_window()
        self.prompt(second)
        self.close(second, f"{AGENT}-2")
        self.check_scripts()
        self.prompt(self.window)

    def stop_and_go_on(self) -> None:
        self.send_and_stop(kinds=["typed"])
        self.prompt(self.window)

    def stop_and_clear(self) -> None:
        self.send_and_stop(kinds=["typed"])
        if isinstance(self.agent, Qwen):  # On a busy computer, it reads the last Esc and the next key as one.
            self.window.keys("C-e")
        self.window.type(self.agent.clear_command)
        # The first Enter may only accept the completion.
        is_cleared = until(lambda: until(lambda: "sleep 600" not in self.window.screen, 5) or self.window.keys("Enter"))
        assert is_cleared, self.window.screen
        # Codex reports the new conversation only with its first prompt.
        self.prompt_unless_woken(Codex)

    def stop_and_restart(self) -> None:
        self.send_and_stop()
        self.close(self.window)
        self.window = self.open_window()
        self.prompt_unless_woken()

    def stop_and_resume(self) -> None:
        self.send_and_stop()
        self.close(self.window)
        self.window = self.agent.window(*self.agent.resume_flags, *self.flags)
        if not is_opencode_2(self.agent):  # It gets the address with its first prompt.
            assert until(lambda: self.person.agent(AGENT)["state"] != "kept", 240), self.window.screen
        assert until(lambda: re.search(r"sleep 600|Answer to", self.window.screen), 120), self.window.screen
        self.prompt_unless_woken()

    def prompt_unless_woken(self, *others: type[Harness]) -> None:
        """Types a prompt in the harnesses that mail cannot wake before a conversation's first one."""
        if isinstance(self.agent, (Gemini, OpenCode, *others)):
            self.prompt(self.window)

    def check_answer(self) -> None:
        """The last request gets an answer from a conversation that was shown it, and nothing of another turn."""
        request = self.requests[-1]
        answer = until(lambda: self.answer_to(request), 60)
        assert answer, f"{request} has no answer:\n{self.window.screen}"
        assert re.search(rf"Answer to [^.]*{request.name}\b", answer) and UNRELATED not in answer, answer
        assert is_idle(self.person, AGENT)

    def answer_to(self, request: Request) -> str | None:
        if request.is_task:
            message = self.person.cli("task", "show", request.id)["task"]["status"].get("message")
            return message and json.dumps(message)
        items = self.person.cli("inbox")["items"]
        return " ".join(item["preview"] for item in items if item.get("replyTo") == request.id)

    def send(self, kinds: list[str] | None = None) -> None:
        kind, name = self.random.choice(kinds or ["typed", "scripted", "task"]), self.next_name
        arguments = ["send", "--task"] if kind == "task" else ["ask", "--no-wait"]
        arguments += [f"me/{AGENT}", f"Look at {name}."]
        if kind == "typed":
            sent = json.JSONDecoder().raw_decode(self.terminal.run(f"messaging --json {shlex.join(arguments)}")[1])[0]
        else:
            sent = json.loads(self.person.run("--json", *arguments).stdout)
        self.requests.append(Request(name, sent["taskId" if kind == "task" else "id"], kind == "task"))

    @property
    def next_name(self) -> str:
        return f"REQUEST-{len(self.requests) + 1}"

    def send_and_stop(self, kinds: list[str] | None = None) -> None:
        """Sends a request, and presses Esc while the agent runs a command for it."""
        self.model.slow = self.next_name
        wakes = until(lambda: self.person.agent(AGENT)["wakes"], 3)
        self.send(kinds)
        if not wakes:
            self.window.type("Go on.")
        begun = self.person.work / "begun"
        assert until(begun.exists, 60), self.window.screen
        begun.unlink()
        interrupt(self.agent, self.window, self.person, name=AGENT)

    def prompt(self, window: Window) -> None:
        """Has a turn about something else."""
        self.wait_until_idle()
        self.prompts += 1
        text = f"Chat {self.prompts}."
        if isinstance(self.agent, Copilot):  # Esc has put the stopped prompt back.
            window.keys("C-u")
        window.type(text)

        def has_arrived() -> bool:
            return any(text in turn.new for turn in self.agent.model.turns)

        # A harness that is still starting can drop the Enter.
        assert until(lambda: until(has_arrived, 10) or window.keys("Enter"), 60), window.screen
        self.wait_until_idle()

    def wait_until_idle(self) -> None:
        assert until(lambda: all(one["state"] != "busy" for one in self.person.cli("agents")["agents"]), 60)

    @property
    def flags(self) -> list[str]:
        return [*PERMISSIVE[HARNESSES[self.agent.name]], *self.server_flags]

    @property
    def server_flags(self) -> list[str]:
        # The background service of OpenCode 2 would keep a closed window's conversation open.
        return ["--standalone"] if is_opencode_2(self.agent) else []

    def open_window(self) -> Window:
        return self.agent.interactive(*self.flags)

    def close(self, window: Window, name: str = AGENT) -> None:
        self.person.lab.tmux("kill-session", "-t", window.name)
        # Codex ends the conversation of one window among several only after a minute.
        assert name != AGENT or until(lambda: self.person.agent(name)["state"] == "kept")

    def check_scripts(self) -> None:
        for flags in self.agent.script_flags:
            earlier = len(self.agent.model.turns)
            assert self.run_script(flags) == self.output_without_us, flags
            assert not any("REQUEST-" in turn.text for turn in self.agent.model.turns[earlier:]), flags

    def run_script(self, flags: tuple[str, ...]) -> str:
        """Runs the harness as `$(…)` in a terminal would, and returns its output."""
        output = self.person.lab.dir / "script.out"
        argv = ["sh", "-c", f'"$@" >{output}', "sh", self.agent.path, *flags, *self.server_flags, SCRIPT_PROMPT]
        window = Window(self.person.lab, argv, without_evidence(self.agent.env), self.person.work)
        assert window.shows("ENDED", 240), window.screen
        return output.read_text()
