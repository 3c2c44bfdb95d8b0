"""Offers: a task from a second device starts a real worker, and its result and patch come back."""

import json
import os
import pathlib
import re
import signal

import pytest

from support.approvals import kinds, prompts, touch, trusted
from support.harnesses import ClaudeCode, Codex, Gemini, OpenCode
from support.lab import merge, until
from support.offers import OFFER, apply_patch, give, offer, reaches, second_device, workers
from support.views import need, printed, typed
from support.worktrees import git


def kill(lab, *words):
    """Kills the lab's processes that have all these arguments."""
    found = []
    for pid in lab.processes():
        try:
            if set(words) <= set(pathlib.Path(f"/proc/{pid}/cmdline").read_text().split("\0")):
                found.append(pid)
        except OSError:
            continue
    assert found, words
    for pid in found:
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize(
    "kind", [ClaudeCode, pytest.param(Codex, marks=pytest.mark.long)], ids=["claude-code", "codex"]
)
@pytest.mark.both_realms
def test_a_task_is_steered_and_its_patch_applies_and_the_next_is_canceled(lab, kind):
    agent, laptop = offer(lab, kind, "--worktree")
    assert "task send" in laptop.run("send", OFFER, "Hello.").stderr
    assert "no agent or offer" in laptop.run("task", "send", "me/tets@desk", "A typo.").stderr
    (laptop.work / "AGENTS.md").write_text("An attachment.")
    first = give(laptop, "Fix the flaky test.", "--file", "AGENTS.md")
    second = give(laptop, "Update the docs.")
    turn = agent.model.next(60)
    (worker,) = workers(lab)
    tree = pathlib.Path(worker["cwd"])
    saved = f".messaging-files/{first}/AGENTS.md.saved"
    assert "Fix the flaky test." in turn.text and saved in turn.text and (tree / saved).read_text() == "An attachment."

    again = ["--harness", agent.name, "--from", "laptop", "--worktree", "--yes", "--", *trusted(agent)]
    assert "replaces the offer" in lab.bob.run("offer", "add", "tests", *again).stderr
    laptop.cli("task", "reply", first, "Use the staging database.")
    assert until(lambda: lab.bob.unread(worker["name"]) == 1)
    turn = turn.call(*agent.write(tree / "fixed.txt", "Fixed.\n"))
    assert "Use the staging database." in turn.new
    (tree / "latin1.txt").write_bytes(b"caf\xe9\n")
    (tree / "big.bin").write_bytes(os.urandom(600_000) if kind is Codex else b"")
    assert "submitted" in laptop.run("task", "show", second).stdout
    turn.say("The test passes now.")
    assert "The test passes now." in reaches(laptop, first, "completed")
    apply_patch(laptop, first)
    for name in ("fixed.txt", "latin1.txt", "big.bin"):
        assert (laptop.work / name).read_bytes() == (tree / name).read_bytes()
    assert not (laptop.work / ".messaging-files").exists()

    assert "Update the docs." in agent.model.next(60).text
    laptop.cli("task", "cancel", second)
    reaches(laptop, second, "canceled")
    assert until(lambda: workers(lab)[1].get("result", {}).get("reason") == "stopped")
    assert "task send" in laptop.run("task", "reply", second, "Too late.").stderr
    assert "removed" not in lab.bob.run("offer", "list").stdout
    lab.remove_device("bob", laptop)
    assert until(lambda: "me@laptop (removed)" in lab.bob.run("offer", "list").stdout)


@kinds(OpenCode, Gemini)
@pytest.mark.long
def test_with_acp_a_worker_asks_the_approver_and_its_patch_comes_back(lab, kind):
    agent, laptop = offer(lab, kind, "--acp", "--worktree")
    if kind is OpenCode:
        merge(agent.settings, {"permission": {"bash": "ask"}})
    lab.bob.cli("device", "approver", "add", "me@laptop", "--yes")
    task = give(laptop, "Work.")
    agent.model.next(60).start(agent.shell("touch f-once"))
    laptop.cli("request", "once", prompts(laptop)[0]["id"], "--yes")
    agent.model.next().say("".join(f"Line {number * 7919} of the answer.\n" for number in range(6_000)))
    assert "The start of its output is cut" in reaches(laptop, task, "completed")
    apply_patch(laptop, task)
    assert (laptop.work / "f-once").exists()
    add = ["offer", "add", "other", "--from", "laptop", "--yes", "--harness"]
    assert "without --acp" in lab.bob.run(*add, agent.name).stderr
    assert "omit --acp" in lab.bob.run(*add, "codex", "--acp").stderr


