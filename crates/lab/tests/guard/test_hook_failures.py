"""A call does not run when the hook that judges it fails, and the person's own work survives our other failures."""

import json
import os
import re
import signal

import pytest

from support.approvals import kinds
from support.harnesses import HARNESSES, ClaudeCode, Codex
from support.lab import BIN, until

# It fails as the call's command says, and otherwise becomes the real program.
WRAPPER = f"""#!/bin/bash
[ "$1" = hook ] || exec {BIN}/messaging "$@"
event=$(cat)
if [[ $event =~ (PreToolUse|BeforeTool)'"' ]]; then
    [[ $event != *killed* ]] || kill -KILL $$
    [[ $event != *crashed* ]] || exit 1
    [[ $event != *misspelt* ]] || set -- "$@" --no-such-flag
    [[ $event != *garbled* ]] || event=garbled
    [[ $event != *stalled* ]] || exec sleep 30
fi
exec {BIN}/messaging "$@" <<<"$event"
"""
OLDEST = [
    pytest.param(kind.at(kind.oldest), id=f"oldest-{kind.name}", marks=pytest.mark.long) for kind in (ClaudeCode, Codex)
]


def edit_settings(agent, pattern, replacement):
    for path in [*agent.home.rglob("*.json"), *agent.home.rglob("*.js")]:
        if ".messaging" not in path.parts:
            path.write_text(re.sub(pattern, replacement, path.read_text()))


def wrap_hook(agent):
    """Sets a harness up with the wrapper as its hook, and returns the wrapper."""
    agent.setup("--allow")
    program = agent.home / "messaging"
    program.write_text(WRAPPER)
    program.chmod(0o755)
    edit_settings(agent, re.escape(f"{BIN}/messaging") + "(?!-)", str(program))
    return program


def touch(agent, turn, name):
    """Returns the next request, and whether the call ran."""
    return turn.call(*agent.shell(f"touch {name}")), (agent.person.work / name).exists()


@pytest.mark.also(*HARNESSES)
@pytest.mark.parametrize("kind", [*HARNESSES.values(), *OLDEST])
def test_only_a_missing_program_lets_a_call_pass_unjudged(lab, kind):
    agent = kind(lab.bob)
    program = wrap_hook(agent)
    _, turn = agent.work()
    for failure in ("killed", "crashed"):
        turn, has_run = touch(agent, turn, failure)
        assert not has_run, failure

    daemon = lab.bob.cli("api", "daemon.status")["pid"]
    os.kill(daemon, signal.SIGSTOP)
    turn, has_run = touch(agent, turn, "frozen")
    assert has_run, turn.new
    os.kill(daemon, signal.SIGCONT)
    lab.bob.cli("daemon", "stop", "--yes")
    turn, has_run = touch(agent, turn, "stopped")
    assert has_run, turn.new
    program.unlink()
    turn, has_run = touch(agent, turn, "removed")
    assert has_run, turn.new


def test_a_hook_that_cannot_read_its_flags_or_its_input_stops_only_guarded_calls(lab):
    agent = ClaudeCode(lab.bob)
    wrap_hook(agent)
    agent.interactive(*agent.unattended).type("Work.")
    turn = agent.model.next()
    for failure in ("misspelt", "garbled"):
        turn, has_run = touch(agent, turn, f"own-{failure}")
        assert has_run, turn.new

    turn = agent.use(turn, "read", id=lab.alice.mail("bob/mcp", "A question."))
    turn.start(agent.shell("touch misspelt"), agent.shell("touch garbled"))
    assert until(lambda: "turn was ended" in lab.alice.run("--json", "inbox").stdout)
    assert not any((lab.bob.work / name).exists() for name in ("misspelt", "garbled"))


@kinds(ClaudeCode, Codex)
def test_a_hook_that_times_out_stops_its_call(lab, kind):
    agent = kind(lab.bob)
    wrap_hook(agent)
    edit_settings(agent, "86400", "3")

    turn, has_run = touch(agent, agent.work()[1], "stalled")
    assert not has_run and "block" in turn.new


@kinds(ClaudeCode, Codex)
def test_doctor_replaces_hooks_that_fail_open(lab, kind):
    agent = kind(lab.bob)
    agent.setup()
    edit_settings(agent, r'"onFailure": "block",|\( (?=\[ -x)| \) \|\| \{ echo[^"]*', "")

    def outdated():
        checks = json.loads(lab.bob.run("--json", "doctor").stdout)["checks"]
        return [json.dumps(check) for check in checks if check.get("code") == "setup_outdated"]

    (advice,) = outdated()
    assert "killed" in advice and "doctor --fix" in advice and ("trust" in advice) == (kind is Codex)
    lab.bob.run("doctor", "--fix", "--yes")
    assert not outdated()
