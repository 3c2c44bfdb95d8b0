"""Two different real harnesses in one repository. Their models know nothing about messaging."""

import pytest

from support.harnesses import ClaudeCode, Codex, Copilot, Gemini, OpenCode, Pi, Qwen
from support.lab import Window, until
from support.worktrees import git

WARNING = "has uncommitted work in"
EDITS = {ClaudeCode: ("--allowedTools", "Write,Edit"), Codex: ("--sandbox", "danger-full-access")}


class Agent:
    """A headless run that may edit files and run commands."""

    def __init__(self, person, kind, cwd=None):
        before = {one["agent"] for one in person.cli("agents")["agents"] if one["state"] != "kept"}
        self.harness = kind(person)
        self.harness.setup("--allow")
        self.cwd = cwd or person.work
        if cwd:
            self.harness.trust(cwd)
        self.process = self.harness.headless("Work.", *kind.unattended, *EDITS.get(kind, ()), cwd=self.cwd)
        self.turn = self.harness.model.next(60)
        (self.name,) = {one["agent"] for one in person.cli("agents")["agents"] if one["state"] != "kept"} - before

    def call(self, *call):
        """Makes a call, and returns what the model is sent next."""
        self.turn = self.turn.call(*call)
        return self.turn.new

    def run(self, line):
        return self.call(*self.harness.shell(line))

    def append(self, name, line):
        """Adds a line with the harness's tool for changing a file, after reading it."""
        path = self.cwd / name
        last = path.read_text().splitlines()[-1]
        new = f"{last}\n{line}"
        if isinstance(self.harness, Codex):
            patch = f"*** Begin Patch\n*** Update File: {name}\n@@\n {last}\n+{line}\n*** End Patch"
            return self.call("functions.exec", f"text(await tools.apply_patch({patch!r}))")
        if isinstance(self.harness, OpenCode):
            read = self.call(*self.harness.read(path))
            return read + self.call("edit", self.harness.read(path)[1] | {"oldString": last, "newString": new})
        if isinstance(self.harness, Copilot):
            return self.call("edit", {"path": str(path), "old_str": last, "new_str": new})
        if isinstance(self.harness, Pi):
            return self.call("edit", {"path": name, "edits": [{"oldText": last, "newText": new}]})
        edit = {"file_path": str(path), "old_string": last, "new_string": new}
        if isinstance(self.harness, Gemini):
            return self.call("replace", {**edit, "instruction": "Add a line."})
        read, change = ("read_file", "edit") if isinstance(self.harness, Qwen) else ("Read", "Edit")
        return self.call(read, {"file_path": str(path)}) + self.call(change, edit)


@pytest.fixture
def bob(lab):
    (lab.bob.work / "notes").write_text("first\n")
    git(lab.bob, "add", ".")
    git(lab.bob, "commit", "-m", "First")
    return lab.bob


def files(person):
    return sorted((one["agent"], one["path"]) for one in person.cli("agents", "files")["files"])


@pytest.mark.parametrize(
    ("owner", "warned"),
    [
        (ClaudeCode, Codex),
        (Codex, ClaudeCode),
        (OpenCode, Gemini),
        (Gemini, OpenCode),
        (Pi, Copilot),
        (Qwen, Pi),
        (Copilot, Qwen),
    ],
    ids=["codex", "claude-code", "gemini", "opencode", "copilot", "pi", "qwen"],
)
def test_each_agent_is_refused_once_and_no_edit_is_lost(bob, owner, warned):
    a, b = Agent(bob, owner), Agent(bob, warned)
    notes = bob.work / "notes"
    assert "Messaging: agent" not in a.append("notes", "a1") + a.run("git add -A")
    assert f"agent me/{a.name} {WARNING}" in b.append("notes", "b1") and "b1" not in notes.read_text()
    assert f"agent me/{b.name} was warned" in a.append("notes", "a2")
    assert WARNING not in b.append("notes", "b1")
    assert files(bob) == sorted([(a.name, "notes"), (b.name, "notes")])

    assert f"agent me/{b.name} {WARNING}" in a.run("git stash")
    assert "`git reset` can take" in b.run("git stash pop; git stash pop; git reset --hard HEAD")
    git(bob, "branch", "fix")
    assert "`git checkout` can take" in b.run("git checkout fix")
    assert notes.read_text().split() == ["first", "a1", "a2", "b1"]

    git(bob, "commit", "-am", "Both")
    assert files(bob) == []
    assert WARNING not in b.append("notes", "b2") + b.append("notes", "b3") + b.run("git stash")
    assert "b2" not in notes.read_text()


@pytest.mark.parametrize("kind", [ClaudeCode, Copilot, Qwen], ids=["claude-code", "copilot", "qwen"])
@pytest.mark.long
def test_the_warning_comes_before_the_permission_prompt(bob, kind):
    Agent(bob, Codex).append("notes", "a1")
    agent = kind(bob)
    agent.setup("--allow")
    agent.interactive().type("Work.")
    turn = agent.model.next().call(*agent.shell("git stash"))
    assert WARNING in turn.new and bob.cli("request", "list")["approvals"] == []
    turn.start(agent.shell("git stash"))
    assert until(lambda: bob.cli("request", "list")["approvals"]) and "a1" in (bob.work / "notes").read_text()


@pytest.mark.long
def test_a_restart_keeps_the_warnings_and_a_stopped_daemon_or_a_killed_agent_gives_none(lab, bob):
    a, b = Agent(bob, ClaudeCode), Agent(bob, Codex)
    a.call(*a.harness.write(bob.work / "two\nlines", "a"))
    a.append("notes", "a1")
    (bob.work / "link").symlink_to("notes")
    bob.cli("daemon", "stop", "--yes")
    assert WARNING not in b.run("git add -A")
    bob.cli("daemon", "start")
    assert until(lambda: len(files(bob)) == 2) and bob.cli("agents", "files", b.name)["files"] == []
    assert "two\\nlines" in b.run("git add -A") and WARNING in b.append("link", "b1")
    assert WARNING not in b.append("notes", "b1") + b.run(f"git -C {bob.home} stash")
    ui = Window(lab, ["messaging", "ui"], bob.env, bob.work)
    assert ui.shows(f"overlaps {a.name}: notes"), ui.screen
    a.harness.kill(a.process, a.name)
    assert WARNING not in b.run("git stash") and until(lambda: "overlaps" not in ui.screen)


@pytest.mark.long
def test_an_agent_in_another_worktree_is_told_once_and_never_refused(bob):
    git(bob, "worktree", "add", "-b", "fix/login", "../fix")
    a, b = Agent(bob, Codex, bob.home / "fix"), Agent(bob, ClaudeCode)
    a.append("notes", "a1")
    told = b.append("notes", "b1")
    assert f"agent me/{a.name} is also changing" in told and "fix/login" in told
    assert "b1" in (bob.work / "notes").read_text()
    assert "Messaging: agent" not in b.append("notes", "b2") + b.run("git stash")
