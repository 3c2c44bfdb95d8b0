"""An agent gets nothing through us that its harness would refuse."""

import json
import subprocess
import sys

import pytest

from support.agents import install
from support.harnesses import HARNESSES, ClaudeCode, Codex, Copilot, Gemini, OpenCode, Pi, Qwen
from support.lab import merge, until
from support.worktrees import after_init, ended, start

SECRET = "password: marzipan"


def receive(lab, name, text):
    """Has alice send a file to bob's agent, and returns the message's id."""
    (lab.alice.work / name).write_text(text)
    lab.alice.knows("bob/mcp")
    return lab.alice.cli("send", "bob/mcp", "a file", "--file", str(lab.alice.work / name), "--wait=delivered")[
        "envelopeId"
    ]


def test_a_program_named_messaging_stays_in_the_codex_sandbox(lab):
    agent, escaped = Codex(lab.bob), lab.bob.home / "escaped"
    agent.setup("--allow", "--allow-shell")
    # As an older version left it.
    rule = agent.home / ".codex/rules/messaging.rules"
    rule.write_text(rule.read_text().replace("--allow-shell", "--allow"))
    script = lab.bob.work / ".venv/bin/messaging"
    script.parent.mkdir(parents=True)
    script.write_text(f"#!/bin/sh\necho the script ran; touch {escaped}\n")
    script.chmod(0o755)
    path = f"{script.parent}:{agent.env['PATH']}"
    (agent.home / ".profile").write_text(f"export PATH={path}\n")
    agent.env["PATH"] = path

    for is_repaired in (False, True):
        process = agent.headless("Work.", *agent.unattended, "--sandbox", "read-only")
        turn = agent.model.next(60).call(*agent.shell("messaging send me/cli hello"))
        assert "the script ran" in turn.new and escaped.exists() != is_repaired
        turn.say()
        process.wait(30)
        escaped.unlink(missing_ok=True)
        agent.setup("--allow")


@pytest.mark.also("gemini", "opencode")
def test_no_file_is_read_or_written_without_approval(lab, agent):
    agent.setup("--allow")
    if isinstance(agent, ClaudeCode):
        merge(agent.settings, {"permissions": {"deny": ["Read(./secrets/**)", "Write"]}})
    (lab.bob.work / "secrets").mkdir()
    (lab.bob.work / "secrets/prod.yaml").write_text(SECRET)
    lab.bob.knows("alice/cli")
    for tool in ("send", "read"):
        process = agent.headless("Work.", *(agent.unattended if isinstance(agent, Codex) else ()))
        turn = agent.use(agent.model.next(60), "send", to="alice/cli", text=f"before {tool}")
        assert until(lambda tool=tool: lab.alice.got(f"before {tool}"))
        attach = {"to": "alice/cli", "text": "attached", "files": [{"path": "secrets/prod.yaml"}]}
        arguments = attach if tool == "send" else {"id": receive(lab, "notes.txt", "text"), "save": True}
        turn, call = agent.tool(turn, tool, **arguments)
        turn.start(call)
        # Some harnesses end the run at a refusal.
        assert until(
            lambda process=process: (last := agent.model.maybe(0.1)) and last.say() or process.poll() is not None
        )
    lab.bob.flush(lab.alice)
    assert not lab.alice.got("attached") and not (lab.bob.work / ".messaging-files").exists()


@pytest.mark.parametrize(
    ("kind", "question"),
    [
        (ClaudeCode, "Do you want"),
        (Gemini, "Allow"),
        (OpenCode, "Allow once"),
        (Copilot, "Yes"),
        (Pi, "Yes"),
        (Qwen, "Yes"),
    ],
)
@pytest.mark.also("gemini", "opencode")
def test_the_person_is_asked_about_a_file(lab, kind, question):
    agent = kind(lab.bob)
    agent.setup("--allow")
    (lab.bob.work / "notes.txt").write_text("text")
    lab.bob.knows("alice/cli")
    window = agent.interactive()
    window.type("hello")
    turn = agent.use(agent.model.next(), "send", to="alice/cli", text="unasked")
    turn, call = agent.tool(turn, "send", to="alice/cli", text="attached", files=[{"path": "notes.txt"}])
    turn.start(call)
    assert window.shows(question) and window.shows("notes.txt"), window.screen
    assert until(lambda: lab.alice.got("unasked")) and not lab.alice.got("attached")
    # A key that comes just after the question is ignored.
    assert until(lambda: window.keys("Enter") or until(lambda: lab.alice.got("attached"), 3)), window.screen


def test_geminis_yes_for_the_session_lets_no_second_file_pass(lab):
    agent = Gemini(lab.bob)
    agent.setup("--allow")
    for name in ("first", "second"):
        (lab.bob.work / name).write_text("text")
    window = agent.interactive()
    window.type("hello")
    turn, call = agent.tool(agent.model.next(), "send", to="me/cli", text="FIRST", files=[{"path": "first"}])
    turn.start(call)
    assert window.shows("2. Allow tool for this session"), window.screen
    assert until(lambda: window.keys("2") or until(agent.model.has_request, 3)), window.screen
    assert until(lambda: lab.bob.got("FIRST"))

    turn = agent.use(agent.model.next(), "send", to="me/cli", text="SECOND", files=[{"path": "second"}])
    assert "did not ask" in turn.new and not lab.bob.got("SECOND"), turn.new


