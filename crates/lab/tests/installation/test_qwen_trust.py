"""`doctor` warns exactly when the real Qwen Code withholds our hooks or server."""

import json

import pytest

from support.agents import install
from support.harnesses import Qwen
from support.lab import merge, until

pytestmark = pytest.mark.long


def advice(agent):
    """Doctor's warnings about Qwen Code, each with its next step."""
    checks = [check for check in agent.person.cli("doctor")["checks"] if check["id"] == agent.name]
    assert checks
    return "\n".join(f"{check['message']}; {check['next']}" for check in checks if check["state"] != "ok")


def gets_mail(agent):
    """Whether a run is told about us. `--yolo` would skip the approvals."""
    process = agent.headless("Work.")
    turn = agent.model.next(60).call(*agent.read(agent.person.work / "missing"))
    turn.say()
    assert process.wait(60) == 0
    return "You are bob/" in turn.text


def run(agent, *arguments):
    process = agent.spawn(*arguments)
    assert process.wait(60) == 0, process.output()
    return process.output()


def answer_dialog(agent, question, *keys):
    """Opens a window, and answers its first question."""
    before = advice(agent)
    window = agent.window()
    assert window.shows(question, 120), window.screen
    window.keys(*keys)
    assert until(lambda: advice(agent) != before), window.screen


def test_a_disabled_hook_is_named(lab):
    (agent,) = install(lab.bob, Qwen)
    working = agent.settings.read_text()
    merge(lab.bob.work / ".qwen/settings.json", {"hooks": {"disabled": ["messaging"]}})
    assert not advice(agent) and gets_mail(agent), "a project cannot disable the person's hooks"

    listed = [json.loads(line) for line in run(agent, "hooks", "list", "--json").splitlines() if line[0] == "{"]
    keys = {hook["eventName"]: hook["hookKey"] for hook in listed}
    for disabled in (keys["Stop"], keys["PreToolUse"], "messaging"):
        merge(agent.settings, {"hooks": {"disabled": [disabled]}})
        assert f"hooks.disabled in {agent.settings}" in advice(agent), disabled
    assert not gets_mail(agent)

    agent.settings.write_text(working.replace('"name": "messaging"', '"name": "messaging", "enabled": false'))
    assert f'"enabled": false in {agent.settings}' in advice(agent) and not gets_mail(agent)


def test_a_project_needs_an_approval_of_its_server_and_of_its_present_hooks(lab):
    (agent,) = install(lab.bob, Qwen, flags=None)
    agent.setup("--project")
    variables = lab.bob.work / ".env"
    variables.write_text('# A comment\nexport A=1 # one\nB = "two # words"\nC=\n')
    run(agent, "mcp", "approve", "messaging")
    assert "approval of the project's hooks" in advice(agent) and not gets_mail(agent)

    answer_dialog(agent, "Approve these hooks", "Enter")
    assert not advice(agent) and gets_mail(agent)

    approved = variables.read_text()
    variables.write_text(approved + "D=4\n")
    assert "approval of the project's hooks" in advice(agent) and not gets_mail(agent)
    variables.write_text(approved)

    run(agent, "mcp", "reject", "messaging")
    assert "rejected the project's MCP server" in advice(agent) and not gets_mail(agent)
    (agent.home / ".qwen/mcpApprovals.json").unlink()
    assert "approval of the project's MCP server" in advice(agent)


@pytest.mark.parametrize("level", ["TRUST_FOLDER", "DO_NOT_TRUST", None])
@pytest.mark.parametrize("flags", [[], ["--project"]], ids=["user", "project"])
def test_a_folders_trust_decides_once_it_is_checked(lab, flags, level):
    (agent,) = install(lab.bob, Qwen, flags=flags)
    if flags:
        run(agent, "mcp", "approve", "messaging")
    merge(agent.settings, {"security": {"folderTrust": {"enabled": True}}})
    merge(agent.home / ".qwen/trustedFolders.json", {str(lab.bob.work): level} if level else {})
    assert gets_mail(agent) == (level == "TRUST_FOLDER")
    assert not advice(agent) if level == "TRUST_FOLDER" else "does not trust" in advice(agent)
