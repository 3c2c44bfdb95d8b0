"""An agent keeps its own address and mail, and gets nobody else's."""

import subprocess

from support.harnesses import ClaudeCode
from support.lab import merge, until


def git(person, *args):
    command = ["git", "-c", "user.name=t", "-c", "user.email=t@t", *args]
    subprocess.run(command, cwd=person.work, env=person.env, check=True, capture_output=True)


def started(agent, **how):
    """A headless run whose first hook has met its server."""
    process, turn = agent.work(**how)
    return process, turn.call(*agent.shell("true"))


def test_two_worktrees_with_one_name_get_their_own_address_and_mail_back(lab):
    agent, bob = ClaudeCode(lab.bob), lab.bob
    fix = bob.home / "fix"
    git(bob, "commit", "--allow-empty", "-m", "first")
    git(bob, "worktree", "add", "-b", "fix/login", fix)
    merge(bob.home / ".messaging/config.json", {"presence": {"share": ["repo", "branch"]}})
    bob.cli("daemon", "restart")
    agent.setup("--name", "api")
    main, _ = started(agent)
    other, _ = started(agent, cwd=fix)
    assert [bob.agent("api-2")[key] for key in ("folder", "branch")] == [str(fix), "fix/login"]

    def shared():
        entries = lab.alice.cli("contact", "list")["entries"]
        return [(one.get("repo"), one.get("branch"), one.get("folder")) for one in entries if one["agent"] == "api-2"]

    assert until(lambda: shared() == [("work", "fix/login", None)])
    agent.kill(main, "api")
    agent.kill(other, "api-2")
    bob.mail("me/api", "for-main")
    bob.mail("me/api-2", "for-fix")

    (bob.home / "bank").mkdir()
    for folder, name, mail in (
        (bob.home / "bank", "api-3", []),
        (fix, "api-2", ["for-fix"]),
        (bob.work, "api", ["for-main"]),
    ):
        _, turn = started(agent, cwd=folder)
        assert f"You are bob/{name}." in turn.text
        assert [words for words in ("for-main", "for-fix") if words in turn.text] == mail


def test_a_harness_that_is_process_1_has_hooks_and_a_shell_that_speaks_for_the_agent(lab):
    agent, bob = ClaudeCode(lab.bob), lab.bob
    agent.setup("--name-from-folder")
    _, turn = started(agent, wrapper=["unshare", "--fork", "--pid", "--mount-proc", "setsid"])
    bob.mail("me/work", "into-the-container")
    turn = turn.call(*agent.shell("cat /proc/1/comm; messaging send me/cli from-inside"))
    assert "into-the-container" in turn.new and "claude" in turn.new
    assert bob.got("from-inside") == "bob/work@desk"