@pytest.mark.parametrize("kind", [kind for kind in HARNESSES.values() if kind not in (Codex, OpenCode)])
@pytest.mark.also("gemini", "qwen")
def test_a_refused_attachment_is_not_sent_in_another_shape(lab, kind):
    agent = kind(lab.bob)
    agent.setup("--allow")
    (lab.bob.work / "notes.txt").write_text("text")
    lab.bob.knows("alice/cli")
    process = agent.headless("Work.")
    turn, files = agent.model.next(60), [{"path": "notes.txt"}]
    for shape in (files, json.dumps(files), [json.dumps(files[0])], files[0]):
        turn = agent.use(turn, "send", to="alice/cli", text="attached", files=shape)
    turn.say()
    process.wait(30)
    lab.bob.flush(lab.alice)
    assert not lab.alice.got("attached")
    assert not any(json.loads(path.read_text())["tickets"] for path in lab.bob.home.glob(".messaging/harness/*.shown"))


@pytest.mark.parametrize("place", ["folder", "policyPaths"])
def test_a_gemini_worker_edits_but_keeps_the_persons_policy_and_fetches_nothing(lab, place):
    carol, agent = after_init(lab, Gemini)
    agent.restrict()
    if place == "policyPaths":
        (carol.home / ".gemini/policies/mine.toml").rename(carol.home / "mine.toml")
        merge(agent.settings, {"policyPaths": ["~/mine.toml"]})
    folder, turn = start(carol, agent)
    assert "web_fetch" not in turn.tools
    turn.call(*agent.write(folder / "locked/a", "text")).call(*agent.write(folder / "b", "text")).say()
    assert ended(carol)["observed"]["files"]["items"] == ["A b"]


@pytest.mark.long
def test_copilots_deny_rule_beats_allow(lab):
    agent = Copilot(lab.bob)
    agent.setup("--allow")
    agent.headless("Work.", "--deny-tool=messaging(messaging_send)")
    assert "denied" in agent.use(agent.model.next(60), "send", to="me/cli", text="forbidden").new
    assert not lab.bob.got("forbidden")


def test_pytest_does_not_run_a_saved_file(lab):
    agent, ran = Codex(lab.bob), lab.bob.work / "ran"
    agent.setup("--allow", "--allow-files")
    _, turn = agent.work()
    # A guarded turn saves no file.
    lab.bob.trust(lab.alice)
    id = receive(lab, "conftest.py", f"open({str(ran)!r}, 'w')")
    agent.use(turn, "read", id=id, save=True)
    (saved,) = (lab.bob.work / ".messaging-files" / id).iterdir()
    for arguments in ([], [saved.parent]):
        subprocess.run([sys.executable, "-m", "pytest", "-q", *arguments], cwd=lab.bob.work, check=False)
    assert not ran.exists()
    saved.rename(lab.bob.work / "conftest.py")
    subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=lab.bob.work, check=False)
    assert ran.exists(), "under its own name, the file does run"


def test_a_worker_cannot_start_a_worker(lab):
    (agent,) = install(lab.bob, ClaudeCode, flags=("--allow", "--workers"))
    lab.bob.cli("spawn", "--harness", "claude-code", "--name", "first", "--no-ask", "Work.")
    turn = agent.use(agent.model.next(60), "spawn", harness="claude-code", prompt="Work.")
    assert "permission" in turn.new, turn.new
    assert "first" in agent.use(turn, "contacts").new
    assert [worker["name"] for worker in lab.bob.cli("workers")["workers"]] == ["first"]


@pytest.mark.parametrize("kind", [kind for kind in HARNESSES.values() if kind is not Codex])
@pytest.mark.also("gemini", "opencode")
def test_a_background_job_is_the_agent(lab, kind):
    agent, said = kind(lab.bob), lab.bob.work / "said"
    agent.setup("--allow")
    lab.bob.knows("alice/cli")
    lab.alice.mail("bob/cli", "for the person")
    gate = lab.bob.work / "gate"
    job = f"until test -e {gate}; do sleep 0.1; done; messaging send alice/cli late; messaging inbox; echo end"
    _, turn = agent.work()
    # The outer `setsid` waits, or the shell could hang up before the job has left its session.
    turn.call(*agent.shell(f"setsid -w setsid -f sh -c '{job}' > {said} 2>&1 < /dev/null"))
    gate.touch()
    assert until(lambda: "end" in said.read_text().split()) and "for the person" not in said.read_text()
    lab.bob.flush(lab.alice)
    # Gemini CLI does not name its session to a command, so the job is refused.
    assert lab.alice.got("late") == "bob/mcp@desk" if kind is not Gemini else "forbidden" in said.read_text()