@kinds(ClaudeCode)
@pytest.mark.long
def test_kills_in_mid_task_leave_one_worker_and_one_result(lab, kind):
    agent, laptop = offer(lab, kind)
    task = give(laptop, "Work.")
    turn = agent.model.next(60)
    kill(lab, "offer", "serve")
    for device in (lab.bob, laptop):
        os.kill(device.cli("daemon", "start")["pid"], signal.SIGKILL)
        device.cli("daemon", "start")
    lab.start_relay()
    turn.start(touch(agent, "f-once"))
    reaches(laptop, task, "waits for the offer's owner")
    assert prompts(laptop, 0) == []
    lab.bob.cli("request", "once", prompts(lab.bob)[0]["id"], "--yes")
    turn = agent.model.next()
    kill(lab, "offer", "serve")
    turn.say("All done.")
    assert reaches(laptop, task, "completed").count("All done.") == 1
    assert len(workers(lab)) == 1 and (lab.bob.work / "f-once").exists()


@pytest.mark.long
def test_only_a_terminal_of_a_listed_device_starts_a_worker(lab):
    agent, laptop = offer(lab, ClaudeCode)
    tablet = second_device(lab, "tablet")
    assert "--from" in reaches(tablet, give(tablet, "Work."), "rejected")
    line = f"messaging task send {OFFER} Work.; exec sleep inf"
    laptop.cli("spawn", "--name", "agent", "--scope", "own", "--", "sh", "-c", line)
    tasks = until(lambda: [one for one in laptop.cli("task", "list", "--all")["tasks"] if one["session"] == "agent"])
    assert "--agents" in reaches(laptop, tasks[0]["id"], "rejected")
    assert workers(lab) == []

    give(laptop, "Work.")
    turn = agent.use(agent.model.next(60), "send", to="me/tests", text="Again.")
    assert "cannot write to an offer" in turn.new
    lab.bob.cli("offer", "remove", "tests")
    assert until(lambda: [one["state"] for one in workers(lab)] == ["ended"])
    assert lab.bob.cli("offer", "list") == {"offers": []}


def test_the_patch_leaves_out_what_a_filter_stores(lab):
    agent, laptop = offer(lab, ClaudeCode, "--worktree")
    (lab.bob.work / ".gitattributes").write_text("*.bin filter=store\n")
    git(lab.bob, "config", "filter.store.clean", "sed s/^/pointer-/")
    git(lab.bob, "add", ".")
    git(lab.bob, "commit", "-m", "Store")
    git(laptop, "pull", lab.bob.work)
    task = give(laptop, "Update both.")
    turn = agent.model.next(60)
    tree = pathlib.Path(workers(lab)[0]["cwd"])
    turn.call(*agent.write(tree / "big [1].bin", "model")).call(*agent.write(tree / "notes.txt", "text")).say()

    assert "Git LFS stores: big [1].bin." in reaches(laptop, task, "completed")
    apply_patch(laptop, task)
    assert sorted(path.name for path in laptop.work.glob("[!.]*")) == ["notes.txt"]
    assert "file-1" not in laptop.run("task", "show", task).stdout, "a filter may encrypt"


