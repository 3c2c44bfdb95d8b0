"""Alice's agent gives Bob's agent a task, which Bob has a worker do in a copy, and whose result he reviews."""

import pathlib

import pytest

from support.agents import install
from support.desk import Desk
from support.harnesses import ClaudeCode, Codex
from support.lab import until
from support.offers import workers
from support.views import need
from support.why import PersonsTerminal, press, shell
from support.worktrees import sh


def start_copy(lab, kind, by_agent=True):
    """Returns Bob's harness and terminal, and the worker's first request."""
    desk = Desk(lab, kind)
    lab.bob.restore_defaults(lab.alice)
    bob = PersonsTerminal(lab.bob)
    shell(lab.bob, "git commit -qm first")
    shell(lab.alice, f"git pull -q {lab.bob.work}")
    if by_agent:
        (hers,) = install(lab.alice, ClaudeCode)
        hers.use(hers.work()[1], "send", to="bob/mcp", ask=True, text="Add the tax.")
    else:
        lab.alice.cli("task", "send", "bob/mcp", "Add the tax.")
    choose_copy(lab, bob)
    return desk.agent, bob, desk.agent.model.next(60)


def choose_copy(lab, bob):
    need(lab.bob, "task")
    bob.start("messaging allow")
    assert bob.shows("do it in a copy of mcp", 60), bob.screen
    press(bob, "[n] deny", "c")
    press(bob, "Continue?", "y")
    status, shown = bob.finish()
    assert status == 0 and "has started" in shown, shown


def finish_with(lab, agent, turn, tax):
    folder = pathlib.Path(workers(lab)[-1]["cwd"])
    turn.call(*agent.write(folder / "tax.txt", f"{tax}\n")).say(f"The tax is {tax}.")
    assert until(lambda: "exited" in lab.bob.run("request", "show", need(lab.bob, "message")["id"]).stdout)
    assert tax in need(lab.bob, "message")["text"]


@pytest.mark.parametrize("kind", [ClaudeCode, pytest.param(Codex, marks=pytest.mark.long)], ids=lambda kind: kind.name)
def test_a_task_takes_one_choice_and_one_review(lab, kind):
    agent, bob, turn = start_copy(lab, kind)
    before = sh(lab.bob, "git status --short")
    assert "Add the tax." in turn.text and "Hello." not in turn.text
    assert lab.bob.cli("offer", "list")["offers"] == [] and "-copy" not in lab.alice.run("contact").stdout
    finish_with(lab, agent, turn, "20%")
    (task,) = lab.alice.cli("task", "list", "--all")["tasks"]

    attempts = [("ANTHROPIC_BASE_URL=http://127.0.0.1:9 ", "did not start")] if kind is ClaudeCode else []
    for variables, outcome in [*attempts, ("", "goes on")]:
        bob.start(f"{variables}messaging allow")
        assert bob.shows("[c] ask for a change") and "+20%" in bob.screen, bob.screen
        press(bob, "[c] ask", "c")
        press(bob, "What should the worker change?", "Make it 15%.")
        assert until(lambda: bob.keys("Enter") or "ended" in bob.screen[-40:], pause=0.5), bob.screen
        assert outcome in bob.screen, bob.screen
    turn = agent.model.next(60)
    assert "Make it 15%." in turn.new and "Add the tax." in turn.text
    finish_with(lab, agent, turn, "15%")
    assert "%" not in lab.alice.run("task", "show", task["id"]).stdout

    bob.start("messaging allow")
    press(bob, "[s] send", "s")
    assert until(lambda: "+15%" in lab.alice.run("diff", "bob/mcp").stdout), lab.alice.run("diff", "bob/mcp")
    shell(lab.alice, "git config user.name alice; git config user.email alice@example.org")
    lab.alice.cli("merge", task["id"], "--yes")
    assert (lab.alice.work / "tax.txt").read_text() == "15%\n"
    assert sh(lab.bob, "git status --short") == before and not agent.model.has_request()
    assert lab.bob.cli("status")["needs"] == []


@pytest.mark.long
def test_a_discarded_result_never_leaves(lab):
    agent, _, turn = start_copy(lab, ClaudeCode)
    finish_with(lab, agent, turn, "20%")
    lab.bob.cli("daemon", "restart", "--yes")
    lab.bob.cli("deny", need(lab.bob, "message")["id"], "--yes")

    (task,) = lab.alice.cli("task", "list", "--all")["tasks"]
    assert until(lambda: "declined" in lab.alice.run("task", "show", task["id"]).stdout)
    assert "%" not in lab.alice.run("task", "show", task["id"]).stdout


@pytest.mark.long
def test_a_patch_after_a_discarded_one_has_its_changes_too(lab):
    agent, bob, turn = start_copy(lab, ClaudeCode, by_agent=False)
    finish_with(lab, agent, turn, "20%")
    lab.bob.cli("allow", need(lab.bob, "message")["id"], "--yes")
    assert until(lambda: "+20%" in lab.alice.run("diff", "bob/mcp").stdout)

    (first,) = lab.alice.cli("task", "list", "--all")["tasks"]
    for tax, decision in (("15%", "deny"), ("10%", "allow")):
        lab.alice.cli("task", "reply", first["id"], f"Make it {tax}.")
        choose_copy(lab, bob)
        finish_with(lab, agent, agent.model.next(60), tax)
        lab.bob.cli(decision, need(lab.bob, "message")["id"], "--yes")
    assert until(lambda: "+10%" in lab.alice.run("diff", first["id"]).stdout), lab.alice.run("diff", first["id"])
