"""The real Claude Code keeps an old conversation after `keep-history`, and deletes it without."""

import json
import os
import shutil
import time

import pytest

from support.agents import install
from support.harnesses import ClaudeCode
from support.lab import Person, Window, merge, until
from support.why import PersonsTerminal, shell

FORTY_DAYS = 40 * 86_400


def days(agent):
    return json.loads(agent.settings.read_text()).get("cleanupPeriodDays")


def history_warnings(person):
    checks = json.loads(person.run("--json", "doctor").stdout)["checks"]
    return {check["code"]: check["message"] for check in checks if check["id"] == "history" and check["state"] != "ok"}


def save_conversation(agent, age, **how):
    process, turn = agent.work(**how)
    turn.say()
    assert process.wait(60) == 0
    path = max((agent.home / ".claude/projects").rglob("*.jsonl"), key=os.path.getmtime)
    os.utime(path, (time.time() - age,) * 2)
    return path


@pytest.mark.long
@pytest.mark.parametrize("is_kept", [True, False])
def test_claude_code_keeps_a_conversation_of_40_days_only_after_the_change(lab, is_kept):
    carol = Person(lab, "carol")
    (agent,) = install(carol, ClaudeCode, flags=None)
    old, ancient = save_conversation(agent, FORTY_DAYS), save_conversation(agent, 10 * FORTY_DAYS)
    if is_kept:
        assert carol.cli("keep-history", "--yes")["days"] == 365

    # A headless run cleans up after a few seconds, and a window only after minutes.
    (carol.home / ".claude/.last-cleanup").unlink(missing_ok=True)
    agent.work()
    assert until(lambda: not ancient.exists(), 120)
    assert old.exists() if is_kept else until(lambda: not old.exists())


@pytest.mark.long
def test_a_project_that_would_delete_all_conversations_is_named(lab):
    carol = Person(lab, "carol")
    (agent,) = install(carol, ClaudeCode, flags=None)
    project = carol.home / "other"
    project.mkdir()
    save_conversation(agent, 0, cwd=project)
    old = save_conversation(agent, FORTY_DAYS)
    shared, local = project / ".claude/settings.json", project / ".claude/settings.local.json"
    merge(shared, {"cleanupPeriodDays": 7})

    for _ in ("raises the person's period", "finds it raised"):
        refused = carol.run("keep-history", "--yes")
        assert refused.returncode and f"7 in {shared}" in refused.stderr and not refused.stdout and days(agent) == 365
    assert str(shared) in history_warnings(carol)["history_shortened"]

    merge(local, {"cleanupPeriodDays": 365})
    assert carol.cli("keep-history", "--yes")["days"] == 365 and not history_warnings(carol)

    # A window's folder is still known when none of its conversations is left.
    merge(local, {"cleanupPeriodDays": 9})
    (transcripts,) = (carol.home / ".claude/projects").glob("*-other")
    shutil.rmtree(transcripts)
    agent.trust(project)
    assert f"9 in {local}" in history_warnings(carol)["history_shortened"]

    (carol.home / ".claude/.last-cleanup").unlink(missing_ok=True)
    assert old.exists()
    agent.work(cwd=project)
    assert until(lambda: not old.exists(), 120), "the loss that the warning is about"


def test_settings_that_claude_code_rejects_are_named_and_left_alone(lab):
    carol = Person(lab, "carol")
    (agent,) = install(carol, ClaudeCode, flags=None)
    for text, cause in [
        ('{"cleanupPeriodDays": 0}', "cleanupPeriodDays is 0"),
        ('{"cleanupPeriodDays": 400.5}', "cleanupPeriodDays is 400.5"),
        ('{"cleanupPeriodDays": null}', "cleanupPeriodDays is null"),
        ('{"cleanupPeriodDays": 400,}', "line 1"),
        ('{"cleanupPeriodDays": 400, "model": 5}', "model: "),
        ('{"model": 5}', "model: "),
    ]:
        agent.settings.write_text(text)
        refused = carol.run("keep-history", "--yes")
        assert refused.returncode and cause in refused.stderr and str(agent.settings) in refused.stderr, text
        assert agent.settings.read_text() == text
        assert "cleanupPeriodDays" not in text or cause in history_warnings(carol)["settings_invalid"]


@pytest.mark.long
def test_init_offers_it_doctor_and_why_name_it_and_uninstall_leaves_it(lab):
    carol = Person(lab, "carol")
    (agent,) = install(carol, ClaudeCode, flags=None)
    terminal = PersonsTerminal(carol)
    shell(carol, "echo 'a = 1' >a.py; git add a.py; git commit -qm A")
    assert "keep-history" not in terminal.run("messaging why a.py")[1], "nothing to save yet"
    save_conversation(agent, 0)
    assert ["keep-history" in terminal.run("messaging why a.py")[1] for _ in range(2)] == [True, False]

    carol.cli("init", "--yes")
    assert days(agent) is None and "messaging keep-history" in carol.run("doctor").stdout
    for answer, expected in (([], None), (["y"], 365)):
        window = Window(lab, ["messaging", "init"], carol.env, carol.work)
        assert window.shows("Keep them for a year? [y/N]") and "secrets" in window.screen, window.screen
        window.keys(*answer, "Enter")
        assert window.shows("ENDED") and days(agent) == expected
    assert "keep-history" not in carol.run("doctor").stdout

    assert "cleanupPeriodDays stays at 365" in carol.run("uninstall", "--yes").stdout and days(agent) == 365
    merge(agent.settings, {"cleanupPeriodDays": 9999})
    assert not carol.cli("keep-history", "--yes")["changed"] and days(agent) == 9999


def test_a_managed_setting_is_respected(lab):
    carol = Person(lab, "carol")
    (agent,) = install(carol, ClaudeCode, flags=None)
    merge(lab.dir / "etc/claude-code/managed-settings.json", {"cleanupPeriodDays": 7})
    shutil.copy("/etc/passwd", lab.dir / "etc")
    carol.wrapper = ["unshare", "--mount", "sh", "-c", f'mount --bind {lab.dir}/etc /etc && exec "$@"', "sh"]

    refused = carol.run("keep-history", "--yes")
    assert refused.returncode and "administrator" in refused.stderr and days(agent) is None
    report = carol.run("doctor").stdout
    assert "keep-history" not in report and "/etc/claude-code/managed-settings.json" in report

    merge(lab.dir / "etc/claude-code/managed-settings.d/longer.json", {"cleanupPeriodDays": 400})
    merge(carol.work / ".claude/settings.json", {"cleanupPeriodDays": 7})
    assert carol.cli("keep-history", "--yes")["days"] == 400 and not history_warnings(carol)
