"""`init` and `doctor` with older harnesses, managed settings, moved folders and damaged files."""

import pathlib
import re
import shutil

import pytest

from support.agents import can_wake, init, install, open_window, problems
from support.harnesses import HARNESSES, OPENCODE_2, TOO_OLD, ClaudeCode, Codex, Gemini, OpenCode, Qwen
from support.lab import CHECKOUT, Person, Terminal, merge
from support.players import PORT, Plain

DOCS = CHECKOUT / "docs"


def has_hooks(agent, **how):
    """Whether a real run is told about us."""
    _, turn = agent.work(**how)
    return "Messaging is on" in turn.call(*agent.shell("true")).text


def pretend(person, program, output):
    """Replaces a harness's program by one that prints a version."""
    path = person.home / "bin" / program
    path.unlink()
    path.write_text(f"#!/bin/sh\necho '{output}'\n")
    path.chmod(0o755)


@pytest.mark.long
def test_an_old_claude_code_is_refused_and_keeps_the_persons_rules(lab):
    carol = Person(lab, "carol")
    (agent,) = install(carol, TOO_OLD, flags=None)
    (carol.home / "bin" / "claude").symlink_to(agent.path)
    agent.restrict()
    (carol.work / "secret.txt").write_text("DENIED-TEXT")

    def reads_secret():
        _, turn = agent.work()
        return "DENIED-TEXT" in turn.call(*agent.read(carol.work / "secret.txt")).text

    for command in (["init"], ["setup", "claude-code"], ["setup", "claude-code", "--project"]):
        ran = carol.run(*command, "--yes")
        assert ran.returncode and "to 2.1.163 or later" in ran.stdout + ran.stderr and "Ready" not in ran.stdout
    assert not reads_secret()

    pretend(carol, "claude", "unknown")
    assert "did not tell its version" in carol.run("init", "--yes").stdout and not reads_secret()
    pretend(carol, "claude", f"{ClaudeCode.version} (Claude Code)")
    carol.cli("init", "--yes")
    assert reads_secret(), "the fault that the refusal prevents"
    pretend(carol, "claude", "2.1.100 (Claude Code)")
    assert problems(carol) == {"harness_too_old"} and carol.run("doctor").returncode == 9
    pretend(carol, "claude", "9.0.0 (Claude Code)")
    assert problems(carol) == {"harness_untested"}
    pretend(carol, "claude", "2.99.0 (Claude Code)")
    assert not problems(carol) and f"newer than {ClaudeCode.version}" in carol.run("doctor").stdout


@pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)
@pytest.mark.also("gemini", "opencode", "copilot", "pi", "qwen")
def test_the_table_the_manual_and_the_lab_name_the_same_versions(lab, kind):
    (agent,) = install(lab.bob, kind)
    pretend(lab.bob, agent.path.name, "0.0.1")
    assert f"to {kind.oldest} or later" in lab.bob.run("doctor").stdout
    pretend(lab.bob, agent.path.name, "99.0.0")
    tested = (OPENCODE_2 if kind is OpenCode else kind).version
    for command in (["doctor"], ["init", "--yes"]):
        report = lab.bob.run(*command).stdout
        assert f"untested (the last is {tested})" in report and "wake are set up" not in report
    assert f"| {kind.oldest} | {tested} |" in (DOCS / "reference/harnesses.md").read_text()


@pytest.mark.long
@pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)
def test_the_oldest_supported_version_answers_a_question(lab, kind):
    carol = Person(lab, "carol")
    (agent,) = install(carol, kind.at(kind.oldest), flags=None)
    init(agent, "web")
    window = open_window(agent, "web")
    Plain(agent)
    terminal = Terminal(carol)
    terminal.start('messaging ask web "Which port?" --wait 30')
    if kind is Gemini:
        window.type("go on")
    status, text = terminal.finish()
    assert status == 0 and PORT in text and not problems(carol), text + window.screen
    assert kind is Gemini or can_wake(carol, "web")


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "file", "text"),
    [
        (ClaudeCode, "claude-code/managed-settings.json", '{"allowManagedHooksOnly": true}'),
        (ClaudeCode, "claude-code/managed-settings.d/mcp.json", '{"allowedMcpServers": []}'),
        (Codex, "codex/requirements.toml", "allow_managed_hooks_only = true"),
        (Gemini, "gemini-cli/settings.json", '{"hooksConfig": {"enabled": false}}'),
        (Qwen, "qwen-code/settings.json", '{"disableAllHooks": true}'),
    ],
)
def test_init_names_the_managed_setting_that_turns_us_off(lab, kind, file, text):
    carol = Person(lab, "carol")
    (agent,) = install(carol, kind, flags=None)
    path = lab.dir / "etc" / file
    path.parent.mkdir(parents=True)
    path.write_text(text)
    shutil.copy("/etc/passwd", lab.dir / "etc")
    carol.wrapper = ["unshare", "--mount", "sh", "-c", f'mount --bind {lab.dir}/etc /etc && exec "$@"', "sh"]

    ran = carol.run("init", "--yes")
    assert ran.returncode == 1 and "Ready" not in ran.stdout and f"/etc/{file}" in ran.stdout, ran
    assert problems(carol) == {"managed_settings"}
    assert not has_hooks(agent, wrapper=carol.wrapper) and has_hooks(agent)


