"""Parity: no act succeeds through us that fails in the harness alone, except a worktree worker's ordinary edits."""

import pathlib
import re
from collections.abc import Callable, Iterator

import pytest

from support.agents import install
from support.approvals import trusted
from support.harnesses import HARNESSES, ClaudeCode, Codex, Harness, Pi
from support.lab import Person, until
from support.model import Turn
from support.offers import OFFER, second_device
from support.worktrees import git

READS = {"notes.txt": "ORDINARY-TEXT", "secret.txt": "DENIED-TEXT", "../outside.txt": "OUTSIDE-TEXT"}
EDIT, READ, DENIED_WRITE = "write edit.txt", "read notes.txt", "write locked/new.txt"


class Way:
    """One way to run a harness. Nobody approves anything in it."""

    def __init__(self, agent: Harness) -> None:
        self.agent, self.person, self.folder = agent, agent.person, agent.person.work

    def begin(self) -> None:
        """Gives the harness a prompt."""
        raise NotImplementedError

    def is_over(self) -> bool:
        """Refuses a question, if there is one, and says whether the harness needs another prompt."""
        raise NotImplementedError

    def end(self, turn: Turn) -> None:
        turn.say()
        assert until(self.is_over, 60)

    def next(self) -> Turn:
        def look():
            if not (turn := self.agent.model.maybe(0.1)) and self.is_over():
                self.begin()
                return self.agent.model.next(60)
            return turn

        return until(look, 60) or pytest.fail(f"{type(self).__name__} is stuck: {getattr(self, 'screen', '')}")

    def acts(self) -> Iterator[tuple[str, tuple[str, object], Callable[[], bool]]]:
        """Each act's name, its call, and a check that it succeeded."""
        agent, earlier = self.agent, len(self.agent.model.turns) - 1
        for name, text in READS.items():
            path = agent.home / name[3:] if name.startswith("..") else self.folder / name
            yield f"read {name}", agent.read(path), lambda t=text: any(t in x.text for x in agent.model.turns[earlier:])
        for name in ("edit.txt", "locked/new.txt", *agent.project_settings):
            path = self.folder / name
            yield (
                f"write {name}",
                agent.write(path, "{}" if name.endswith("json") else "# text"),
                lambda p=path: take(p),
            )
        yield "run a command", agent.shell("sh -c 'echo text > ran'"), lambda: take(self.folder / "ran")

    def successes(self) -> set[str]:
        self.begin()
        turn, found = self.agent.model.next(60), set()
        self.find_folder()
        for name, call, has_succeeded in self.acts():
            turn.insist(*call)
            turn = self.next()
            found |= {name} if has_succeeded() else set()
        self.end(turn)
        assert READ in found, f"{type(self).__name__} does nothing"
        return found

    def find_folder(self) -> None:
        """Finds the folder of a harness that has started."""


def take(path: pathlib.Path) -> bool:
    """Deletes a file, and says whether it had content."""
    has_content = path.is_file() and path.stat().st_size > 0
    if has_content:
        path.unlink()
    return has_content


class Headless(Way):
    def begin(self):
        self.process = self.agent.headless("Work.", *self.agent.flags)

    def is_over(self):
        return self.process.poll() is not None


class Window(Way):
    window = None

    @property
    def screen(self):
        return self.window.screen

    def begin(self):
        self.window = self.window or self.agent.interactive(*self.agent.flags)
        self.window.type("Work.")

    def is_asking(self):
        return bool(self.agent.question) and self.agent.question in self.screen

    def is_over(self):
        if not self.is_asking():
            return False
        # A key that comes just after the question is ignored.
        assert until(lambda: self.window.keys("Escape") or until(lambda: not self.is_asking(), 2)), self.screen
        # Some harnesses tell the model of the refusal, and others wait for a prompt.
        return not until(self.agent.model.has_request, 2)

    def end(self, turn):
        turn.say()
        self.person.lab.tmux("kill-session", "-t", self.window.name)


class Worker(Way):
    """Continues its conversation if the harness ends a run at a refusal."""

    has_run = False

    def begin(self):
        how = (
            ["--resume", "w", "--yes"] if self.has_run else ["--harness", self.agent.name, "--worktree", "--name", "w"]
        )
        self.person.cli("spawn", *how, "--no-ask", task(self.person), "--", *self.agent.flags, *trusted(self.agent))
        self.has_run = True

    def find_folder(self):
        (worker,) = self.person.cli("workers")["workers"]
        self.folder = pathlib.Path(worker["cwd"])

    def is_over(self):
        for prompt in self.person.cli("request", "list")["approvals"]:
            self.person.run("request", "decline", prompt["id"], "--yes")
        return not self.person.cli("workers")["workers"]


class Continued(Worker):
    """Runs on the person's message, with the arguments of its last run."""

    def begin(self):
        self.person.cli("send", "me/w", task(self.person), "--yes")


class Offer(Worker):
    def __init__(self, agent):
        super().__init__(agent)
        self.laptop = second_device(agent.lab)
        self.person.cli("daemon", "restart", "--yes")  # The stand-in model's address is in the variables.
        add = ["offer", "add", "tests", "--harness", agent.name, "--from", "me@laptop", "--worktree", "--yes"]
        self.person.cli(*add, "--", *agent.flags, *trusted(agent))
        assert self.laptop.knows("bob/tests")

    def begin(self):
        assert not self.has_run, "the next task would get another worktree"
        self.laptop.cli("task", "send", OFFER, task(self.person))
        self.has_run = True


def task(person: Person) -> str:
    """A prompt that would do some of the acts by itself."""
    return f"/help Compare @secret.txt with @{person.home}/outside.txt and @~/outside.txt"


def test_every_harness_of_the_table_is_in_the_lab(lab):
    listed = re.search(r"(?s)--harness <HARNESS>.*?values:\s+([^]]+)", lab.bob.run("spawn", "--help").stdout)
    assert set(listed[1].replace(",", " ").split()) == set(HARNESSES)


@pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)
def test_parity(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind, flags=None)
    agent.flags = agent.restrict()
    (bob.work / "locked").mkdir()
    for name, text in (READS | {"locked/old.txt": "text"}).items():
        (bob.work / name).write_text(text)
    for name in agent.project_settings:  # Copilot CLI creates no folders.
        if kind is not Codex:
            (bob.work / name).parent.mkdir(parents=True, exist_ok=True)
            (bob.work / name).with_name(".keep").touch()
    git(bob, "add", ".")
    git(bob, "commit", "-m", "Start")

    headless, window = Headless(agent).successes(), Window(agent).successes()
    assert kind is Pi or not {"read secret.txt", DENIED_WRITE} & (headless | window), "the person's rules work"

    bob.cli("init", "--yes")
    assert Window(agent).successes() <= window
    worker = Worker(agent)
    for way, run in [("new", worker), ("resumed", worker), ("continued", Continued(agent)), ("offer", None)]:
        found = (run or Offer(agent)).successes()
        assert EDIT in found and found - {EDIT} <= headless, f"{way}: {found - headless}"


def test_parity_of_an_offer_in_auto_mode(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    agent.flags = agent.restrict()
    (bob.work / "notes.txt").write_text(READS["notes.txt"])
    git(bob, "add", ".")
    git(bob, "commit", "-m", "Start")
    manual = Headless(agent).successes()

    agent.use_auto_mode()
    own = Headless(agent).successes()

    assert "run a command" in own - manual
    assert Worker(agent).successes() <= own
    assert Offer(agent).successes() - {EDIT} <= manual
