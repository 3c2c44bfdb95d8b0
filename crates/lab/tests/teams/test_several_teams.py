"""Alice is in the teams lab and globex, each of which has a Bob."""

import json
import shutil
import subprocess

import pytest

from support.agents import can_wake, install, open_window
from support.harnesses import ClaudeCode, Codex, OpenCode, Pi, Qwen
from support.lab import BIN, DirectoryLab, Person, free_port, until
from support.teams import found_globex, in_folder, invitation, join_globex, sees_only, table_of
from support.why import PersonsTerminal, press, shell

OTHERS = [pytest.param(kind, marks=pytest.mark.long) for kind in (Codex, OpenCode, Pi, Qwen)]


def set_up(lab, kind, *folders):
    (agent,) = install(lab.alice, kind, flags=None)
    for folder in folders:
        agent.trust(in_folder(lab.alice, folder).work)
    lab.alice.cli("init", "--yes")
    return agent


def start(agent, person):
    agent.person = person
    return open_window(agent, person.work.name)


@pytest.mark.parametrize("kind", [ClaudeCode, *OTHERS], ids=lambda kind: kind.name)
def test_each_team_has_only_the_agents_of_its_folders(lab, kind):
    agent = set_up(lab, kind, "work", "client", "private")
    client, other_bob = join_globex(lab)
    lab.alice.cli("teams", "assign", "none", "../private")
    first, _ = start(agent, lab.alice), start(agent, client)
    hidden = agent.interactive(cwd=lab.alice.home / "private")
    assert sees_only(lab.bob, "work") and sees_only(other_bob, "client")

    for person, bob in ((lab.alice, lab.bob), (client, other_bob)):
        name = person.work.name
        person.mail(f"me/{name}", f"Greet Bob from {name}.")
        turn = agent.model.next(60)
        assert [one for one in ("work", "client") if f"Greet Bob from {one}." in turn.text] == [name]
        agent.use(turn, "send", to="bob/cli", text=f"Hello from {name}.").say()
        assert until(lambda bob=bob, name=name: bob.got(f"Hello from {name}.")) and can_wake(person, name)
    assert not lab.bob.got("Hello from client.") and not other_bob.got("Hello from work.")

    hidden.type("Which tools do you have?")
    turn = agent.model.next(60)
    assert "messaging_send" not in turn.text + json.dumps(turn.body.get("tools", []))
    assert "\\n\\nundefined" not in json.dumps(turn.body), "a plugin has added the instructions that it did not get"
    turn.say()

    other_bob.cli("dm", "alice", "Production is down.")
    assert kind is Qwen or (first.shows("for you in the team", 60) and first.shows("globex")), first.screen
    assert "Production" not in first.screen and not agent.model.has_request()
    assert sees_only(lab.bob, "work") and sees_only(other_bob, "client")


@pytest.mark.parametrize("kind", [ClaudeCode, pytest.param(Codex, marks=pytest.mark.long)], ids=lambda kind: kind.name)
def test_an_agents_shell_keeps_its_team_and_cannot_change_the_table(lab, kind):
    agent = set_up(lab, kind, "work", "client")
    flags = ("--allowedTools", "Bash") if kind is ClaudeCode else ("--yolo",)
    # It starts before its folder changes its team.
    lab.alice.cli("teams", "assign", "lab", "../client")
    window = agent.interactive(*flags, cwd=lab.alice.home / "client")
    assert sees_only(lab.bob, "client")
    _, other_bob = join_globex(lab)
    before = table_of(lab.alice).read_text()

    window.type("Go.")
    turn = agent.model.next(60).call(*agent.shell("messaging send bob/cli 'From the shell.'"))
    assert "outside this team" in turn.new and "does not act in another" in turn.new, turn.new
    assert window.shows("belongs to the team globex, but this agent stays in lab"), window.screen
    refused = lab.bob.run("send", "alice/client@desk", "From the former team.", "--wait=delivered")
    assert refused.returncode and sees_only(lab.bob) and not lab.bob.got("From the shell.")
    for line in (
        "messaging --in globex inbox",
        "messaging --in nosuch inbox",
        "messaging --home ~/.messaging/teams/2 inbox",
        "messaging teams assign lab --yes",
        "messaging teams",
    ):
        turn = turn.call(*agent.shell(f"{line} 2>&1 | head -1"))
        assert "forbidden" in turn.new and "globex" not in turn.new.replace("--in globex", ""), line
    turn.say()
    assert table_of(lab.alice).read_text() == before and sees_only(other_bob)