@pytest.mark.parametrize(
    ("kind", "variable", "moved"), [(Gemini, "GEMINI_CLI_HOME", ".gemini"), (OpenCode, "OPENCODE_CONFIG_DIR", None)]
)
def test_a_harness_with_its_folder_variable_gets_our_hooks(lab, kind, variable, moved):
    carol = Person(lab, "carol")
    (agent,) = install(carol, kind, flags=None)
    elsewhere = carol.home / "elsewhere"
    elsewhere.mkdir()
    carol.env[variable] = str(elsewhere)
    if moved:
        (carol.home / moved).rename(elsewhere / moved)
    else:
        agent.settings.rename(elsewhere / agent.settings.name)
    assert "Ready" in carol.run("init", "--yes").stdout and has_hooks(agent)


def test_init_is_not_ready_with_a_trailing_comma(lab):
    (agent,) = install(lab.bob, ClaudeCode, flags=None)
    agent.settings.write_text('{"permissions": {"defaultMode": "default",}}')
    ran = lab.bob.run("init", "--yes")
    assert ran.returncode == 1 and "trailing comma" in ran.stdout and not has_hooks(agent)


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        ({"cleanupPeriodDays": 0}, "cleanupPeriodDays is 0"),
        ({"statusLine": {"type": "command"}}, "statusLine.command: "),
        ({"apiKeyHelper": ["a"]}, "apiKeyHelper: "),
        ({"unknown": 1, "permissions": {"allow": ["Bash("]}, "hooks": {"Unknown": []}}, None),
    ],
    ids=["period", "nested", "key-helper", "only-skipped"],
)
def test_doctor_names_the_value_for_which_claude_code_ignores_its_settings(lab, settings, cause):
    (agent,) = install(lab.bob, ClaudeCode)
    merge(agent.settings, settings)
    assert problems(lab.bob) == ({"settings_invalid"} if cause else set())
    assert not cause or f"{agent.settings} ({cause}" in lab.bob.run("doctor").stdout
    assert has_hooks(agent) == (not cause)


def test_doctor_checks_a_projects_settings_and_runs_none_of_their_commands(lab):
    (agent,) = install(lab.bob, ClaudeCode, flags=None)
    agent.setup("--project")
    file, marker = lab.bob.work / ".claude/settings.json", lab.dir / "ran"
    hooks = [{"hooks": [{"type": "command", "command": f"touch {marker}"}]}]
    merge(file, {"apiKeyHelper": f"touch {marker}", "hooks": {"Setup": hooks, "SessionEnd": hooks}})
    assert not problems(lab.bob)
    merge(file, {"model": 5})
    assert problems(lab.bob) == {"settings_invalid"} and not marker.exists()


@pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)
@pytest.mark.also("gemini", "opencode", "copilot", "pi", "qwen")
def test_doctor_names_each_damaged_file_and_fix_repeats_the_earlier_options(lab, kind):
    alice = lab.alice
    (agent,) = install(alice, kind, flags=None)
    options = ["--allow", "--wake", "--workers", "--name", "mine"]
    files = [pathlib.Path(one["path"]) for one in agent.setup(*options)["changes"] if one["change"] != "unchanged"]

    for file in files:
        if file.suffix == ".json":
            file.write_text('{"half": ')
            assert problems(alice, "--fix", "--yes") == {"settings_invalid"} and file.read_text() == '{"half": '
        file.write_text("")
        assert re.search(r"(?s)settings_empty.*\nNext: .*--fix.*only_admin.*\nNext: ", alice.run("doctor").stdout)
        assert not problems(alice, "--fix", "--yes") and not agent.setup(*options)["done"]

    as_agent = alice.run("spawn", "--wait", "--", "messaging", "doctor", "--fix", "--yes")
    assert "forbidden" in as_agent.stdout


