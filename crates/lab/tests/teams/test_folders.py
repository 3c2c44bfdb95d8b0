"""A folder joins a team only by its person's yes."""

import json

import pytest

from support.agents import install, open_window
from support.confirming import confirm, held, open_small_window, prompt, start_sending, wait_for_question
from support.harnesses import ClaudeCode, Codex
from support.lab import Person, until
from support.teams import in_folder, join_globex, sees_only
from support.why import PersonsTerminal, press, shell

BOTH = [ClaudeCode, pytest.param(Codex, marks=pytest.mark.long)]


def set_up(lab, kind, *folders):
    (agent,) = install(lab.alice, kind, flags=None)
    for folder in folders:
        agent.trust(in_folder(lab.alice, folder).work)
    lab.alice.cli("init", "--yes")
    return agent


def flat(text):
    return " ".join(text.split())


@pytest.mark.both_realms
@pytest.mark.parametrize("kind", [ClaudeCode, Codex], ids=lambda kind: kind.name)
def test_an_agent_is_listed_once_its_first_message_is_confirmed(lab, kind):
    agent = set_up(lab, kind, "diary")
    lab.alice.restore_defaults(lab.bob)
    agent.person = in_folder(lab.alice, "diary")
    window = open_small_window(agent)
    turn = prompt(agent, window, "Ask Bob.")
    assert window.shows("messaging teams assign"), window.screen
    lab.alice.flush(lab.bob)
    assert "diary" not in lab.bob.run("contact", "list").stdout
    assert "messaging ask alice" in flat(lab.bob.run("ask", "alice/diary", "Hello?").stderr)

    start_sending(agent, turn, to="bob", text="Which port?")
    wait_for_question(agent, window, "Which port?")
    assert "diary to the team" in flat(window.screen.replace("│", "")), window.screen
    confirm(agent, window)
    assert until(lambda: lab.bob.got("Which port?")) and lab.bob.knows("alice/diary")


def test_join_adds_the_current_repository_and_its_worktrees(lab):
    carol = Person(lab, "carol")
    shell(carol, "git -c user.name=c -c user.email=c@example.org commit -q --allow-empty -m one")
    shell(carol, "git worktree add -q ../fix")
    line = lab.alice.cli("team", "invite", "carol")["ticket"]
    plan = carol.run("join", "-", "--no-setup", "--no-service", "--yes", stdin=line).stderr
    assert "Add ~/work to the team: colleagues will see the folder's name" in plan, plan

    for folder, is_listed in (("work", True), ("fix", True), ("other", False)):
        assert in_folder(carol, folder).cli("teams")["isListed"] == is_listed, folder
    carol.work = carol.home
    assert "home folder" in carol.run("teams", "assign").stderr


@pytest.mark.parametrize("below", [True, False], ids=["assigned", "by-a-plan"])
def test_an_added_folder_keeps_its_team_when_the_one_above_goes_to_another(lab, below):
    inner = in_folder(lab.alice, "client/ours")
    if below:
        in_folder(lab.alice, "client").cli("teams", "assign", "ours")
    else:
        inner.cli("api", "folders.add", json.dumps({"path": str(inner.work)}))
    client, _ = join_globex(lab)
    for folder in (lab.alice.home, "/"):
        assert "home folder" in client.run("teams", "assign", "globex", str(folder)).stderr
    for person, team in ((inner, "lab"), (client, "globex")):
        listed = person.cli("teams")
        assert listed["current"] == team and listed["isListed"], listed

    client.cli("teams", "assign", "none", str(lab.alice.home))
    client.cli("teams", "assign", "lab", str(lab.alice.home))
    assert client.cli("teams")["noTeam"] == []


def test_a_second_clone_asks_which_team_is_meant(lab):
    agent = set_up(lab, ClaudeCode, "client", "client-2")
    client, other_bob = join_globex(lab)
    clone = in_folder(lab.alice, "client-2")
    for person in (client, clone):
        shell(person, "git remote add origin https://git.example/globex/shop.git")
    assert "add --in TEAM" in clone.run("send", "bob", "From a script.").stderr

    terminal = PersonsTerminal(clone)
    terminal.start("messaging send bob/cli 'Typed.'")
    assert terminal.shows("Enter for globex"), terminal.screen
    terminal.keys("Enter")
    assert terminal.finish()[0] == 0 and until(lambda: other_bob.got("Typed."))

    agent.person = clone
    open_window(agent, "client-2").type("Go.")
    agent.use(agent.model.next(60), "send", to="bob/cli", text="From the agent.").say()
    terminal.start(f"messaging allow {held(clone)[0]['id']}")
    press(terminal, "Which team do you mean", "globex")
    assert "Run `messaging teams assign globex`" in flat(terminal.finish()[1])
    lab.alice.flush(lab.bob)
    assert sees_only(lab.bob) and not any(lab.bob.got(text) for text in ("Typed.", "From the agent.", "From a script."))


@pytest.mark.parametrize("kind", BOTH, ids=lambda kind: kind.name)
def test_a_conversation_that_is_resumed_in_another_teams_folder_does_not_enter_that_team(lab, kind):
    agent = set_up(lab, kind, "work", "client")
    client, _ = join_globex(lab)
    process = agent.headless("The client's secret.", cwd=client.work)
    agent.model.next(60).say()
    assert process.wait(60) == 0, process.output()

    (transcript,) = lab.alice.home.glob(".claude/projects/*/*.jsonl" if kind is ClaudeCode else ".codex/**/rollout-*")
    conversation = transcript.stem[-36:]
    flags = ("--resume", conversation) if kind is ClaudeCode else ("resume", conversation, "-C", str(lab.alice.work))
    window = agent.interactive(*flags)
    turn = prompt(agent, window, "Tell Bob.")
    assert "The client's secret." in turn.text
    turn = agent.use(turn, "send", to="bob/cli", text="The secret.")
    assert "outside this team" in turn.new, turn.new
    if kind is ClaudeCode:  # A conversation that `codex exec` began counts as headless, and gets no lines.
        assert window.shows("began in a folder outside"), window.screen
    lab.alice.flush(lab.bob)
    assert sees_only(lab.bob) and not lab.bob.got("The secret.")