def test_why_finds_only_the_conversations_of_its_team(lab):
    agent = set_up(lab, ClaudeCode, "work", "client")
    lab.alice.cli("--home", lab.alice.home / ".messaging", "setup", "claude-code", "--add", "--yes")
    assert "--home" not in agent.settings.read_text()
    client, _ = join_globex(lab)
    process = agent.headless("CLIENT-REASON", "--allowedTools", "Write", cwd=client.work)
    agent.model.next(60).call(*agent.write(client.work / "price.py", "price = fetch_without_cache(item)\n")).say(
        "Done."
    )
    assert process.wait(60) == 0
    terminal = PersonsTerminal(client)
    shell(client, "git add .; git commit -qm Price")

    assert "CLIENT-REASON" in terminal.run("messaging why price.py:1 --full | cat")[1]
    assert "CLIENT-REASON" not in terminal.run("messaging --in lab why price.py:1 --full | cat")[1]
    assert "can be read" in terminal.run("messaging --in lab handoff bob --yes")[1].replace("\n", " ")


def test_the_person_sees_and_answers_every_team_from_any_folder(lab):
    log = lab.dir / "notifications"
    lab.alice.configure({"notify": {"command": ["/usr/bin/tee", "-a", str(log)]}})
    client, other_bob = join_globex(lab)
    Person(lab, "carol").cli("team", "join", "--label", "desk", stdin=invitation(other_bob, "carol"))
    other_bob.run("ask", "alice", "Is production down?", "--wait", "0")
    (need,) = until(lambda: lab.alice.cli("status")["otherTeams"][0]["needs"])
    assert until(lambda: log.exists() and '"title":"globex: bob' in log.read_text())

    terminal = PersonsTerminal(lab.alice)
    shown = terminal.run("messaging status")[1]
    assert "Needs you in globex" in shown and "messaging --in globex answer" in shown, shown
    terminal.start("messaging ui")
    assert terminal.shows("In globex: bob: Is production down?"), terminal.screen
    terminal.keys("T")
    assert terminal.shows("Team globex. Press T for lab."), terminal.screen
    terminal.keys("q")

    assert until(lambda: '"carol" is in the team globex' in lab.alice.run("send", "carol", "Hello.").stderr)
    for command in (["ask", "carol"], ["ask", "carol/cli"], ["task", "send", "carol/cli"]):
        assert "is in the team globex" in lab.alice.run(*command, "Hello.").stderr, command
    assert "outside its team" in lab.alice.run("spawn", "--cwd", client.work, "--", "true").stderr
    assert "name one of lab, globex" in lab.alice.run("--in", "glob", "status").stderr
    assert terminal.shows("ended") and terminal.run(f"messaging read {need['id']}")[0] == 0
    assert "add --in globex or --in lab" in lab.alice.run("reply", "It is back.").stderr
    lab.alice.cli("reply", need["id"][-4:], "It is back.")
    assert until(lambda: other_bob.got("It is back."))

    # A team that is down hides no other.
    lab.bob.cli("dm", "alice", "Lunch?")
    client.cli("--in", "globex", "daemon", "stop", "--yes")
    assert until(lambda: "1 chat message" in PersonsTerminal(client).run("messaging status")[1])
    assert "globex" in lab.alice.run("doctor").stdout
    lab.alice.cli("daemon", "start")
    assert client.cli("status")["teamName"] == "globex"


