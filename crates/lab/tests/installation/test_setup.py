"""What `messaging setup` writes works in the real harnesses, and `messaging doctor` agrees with them."""

import pytest

from support.harnesses import ClaudeCode, Codex, Copilot, Gemini, OpenCode, Qwen
from support.lab import CHECKOUT, merge, until


def warnings(agent):
    """The codes of doctor's warnings about a harness. The lab keeps the harnesses off PATH."""
    checks = [check for check in agent.person.cli("doctor")["checks"] if check["id"] == agent.name]
    assert checks
    return {check["code"] for check in checks if check["state"] != "ok"} - {"harness_missing"}


def test_allow_lets_a_headless_agent_send(lab, agent):
    if isinstance(agent, OpenCode):
        merge(agent.settings, {"permission": {"*": "ask"}})
    agent.setup("--allow", "--name-from-folder")
    agent.headless("Work.")
    lab.bob.knows("alice/cli")
    agent.use(agent.model.next(60), "send", to="alice/cli", text="unattended")
    assert until(lambda: lab.alice.got("unattended")) == "bob/work@desk"


def test_the_codex_rule_lets_only_messaging_send_out_of_the_sandbox(lab):
    agent, work = Codex(lab.bob), lab.bob.work
    agent.env["MESSAGING_SESSION_NAME"] = "from-env"
    agent.setup("--allow", "--allow-shell")
    for path in (work / "notes.txt", work / ".env", lab.bob.home / "outside.txt"):
        path.write_text("text")
    (work / "messaging").write_text("#!/bin/sh\nmessaging daemon status\n")
    (work / "messaging").chmod(0o755)
    lab.bob.knows("alice/cli")
    _, turn = agent.work()

    for command in ("messaging daemon status", "./messaging send", f"{work}/messaging send"):
        turn = turn.call(*agent.shell(command))
        assert "permission denied on the daemon's socket" in turn.new, command
    for options in ("--file .env", "--file ../outside.txt", "--as other"):
        turn = turn.call(*agent.shell(f"messaging send alice/cli refused {options}"))
        assert "forbidden" in turn.new and "daemon's socket" not in turn.new, options
    turn.call(*agent.shell("messaging send alice/cli allowed --file notes.txt"))
    assert until(lambda: lab.alice.got("allowed")) == "bob/from-env@desk"
    assert not lab.alice.got("refused")


def test_doctor_knows_whether_codex_trusts_the_hooks(lab):
    agent = Codex(lab.bob)
    agent.setup()
    assert warnings(agent) == {"hooks_untrusted"}
    window = agent.window()
    assert window.shows("Hooks need review")
    assert until(lambda: agent.is_ready(window) and not warnings(agent))
    agent.setup("--wake")
    assert "hooks_untrusted" in warnings(agent), "a changed hook needs trust again"


@pytest.mark.parametrize(
    ("kind", "setting", "codes"),
    [
        *((kind, '"list": [1,]', {"settings_invalid"}) for kind in (ClaudeCode, Gemini, Qwen)),
        *((kind, '"mcp": {"excluded": ["messaging"]}', {"server_off"}) for kind in (Gemini, Qwen)),
        *((kind, '"mcp": {"allowed": ["other"]}', {"server_off"}) for kind in (Gemini, Qwen)),
        (Copilot, '"disabledMcpServers": ["messaging"]', {"server_off"}),
        (Qwen, '"disableAllHooks": true', {"hooks_off"}),
        (Qwen, '"mcp": {"allowed": ["mess*"]} /* a comment */', set()),
        (ClaudeCode, '"list": [] /* a comment */', {"settings_invalid"}),
    ],
)
@pytest.mark.long
def test_doctor_warns_exactly_when_a_setting_cuts_the_agent_off(lab, kind, setting, codes):
    agent = kind(lab.bob)
    agent.setup()
    merge(agent.settings, {"placeholder": 0})
    agent.settings.write_text(agent.settings.read_text().replace('"placeholder": 0', setting))
    assert warnings(agent) == codes
    process = agent.headless("Work.", *agent.unattended)
    assert until(lambda: agent.model.turns or process.poll() is not None, 60)
    told = agent.model.next().call(*agent.shell("true")).text if agent.model.turns else ""
    assert ("You are bob/mcp." in told) == (not codes)


@pytest.mark.long
def test_gemini_may_start_only_the_waiter_and_doctor_sees_it(lab):
    agent = Gemini(lab.bob)
    agent.setup("--wake")
    window = agent.interactive()
    assert until(lambda: warnings(agent) == {"wake_not_live"})
    window.type("hello")
    turn = agent.model.next()
    waiter = turn.new.split("run `")[-1].split("`")[0]
    turn.call("run_shell_command", {"command": waiter, "is_background": True}).say()
    assert until(lambda: lab.bob.agent()["state"] == "idle" and not warnings(agent))
    window.type("again")
    agent.model.next().start(agent.shell(f"{waiter} --items 1"))
    assert window.shows("Allow execution")


@pytest.mark.long
def test_the_claude_code_plugin_installs_and_brings_tools_and_hooks(lab):
    agent = ClaudeCode(lab.bob)
    for command in (("marketplace", "add", CHECKOUT), ("install", "messaging@messaging")):
        process = agent.spawn("plugin", *command)
        assert process.wait(60) == 0, process.output()
    assert not warnings(agent)
    _, turn = agent.work()
    lab.bob.mail("me/mcp", "through-the-plugin")
    turn = turn.call(*agent.shell("true"))
    assert "through-the-plugin" in turn.new and "mcp__plugin_messaging_messaging__messaging_send" in turn.text
