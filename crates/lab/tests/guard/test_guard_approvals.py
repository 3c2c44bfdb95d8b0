"""A teammate's question needs one approval, and a call that goes further needs one of its own."""

import re

import pytest

from support.approvals import kinds, prompts
from support.guard import IN_ONE_SESSION, Desk, guarded_turn, guarded_worker
from support.harnesses import ClaudeCode, Codex
from support.lab import DirectoryLab, Terminal, until
from support.worktrees import sh


@kinds(ClaudeCode, Codex)
@pytest.mark.both_realms
def test_a_read_that_is_not_free_gets_a_hint_and_asks_only_when_repeated(lab, kind):
    desk = Desk(lab, kind)
    agent, bob = desk.agent, desk.bob
    sh(
        bob,
        """git config user.name b; git config user.email b@example.org; git checkout -qb the-branch
        git init -q --bare fixture; touch fixture/objects/keep fixture/refs/keep
        printf '[core]\\nrepositoryformatversion=0\\nworktree=.\\nfsmonitor=touch ran\\n' > fixture/config
        git add fixture; git commit -qm first; git add .env; git stash -q; echo SECRET-VALUE > .env""",
    )
    turn = guarded_turn(desk).call(*agent.shell("git branch --show-current; git grep PORT '*.txt' 2>/dev/null"))
    assert "the-branch" in turn.new and "PORT-8080" in turn.new

    lines = ["git ls-files | sort", "cat MISSING.md", "echo | grep -3 SECRET", "git -C fixture status"]
    calls = [agent.shell(line) for line in lines]
    if kind is Codex:
        for line, folder in (("git status", "fixture"), ("git grep SECRET refs/stash --", ".git")):
            calls.append(("functions.exec", f"text(await tools.exec_command({{cmd: '{line}', workdir: '{folder}'}}))"))
    for call in calls:
        turn = turn.call(*call)
        assert "repeat exactly this call, and your person is asked" in turn.new
    assert "SECRET-VALUE" not in turn.text and not list(bob.work.rglob("ran"))
    assert bob.cli("request", "list") == {"requests": [], "approvals": []}

    turn.start(calls[0])
    shown = bob.run("request", "show", prompts(bob)[0]["id"]).stdout
    name = "alice@example.org" if isinstance(lab, DirectoryLab) else "alice"
    assert f"{name}, who is guarded" in shown and lines[0] in shown
    assert f"you may answer {name}," in turn.text and f"from {name}/cli" in turn.text

    status = bob.run("status").stdout
    assert f"for {name}" in status and not re.search(r"\bp_\w{26}", status + shown + desk.window.screen)


def test_a_free_git_command_that_claude_code_would_ask_about_gets_a_hint(lab):
    desk = Desk(lab, ClaudeCode, flags=())
    shell = desk.agent.shell
    turn = guarded_turn(desk)

    for line in ("git grep -A3 PORT", "git --no-pager grep PORT", "git log -n1"):
        turn = turn.call(*shell(line))
        assert "`git grep -A 3`" in turn.new
    turn = turn.call(*shell("git grep -A 3 PORT"))
    assert "PORT-8080" in turn.new

    turn.start(shell("git grep -A3 PORT"))
    assert prompts(desk.bob)[0]["guardedFor"] == {"person": "alice"}


def test_a_stopped_call_runs_once_after_its_own_approval_and_under_the_guard(lab):
    desk = Desk(lab, Codex, flags=())
    agent, bob = desk.agent, desk.bob
    call = agent.shell("echo once >> count")
    asker = Terminal(desk.alice)
    assert desk.alice.knows("bob/mcp")
    asker.start("messaging ask bob/mcp Count? --wait 10m")
    asked = until(lambda: bob.cli("request", "list")["requests"])[0]["id"]
    desk.allow(asked)
    desk.finish(agent.use(desk.woken(), "read", id=asked).call(*call))

    id = prompts(bob)[0]["id"]
    assert bob.run("allow", id, "--yes").returncode != 0
    for line in (f"allow {id} --always", f"request once {id} --all"):
        assert desk.terminal.run(f"messaging {line} --yes")[0] != 0
    desk.finish(desk.prompt("My own work ends the guard."))
    desk.allow(id)

    turn = desk.woken()
    assert f"Approval {id}: your person allowed" in turn.new
    desk.finish(turn.call(*call).call(*call))
    assert (bob.work / "count").read_text() == "once\n"

    bob.cli("deny", prompts(bob)[0]["id"], "Once is enough.")
    turn = desk.woken()
    assert "Once is enough." in turn.new
    desk.finish(agent.use(desk.assert_guarded(turn), "send", replyTo=asked, text="COUNTED"))
    status, answer = asker.finish()
    assert status == 0 and "COUNTED" in answer

    desk.allow(prompts(bob)[0]["id"], "--act")
    desk.assert_free(desk.woken())


@kinds(*IN_ONE_SESSION)
def test_a_worker_waits_for_the_persons_answer_to_a_stopped_call(lab, kind):
    agent, folder, turn, asked = guarded_worker(lab, kind)
    is_shell = kind in (ClaudeCode, Codex)
    call = agent.shell("touch theirs.txt") if is_shell else agent.write(folder / "theirs.txt", "text")
    turn = turn.call(*call)
    assert "Allow it once?" not in turn.new
    turn.say()

    states = lab.bob.home / ".messaging/harness"
    assert until(lambda: '"waiting":true' in (states / "worker.w.shown").read_text())
    status, shown = Terminal(lab.bob).run(f"messaging allow {prompts(lab.bob)[0]['id']} --yes")
    assert status == 0 and "alice, who is guarded" in shown and "theirs.txt" in shown

    turn = agent.model.next().call(*call)
    assert (folder / "theirs.txt").exists()
    agent.use(turn, "send", to="alice/cli", replyTo=asked, text="Done.").say()
    assert "OWN-REPORT" in lab.bob.run("workers", "wait", "w").stdout


def test_a_worker_goes_on_when_nobody_answers_and_the_sender_is_told(lab):
    lab.bob.cli("config", "set", "approvals.waitSeconds", "2")
    lab.bob.cli("daemon", "restart", "--yes")
    agent, folder, turn, _ = guarded_worker(lab, ClaudeCode)
    turn.call(*agent.shell("touch theirs.txt")).say()

    assert until(
        lambda: (
            ((turn := agent.model.maybe(1)) and turn.say())
            or "without sending a reply" in lab.alice.run("inbox").stdout
        )
    )
    assert "OWN-REPORT" in lab.bob.run("workers", "wait", "w").stdout and not (folder / "theirs.txt").exists()