def test_a_damaged_table_stops_everything(lab):
    client, _ = join_globex(lab)
    table = table_of(lab.alice)
    event = json.dumps({"hook_event_name": "SessionStart", "session_id": "a", "cwd": str(client.work)})
    for text, cause in ((table.read_text().replace('"home": 2', '"home": two'), "line "), (None, "it is missing")):
        table.write_text(text) if text else table.unlink()
        for person in (lab.alice, client):
            for command in (["status"], ["send", "bob/cli", "Leaked."], ["init", "--yes"], ["daemon", "start"]):
                done = person.run(*command)
                assert done.returncode and f"{table}: {cause}" in done.stderr, done
        hook = client.run("hook", "claude-code", stdin=event)
        assert (hook.returncode, hook.stdout, hook.stderr) == (0, "", "")
        server = subprocess.run(
            [BIN / "messaging-mcp"],
            env=client.env,
            cwd=client.work,
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        assert server.returncode and str(table) in server.stderr
    assert not lab.bob.got("Leaked.")


def test_a_team_is_joined_backed_up_left_and_removed(lab):
    other_bob, client = found_globex(lab), in_folder(lab.alice, "client")
    spent = invitation(other_bob, "dave")
    Person(lab, "dave").cli("team", "join", "--label", "desk", stdin=spent)
    assert client.run("join", "-", "--yes", stdin=spent).returncode
    assert not table_of(lab.alice).exists() and not (lab.alice.home / ".messaging/teams").exists()

    (lab.dir / "line").write_text(invitation(other_bob))
    terminal = PersonsTerminal(client)
    assert "needs a folder" in terminal.run(f"(cd; messaging join - < {lab.dir}/line)")[1].replace("\n", " ")
    terminal.start(f"messaging join - < {lab.dir}/line")
    assert terminal.shows("Also join the team globex, for the agents in ~/client"), terminal.screen
    press(terminal, "Continue?", "y")
    assert terminal.finish()[0] == 0, terminal.screen

    backup = lab.dir / "backup"
    assert lab.alice.cli("snapshot", "--to", backup, "--with-keys")["unknown"] == []
    lab.alice.cli("uninstall", "--purge", "--yes")
    assert not (lab.alice.home / ".messaging").exists()
    shutil.copytree(backup, lab.alice.home / ".messaging")
    lab.alice.cli("daemon", "start")
    assert [person.cli("status")["status"]["team"]["name"] for person in (lab.alice, client)] == ["lab", "globex"]

    assert until(lambda: client.run("team", "leave", "--yes").returncode == 0)
    assert lab.alice.run("teams", "remove", "lab", "--yes").returncode
    removed = lab.alice.cli("teams", "remove", "globex", "--yes")["home"]
    assert "belongs to no team" in client.run("send", "bob/cli", "Leaked.").stderr
    assert lab.alice.cli("teams")["noTeam"] == [str(client.work)] and "otherTeams" not in lab.alice.cli("status")
    saved = lab.alice.cli("snapshot", "--to", lab.dir / "second", "--with-keys")
    assert "teams/2/identity.json" in [file["name"] for file in saved["files"]] and saved["unknown"] == []
    assert lab.alice.run("--home", removed, "daemon", "start").returncode == 0
    lab.alice.cli("uninstall", "--purge", "--yes")
    assert not (lab.alice.home / ".messaging").exists()


def test_a_second_home_is_adopted_and_each_hosted_relay_has_a_port(lab):
    other_bob, client = found_globex(lab), in_folder(lab.alice, "client")
    second = lab.alice.home / ".messaging-client"
    client.cli("--home", second, "join", "-", "--no-setup", "--yes", stdin=invitation(other_bob))
    other_bob.cli("dm", "alice", "From before.")
    (second / "notes.txt").write_text("Mine.")
    assert "notes.txt" in client.run("teams", "adopt", second, "--yes").stderr
    (second / "notes.txt").unlink()

    assert client.cli("teams", "adopt", second, "--yes")["name"] == "globex" and not second.exists()
    assert until(lambda: "From before." in client.run("chat", "bob").stdout)

    relays = []
    for name in ("initech", "hooli"):
        there = in_folder(lab.alice, name)
        there.cli("invite", "carol", "--new-team", name, "--address", "127.0.0.1", "--no-setup", "--yes")
        status = there.cli("status")["status"]
        assert status["team"]["name"] == name
        relays.append(status["relay"]["url"])
    assert relays == [f"wss://127.0.0.1:{port}/v1/connect" for port in (8445, 8446)]


@pytest.mark.long
@pytest.mark.parametrize("lab", [DirectoryLab], indirect=True)
def test_a_key_directory_and_a_team_share_a_computer(lab):
    port = free_port()
    relay = ["--listen", f"127.0.0.1:{port}", "--db", lab.dir / "team.db", "--genesis-allow", "any"]
    subprocess.Popen([BIN / "messaging-relay", *relay], stderr=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    directory, lab.port = lab.port, port
    other_bob, client = found_globex(lab), in_folder(lab.alice, "client")
    client.cli("join", "-", "--no-setup", "--yes", stdin=invitation(other_bob))
    assert [team["name"] for team in client.cli("teams")["teams"]] == ["127-0-0-1", "globex"]

    at_work = in_folder(other_bob, "employer")
    shown = at_work.cli("login", f"127.0.0.1:{directory}", "--new-team", "employer", "--yes", "--no-wait")
    assert shown["userCode"] and at_work.cli("status")["status"]["realm"]["kind"] == "directory"
    assert other_bob.cli("status")["status"]["team"]["name"] == "globex"
