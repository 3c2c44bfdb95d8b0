"""Gives two computers a clone of one repository, and hands work from one to the other."""

import pathlib
import subprocess

from support.agents import install
from support.harnesses import Harness
from support.lab import Person, until
from support.model import Turn
from support.why import PersonsTerminal, press, shell

PRIVATE = ("SECRET-VALUE", "PRIVATE-RULE")
FAILURE = "FAILED test_refund: expected 10, got 9"


def clone_for(sender: Person, receiver: Person) -> None:
    """Commits a small project, and gives both people a clone of it from one remote."""
    remote = sender.lab.dir / "shop.git"
    for person in (sender, receiver):
        shell(person, f"git config user.name {person.name}; git config user.email {person.name}@example.org")
        shell(person, f"git checkout -qb main; git remote add origin {remote}")
    shell(
        sender,
        f"""git init -q --bare -b main {remote}; echo .env > .gitignore; echo 'price = 9' > refund.py
        echo 'cat result.txt' > test.sh; echo '{FAILURE}' > result.txt
        git add .; git commit -qm first; git push -qu origin main""",
    )
    shell(receiver, "git pull -q origin main")


def work_on_refunds(person: Person, kind: type[Harness]) -> Harness:
    """Has an agent read a secret, edit a file and run a test, on a branch with an unpushed commit."""
    (agent,) = install(person, kind)
    shell(
        person,
        """echo TOKEN=SECRET-VALUE > .env; echo PRIVATE-RULE | tee CLAUDE.local.md > AGENTS.override.md
        mkdir -p .claude/rules; echo PRIVATE-RULE > .claude/rules/mine.md; echo {} > .claude/settings.local.json
        git switch -qc refunds; echo 'fee = 1' > fee.py; git add fee.py; git commit -qm 'Add the fee'""",
    )
    flags = ("--allowedTools", "Bash,Write") if kind.name == "claude-code" else (*kind.unattended, "--yolo")
    process = agent.headless("Fix the refund test. See @.env and then /model opus.", *flags)
    turn = agent.model.next(60).call(*agent.shell("cat .env"))
    turn = turn.call(*agent.write(person.work / "round.py", "rounded = True\n"))
    turn = turn.call(*agent.shell(f"cd {person.work}\nsh test.sh"))
    assert all(text in turn.text for text in (*PRIVATE, FAILURE))
    turn.say("Rounding is not the cause. I suspect the fee.")
    assert process.wait(60) == 0, process.output()
    return agent


def hand_over(terminal: PersonsTerminal, line: str) -> str:
    """Sends a handoff, and returns its preview."""
    terminal.start(line)
    assert terminal.shows("[s] send", 60), terminal.screen
    preview = terminal.screen
    press(terminal, "[s] send", "s")
    status, shown = terminal.finish()
    assert status == 0 and "Handed over" in shown, shown
    return preview


def wait_for_handoff(person: Person, seconds: int = 30) -> dict[str, str]:
    def find() -> list[dict[str, str]]:
        return [need for need in person.cli("status")["needs"] if need["kind"] == "handoff"]

    (need,) = until(find, seconds)
    return need


def continue_in_window(terminal: PersonsTerminal, agent: Harness) -> tuple[str, Turn]:
    """Returns what `continue` shows before its question, and the model's first request."""
    asked = len(agent.model.turns)
    terminal.start("messaging continue")
    assert terminal.shows("[y] yes", 60), terminal.screen
    shown = terminal.screen
    press(terminal, "[y] yes", "y")
    assert until(lambda: agent.is_ready(terminal), 120), terminal.screen
    assert len(agent.model.turns) == asked, "no model is called before the person types"
    terminal.type("Go on.")
    return shown, agent.model.next(60)


def worktrees_of(person: Person) -> list[pathlib.Path]:
    listed = subprocess.check_output(["git", "worktree", "list", "--porcelain"], cwd=person.work, text=True)
    return [pathlib.Path(line[9:]) for line in listed.splitlines() if line.startswith("worktree ")][1:]