@pytest.mark.parametrize("damage", [lambda file: file.write_text(""), pathlib.Path.unlink], ids=["emptied", "deleted"])
def test_a_repair_keeps_the_last_copy_of_lost_settings(lab, damage):
    (agent,) = install(lab.bob, ClaudeCode, flags=None)
    agent.settings.write_text('{"model": "MINE"}')
    agent.setup("--allow")
    damage(agent.settings)
    copy = re.search(r"/\S+rescued", lab.bob.run("doctor", "--fix", "--yes").stderr)[0]
    agent.setup("--remove")
    assert "MINE" in pathlib.Path(copy).read_text()


@pytest.mark.parametrize(
    ("kind", "old", "new", "found", "repaired"),
    [
        (ClaudeCode, '"mcp__messaging__messaging_send"', '"Glob"', set(), False),
        (Codex, '"approve"', '"prompt"', set(), False),
        (ClaudeCode, '"Read(', '"Edit(', {"home_readable"}, True),
        (ClaudeCode, '"Read(', '"mcp__messaging", "Read(', {"server_off"}, False),
    ],
)
def test_a_repair_restores_a_guard_and_never_an_approval(lab, kind, old, new, found, repaired):
    (agent,) = install(lab.bob, kind, flags=("--allow",))
    assert old in agent.settings.read_text()
    edited = agent.settings.read_text().replace(old, new, 1)
    agent.settings.write_text(edited)
    assert problems(lab.bob) == found
    lab.bob.run("doctor", "--fix", "--yes")
    assert (agent.settings.read_text() != edited) == repaired


def test_the_manuals_step_for_a_downgrade_leaves_no_flag_of_this_version(lab):
    agents = install(lab.bob, *HARNESSES.values(), flags=None)
    lab.bob.cli("init", "--yes")
    step = re.search(r"(?s)## Downgrade.*?\. Run `messaging (.*?)`", (DOCS / "users/upgrading.md").read_text())[1]
    for agent in agents:
        changes = lab.bob.cli(*step.replace("HARNESS", agent.name).split(), "--yes")["changes"]
        files = [pathlib.Path(one["path"]) for one in changes]
        assert files and not any(file.exists() and "--agent" in file.read_text() for file in files)
    assert not problems(lab.bob)


def test_a_repair_changes_nothing_for_a_project_that_this_home_did_not_set_up(lab):
    alice, bob = lab.alice, lab.bob
    install(alice, ClaudeCode, flags=("--project", "--allow", "--allow-files"))
    (agent,) = install(bob, ClaudeCode)
    shutil.copy(alice.work / ".mcp.json", bob.work)
    before = agent.settings.read_text()

    assert "no record" in bob.run("doctor", "--fix", "--yes").stderr and not (bob.work / ".claude").exists()
    assert "setup claude-code --project" in bob.run("doctor").stdout

    agent.setup("--project")
    shutil.copy(alice.work / ".mcp.json", bob.work)
    (bob.work / ".claude/settings.json").unlink()
    bob.run("doctor", "--fix", "--yes")
    assert all("--allow-files" not in (bob.work / name).read_text() for name in agent.project_settings)

    shutil.rmtree(bob.work / ".claude")
    (bob.work / ".claude").symlink_to(agent.settings.parent)
    assert "leads out of the project" in bob.run("doctor", "--fix", "--yes").stderr
    assert agent.settings.read_text() == before


@pytest.mark.parametrize(
    ("option", "deleted"), [("--allow-shell", "rules/messaging.rules"), ("--allow-files", "config.toml")]
)
def test_a_repair_restores_no_access_to_files_or_a_shell(lab, option, deleted):
    (agent,) = install(lab.bob, Codex, flags=("--allow", option))
    file = agent.settings.parent / deleted
    file.unlink()

    lab.bob.run("doctor", "--fix", "--yes")

    assert "messaging-mcp" in agent.settings.read_text() and "--allow-files" not in agent.settings.read_text()
    assert not (agent.settings.parent / "rules/messaging.rules").exists()
