"""A call that only reads runs few of our hooks."""

import re

from support.approvals import kinds
from support.harnesses import ClaudeCode, Copilot, Gemini, Qwen
from support.lab import BIN


def record_hooks(agent):
    """Sets a harness up with hooks that log their events, and returns a function that takes those."""
    agent.setup("--allow")
    program, log = agent.home / "messaging-harness", agent.home / "events"
    program.write_text(
        f'#!/bin/bash\nevent=$(cat)\necho "$event" >> {log}\nexec {BIN}/messaging-harness "$@" <<<"$event"\n'
    )
    program.chmod(0o755)
    for path in agent.home.rglob("*.json"):
        if ".messaging" not in path.parts:
            path.write_text(path.read_text().replace(f"{BIN}/messaging-harness", str(program)))

    def take_events():
        events = re.findall(r'"hook_event_name": ?"(\w+)"', log.read_text())
        log.write_text("")
        return events

    return take_events


@kinds(ClaudeCode, Copilot, Gemini, Qwen)
def test_a_read_runs_no_hook_before_it_and_still_brings_mail(lab, kind):
    agent = kind(lab.bob)
    take_events = record_hooks(agent)
    (lab.bob.work / "notes.txt").write_text("text")
    _, turn = agent.work()
    lab.bob.mail("me/mcp", "OWN-WORDS")
    take_events()

    turn = turn.call(*agent.read(lab.bob.work / "notes.txt"))
    events = take_events()
    assert "OWN-WORDS" in turn.new and not {"PreToolUse", "BeforeTool"} & set(events), events
    assert kind is not ClaudeCode or events == ["PostToolBatch"]

    turn = turn.call(*agent.shell("true"))
    events = take_events()
    assert {"PreToolUse", "BeforeTool"} & set(events)
    assert kind is not ClaudeCode or events == ["PreToolUse", "PostToolBatch"]

    turn.call(*agent.write(lab.bob.work / "new.txt", "text"))
    assert {"PreToolUse", "BeforeTool"} & set(take_events())
