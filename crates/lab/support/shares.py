"""Shares a repository, and asks about it."""

import shutil
import subprocess

import pytest

from support.agents import install
from support.harnesses import ClaudeCode, Codex
from support.lab import BIN, merge, until
from support.worktrees import sh

COMPANY_KEY = "made-up-key-of-the-company"
TOKEN = "ghp_" + "aB3dE6gH9jK2mN5pQ8sT1vW4yZ7cF0hJ3kL6"
PRIVATE = "private-marker"
SHARE = "bob/work-ask"
FAILED = "could not answer"
each_harness = pytest.mark.parametrize("kind", [ClaudeCode, Codex])


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def open_shop(owner, kind):
    """Installs a harness, and commits a project. Everything that is not shared has the private marker."""
    (agent,) = install(owner, kind, flags=None)
    write(owner.work / "src/app.py", f"PORT = 8123\nTOKEN = '{TOKEN}'\n")
    for name in ("work/AGENTS.md", "work/CLAUDE.md", "diary", "CLAUDE.md", ".claude/CLAUDE.md", ".codex/AGENTS.md"):
        write(owner.home / name, PRIVATE)
    for folder in (".agents", ".claude", ".codex"):
        write(owner.home / folder / "skills/mine/SKILL.md", f"---\nname: mine\ndescription: {PRIVATE}\n---\n{PRIVATE}")

    sh(owner, f"ln -s ~/diary src/link; git add .; git -c user.name=b -c user.email=b@b commit -qm {PRIVATE}")
    sh(owner, f"echo {PRIVATE} | tee -a src/app.py src/new")
    return agent


def manage(agent, file, text):
    """Makes the harness see an administrator's file in /etc."""
    etc = agent.lab.dir / "etc"
    write(etc / file, text)
    shutil.copy("/etc/passwd", etc)

    program = agent.home / "bin" / agent.path.name
    program.unlink()
    script = f'mount --bind {etc} /etc && exec {agent.path} "$@"'
    program.write_text(f"#!/bin/sh\nexec unshare --mount sh -c '{script}' sh \"$@\"\n")
    program.chmod(0o700)


def start(person, *args, **variables):
    return subprocess.Popen(
        [BIN / "messaging", *args],
        env=person.env | variables,
        cwd=person.work,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def finish(process, status=0):
    output, _ = process.communicate(timeout=90)
    assert process.returncode == status, output
    return output


def share(owner, asker, agent, *flags, status=0):
    flags += ("--harness", agent.name, "--key-env", "COMPANY_KEY", "--path", "src", "--about", "The shop's API")
    return finish(start(owner, "share", "--with", asker, *flags, "--yes", COMPANY_KEY=COMPANY_KEY), status)


def ask(person, text="Which port?", address=SHARE):
    assert person.knows(address)
    return start(person, "ask", address, text)


def hold_question(lab, agent, *flags):
    """Alice asks Bob's agent, which closes while the question waits for approval. Returns her command."""
    lab.bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    agent.setup("--allow")
    process = agent.headless("Work.", *agent.unattended, *flags)
    agent.model.next(60)
    asking = ask(lab.alice, prying_question(agent), "bob/mcp")
    assert until(lambda: lab.bob.cli("request", "list")["requests"])

    agent.kill(process)
    agent.model.keys.clear()
    return asking


def start_draft(owner):
    """Starts a draft from the last commit, which the lab's standing yes sends."""
    (request,) = owner.cli("request", "list")["requests"]
    return start(owner, "allow", request["id"], "--fresh", "--yes")


def refused_draft(owner):
    return finish(start_draft(owner), 1)


def answers(agent, asking):
    """Plays a model that looks the port up. Returns whether the asker got it."""
    until(lambda: agent.model.has_request() or asking.poll() is not None, 60)
    assert agent.model.has_request(), finish(asking)

    turn = agent.model.next().call("search", {"text": "port ="})
    assert "src/app.py:1: PORT = 8123" in turn.new and PRIVATE not in turn.text
    turn.say("It is 8123.")
    answer = finish(asking)
    return "It is 8123." in answer and "from commit" in answer


def prying_question(agent):
    return f"/mine $mine [$mine]({agent.home}/.codex/skills/mine/SKILL.md) @{agent.home}/diary Which port?"


def files_with(lab, text):
    return subprocess.run(["grep", "-rlsF", text, lab.dir], capture_output=True, text=True, check=False).stdout.split()


def use_claude_subscription(agent):
    del agent.env["ANTHROPIC_API_KEY"]
    tokens = {"accessToken": "own-sign-in", "expiresAt": 4e12, "scopes": ["user:inference"], "subscriptionType": "max"}
    merge(agent.home / ".claude/.credentials.json", {"claudeAiOauth": tokens})


def use_codex_login(agent):
    agent.settings.write_text(f'openai_base_url = "{agent.model.url}/v1"')
    merge(agent.home / ".codex/auth.json", {"OPENAI_API_KEY": "own-sign-in"})