@pytest.mark.long
def test_lfs_files_come_back_whole_and_the_result_names_its_base(lab):
    agent, laptop = offer(lab, ClaudeCode, "--worktree")
    bob = lab.bob
    for device in (bob, laptop):
        git(device, "lfs", "install")
    git(bob, "lfs", "track", "*.bin")
    (bob.work / "art").mkdir()
    for name in ("model.bin", "art/model.bin", "old.bin", "notes.txt"):
        (bob.work / name).write_text(f"The first {name}.\n")
    git(bob, "switch", "-c", "assets")
    git(bob, "add", ".")
    git(bob, "commit", "-m", "Store")
    task = give(laptop, "Update them.")
    turn = agent.model.next(60)
    tree = pathlib.Path(workers(lab)[0]["cwd"])
    assert (tree / "model.bin").read_text() == "The first model.bin.\n"
    changed = {"model.bin": os.urandom(700_000), "art/model.bin": b"Small.", "notes.txt": b"New.\n"}
    for name, contents in changed.items():
        (tree / name).write_bytes(contents)
    (tree / "old.bin").unlink()
    turn.say()

    base = (bob.work / ".git/refs/heads/assets").read_text().strip()
    shown = reaches(laptop, task, "completed")
    assert f"Base: commit {base} of assets." in shown and "Git LFS stores: old.bin." in shown
    assert f"based on commit {base[:12]}" in laptop.run("task", "show", task, "--save", "../early").stderr
    git(laptop, "remote", "add", "origin", bob.work.as_uri())
    git(laptop, "pull", "origin", "assets")
    steps = laptop.run("task", "show", task, "--save", "../result").stderr
    assert "Warning" not in steps and "`git apply --3way ../result/changes.patch`" in steps
    assert re.search(r"index \w{40}\.\.\w{40}", (laptop.work / "../result/changes.patch").read_text())
    git(laptop, "apply", "--3way", "../result/changes.patch")
    for saved, path in re.findall(r'Copy "(.+)" to "(.+)"', steps):
        (laptop.work / saved).replace(laptop.work / path)
    assert {name: (laptop.work / name).read_bytes() for name in changed} == changed


def reply(device, task, text):
    return device.cli("task", "reply", task, text)["taskId"]


@pytest.mark.parametrize(
    "kind", [ClaudeCode, pytest.param(Codex, marks=pytest.mark.long)], ids=["claude-code", "codex"]
)
@pytest.mark.long
def test_a_reply_to_a_result_continues_the_worker_and_each_patch_has_one_run(lab, kind):
    usual = os.umask(0o027)
    try:
        agent, laptop = offer(lab, kind, "--worktree", "--max", "2")
    finally:
        os.umask(usual)
    first = task = give(laptop, "Add a discount.")
    agent.model.next(60).say("How much?")
    reaches(laptop, first, "completed")
    tree = pathlib.Path(workers(lab)[0]["cwd"])

    for name in ("ten.txt", "fifteen.txt"):
        task = reply(laptop, task, f"Write {name}.")
        turn = agent.model.next(60)
        assert "How much?" in turn.text and f"Write {name}." in turn.text
        assert "busy" in reaches(laptop, reply(laptop, first, "Meanwhile."), "rejected")
        turn.call(*agent.write(tree / name, "Done.\n")).say()
        reaches(laptop, task, "completed")
        apply_patch(laptop, task)
        assert (laptop.home / task / "changes.patch").read_text().count("diff --git") == 1
        assert (laptop.work / name).exists() and (tree / name).stat().st_mode & 0o777 == 0o640
    (name,) = {worker["name"] for worker in workers(lab)}

    lab.bob.cli("workers", "clean", name, "--force")
    assert "worktree was removed" in reaches(laptop, reply(laptop, task, "More."), "rejected")


@pytest.mark.long
def test_a_result_with_two_patches_is_shown_checked_discarded_and_merged_by_its_address(lab):
    agent, laptop = offer(lab, ClaudeCode, "--worktree")
    settings = {"user.name": "Lab", "user.email": "lab@example.org", "messaging.check": "grep 0.20 tax.py"}
    for setting in settings.items():
        git(laptop, "config", *setting)
    task = give(laptop, "Add the tax.")
    turn = agent.model.next(60)
    tree = pathlib.Path(workers(lab)[0]["cwd"])
    turn.call(*agent.write(tree / "tax.py", "0.02\n")).call(*agent.write(tree / "TAX.md", "A tax.\n")).say()
    reaches(laptop, task, "completed")
    assert "+0.02" in laptop.run("diff", "tests@desk").stdout
    failed = laptop.run("check", "tests@desk")
    assert failed.returncode == 1 and "messaging task reply" in failed.stderr, failed

    task = reply(laptop, task, "The rate is 20%.")
    agent.model.next(60).call(*agent.read(tree / "tax.py")).call(*agent.write(tree / "tax.py", "0.20\n")).say()
    reaches(laptop, task, "completed")
    diff = laptop.run("diff", "tests@desk").stdout
    assert "+0.20" in diff and "+A tax." in diff and "0.02" not in diff
    assert laptop.cli("check", "tests@desk")["passed"]

    assert laptop.run("discard", "tests@desk").returncode == 2
    (copy,) = laptop.cli("discard", "tests@desk", "--yes")["removed"]
    assert not os.path.exists(copy) and not list(laptop.work.glob("[!.]*"))

    # The copy is made again, from both patches, and its check has not run.
    assert "messaging check" in laptop.run("merge", "tests@desk").stderr
    laptop.cli("merge", "tests@desk", "--yes")
    assert {path.name: path.read_text() for path in laptop.work.glob("[!.]*")} == {
        "tax.py": "0.20\n",
        "TAX.md": "A tax.\n",
    }


@pytest.mark.long
def test_old_worktrees_and_logs_are_removed_and_clean_finds_what_is_left(lab):
    agent, laptop = offer(lab, ClaudeCode, "--worktree")
    bob = lab.bob
    cases = {"recent": 6, "nested": 8, "unchanged": 8, "changed": 8}
    for case in cases:
        task = give(laptop, case)
        turn = agent.model.next(60)
        tree = pathlib.Path(workers(lab)[-1]["cwd"])
        if case == "nested":
            git(bob, "init", tree / "inner")
            (tree / "inner/work.txt").write_text("On no branch.")
        elif case != "unchanged":
            (tree / "work.txt").write_text(case)
        turn.say()
        reaches(laptop, task, "completed")

    found = dict(zip(cases, workers(lab), strict=True))
    for case, days in cases.items():
        (path,) = lab.dir.rglob(f"open/{found[case]['task']}.json")
        record = json.loads(path.read_text())
        record["worker"]["result"]["endedAt"] -= days * 86_400_000
        path.write_text(json.dumps(record))
    (log,) = lab.dir.rglob(f"{found['changed']['task']}.log")
    os.utime(log, (0, 0))
    bob.cli("daemon", "restart", "--yes")

    def with_branch():
        return [case for case in cases if (bob.work / ".git/refs/heads" / found[case]["branch"]).exists()]

    assert until(lambda: (path.parent.parent / "branch" / path.name).exists())
    assert [case for case in cases if os.path.exists(found[case]["cwd"])] == ["recent", "nested"]
    assert with_branch() == ["recent", "nested", "changed"]
    assert not log.exists() and len(list(log.parent.iterdir())) == 3
    assert found["nested"]["name"] in bob.run("workers", "clean").stdout
    assert found["changed"]["name"] in bob.run("workers", "clean").stdout and "changed" in with_branch()
    bob.cli("workers", "clean", "--force", "--yes")
    assert with_branch() == []


def test_one_task_of_an_untrusted_teammate_runs_after_a_yes_and_cannot_be_steered(lab):
    alice, bob = lab.alice, lab.bob
    agent, _ = offer(
        lab, ClaudeCode, "--worktree", "--from", f"alice@{alice.cli('status')['status']['identity']['label']}"
    )
    git(alice, "pull", bob.work)
    assert alice.knows("bob/tests")
    task = alice.cli("task", "send", "bob/tests", "Add the tax.")["taskId"]
    assert "with --act" in printed(bob, f"allow {need(bob, 'task')['id']}")

    window = typed(bob, "allow --act")
    assert window.shows("Continue?") and "Add the tax." in window.screen, window.screen
    assert "alice's text becomes the prompt of a worker in its own worktree" in window.screen
    assert workers(lab) == []
    window.keys("y", "Enter")
    turn = agent.model.next(60)
    assert "Add the tax." in turn.text

    alice.cli("task", "reply", task, "STEER-WORDS")
    assert until(lambda: bob.unread("tests") == 1)
    (worker,) = workers(lab)
    turn = turn.call(*agent.write(pathlib.Path(worker["cwd"]) / "tax.txt", "20%\n"))
    assert "STEER-WORDS" not in turn.text
    turn.say("Added the tax.")
    assert until(lambda: "exited" in bob.run("request", "show", need(bob, "message")["id"]).stdout)
    bob.cli("allow", need(bob, "message")["id"], "--yes")
    assert "Added the tax." in alice.run(*need(alice, "result")["command"].split()[1:]).stdout
    assert alice.cli("status")["needs"] == [] and not (bob.work / "tax.txt").exists()
    assert "+20%" in alice.run("diff", task).stdout

    alice.cli("task", "reply", task, "Make it 15%.")
    assert "allowed 1 request" in printed(bob, f"allow {need(bob, 'task')['id']} --act --yes")
    turn = agent.model.next(60)
    assert "Make it 15%." in turn.text and "STEER-WORDS" not in turn.text
