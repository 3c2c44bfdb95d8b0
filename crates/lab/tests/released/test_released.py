"""The programs of each released commit work with today's. `.ci/run released` builds them."""

import contextlib
import json
import pathlib
import re
import sqlite3
import subprocess

import pytest

from support.agents import install
from support.devices import add_device, in_terminal, link
from support.harnesses import ClaudeCode, Codex
from support.lab import BIN, CHECKOUT, DirectoryLab, Lab, Person, Window, until
from support.mcp_host import McpHost
from support.organisation import receives, send
from support.peer import Peer, jcs, mail
from support.released import RELEASED, switch
from support.servers import Postgres, get
from support.shares import answers, ask, open_shop, share

CLASSICAL = ["22670d1", "797eb4b6", "f5648666"]
POST_QUANTUM = ["7eabbb7f", "2d18ae39", "c68df36a", "37716577", "99c3fbd2"]
# These have no linked chats, and their directories store no post-quantum keys.
BEFORE_0_4 = [*CLASSICAL, "7eabbb7f", "2d18ae39"]


@pytest.fixture(params=CLASSICAL + POST_QUANTUM)
def programs(request):
    return RELEASED / request.param


def join_carol(lab, programs):
    """Adds Carol to the team, with these programs. Alice is open to her."""
    carol = Person(lab, "carol", programs=programs)
    carol.cli("team", "join", "--label", "old", stdin=lab.alice.cli("team", "invite", "carol")["ticket"] + "\n")
    carol.welcome("alice")
    lab.alice.welcome("carol")
    return carol


def classical(person):
    return person.cli("status")["status"]["encryption"]["classical"]


def queue(sender, recipient, text):
    """Stops the recipient's daemon, sends mail, and returns the envelope that waits at the relay."""
    recipient.cli("daemon", "stop", "--yes")
    sent = sender.cli("send", f"{recipient.name}/cli", text)["envelopeId"]
    assert sender.reaches(sent, "relayed")
    with contextlib.closing(sqlite3.connect(sender.lab.dir / "relay.db")) as relay:
        (envelope,) = relay.execute("SELECT env FROM queue WHERE id = ?", [sent]).fetchone()
    return json.loads(envelope)


def test_a_released_asker_gets_an_answer_from_a_share(lab, programs):
    carol = join_carol(lab, programs)
    agent = open_shop(lab.bob, ClaudeCode)
    assert lab.bob.knows("carol/cli")
    share(lab.bob, "carol", agent)

    assert answers(agent, ask(carol))


@pytest.mark.parametrize("kind", [ClaudeCode, Codex])
@pytest.mark.parametrize("programs", ["c68df36a", "37716577", "99c3fbd2"], indirect=True)
def test_a_released_share_answers_after_an_upgrade(lab, programs, kind):
    carol = join_carol(lab, programs)
    agent = open_shop(carol, kind)
    assert carol.knows("alice/cli")
    share(carol, "alice", agent)

    switch(carol, BIN)
    carol.cli("daemon", "restart", "--yes")
    assert answers(agent, ask(lab.alice, address="carol/work-ask"))


def test_released_clients_work_with_this_daemon(lab, programs):
    bob = lab.bob
    switch(bob, programs)
    old, new = (subprocess.check_output([folder / "messagingd", "--version"]) for folder in (programs, BIN))
    assert old != new
    for command in ("inbox", "agents", "notices", "request list", "contact list", "task list", "team list", "sent"):
        bob.cli(*command.split())

    bob.trust(lab.alice)  # or the inbox would withhold her text
    (agent,) = install(bob, ClaudeCode, flags=())
    assert str(programs) in agent.settings.read_text()
    agent.headless("Work.", "--allowedTools", "Bash,mcp__messaging")
    turn = agent.model.next(60)
    lab.alice.mail("bob/mcp", "from-today")
    turn = agent.use(turn, "inbox")
    assert "from-today" in turn.text
    agent.use(turn, "send", to="alice/cli", text="from-then").say()
    assert until(lambda: lab.alice.got("from-then"))


def test_a_released_relay_carries_the_largest_xwing_envelope(programs):
    with Lab(relay_programs=programs) as lab:
        peer = Peer(lab.alice.cli("team", "invite", "carol")["ticket"])
        lab.alice.welcome("carol")
        sent = peer.send(mail("x" * (524_288 - len(jcs(mail(""))))))
        assert len(sent["body"]) == 699_072
        assert peer.receive("receipt") == {"ref": sent["id"], "stage": "delivered"}


@pytest.mark.parametrize("programs", CLASSICAL, indirect=True)
def test_a_released_daemon_reads_padded_mail_and_is_post_quantum_after_an_upgrade(lab, programs):
    alice = lab.alice
    carol = join_carol(lab, programs)
    carol.mail("alice/cli", "classical")
    assert alice.got("classical") and alice.knows("carol/cli")

    envelope = queue(alice, carol, "padded")
    assert "xwing" not in envelope and len(envelope["body"]) == 704
    carol.cli("daemon", "start")
    assert until(lambda: carol.got("padded"))
    assert "post-quantum to 2 of 3 devices" in alice.run("status").stdout
    assert "but not to carol@old" in alice.run("doctor").stdout

    queue(alice, carol, "during the upgrade")
    switch(carol, BIN)
    carol.cli("daemon", "start")
    assert until(lambda: carol.got("during the upgrade"))
    assert classical(alice) == ["carol@old"]

    carol.cli("identity", "rotate-enc", "--yes")
    assert until(lambda: classical(alice) == [])
    assert "xwing" in queue(alice, carol, "hybrid")
    carol.cli("daemon", "start")
    assert until(lambda: carol.got("hybrid"))


def current_key(identity):
    """Returns `None` if the daemon has overwritten the file's old copy while it was being read."""
    with contextlib.suppress(json.JSONDecodeError):
        return json.loads(identity.read_text())["enc"]


@pytest.mark.parametrize("programs", CLASSICAL, indirect=True)
def test_a_released_daemon_on_this_home_publishes_the_spare_key(lab, programs):
    alice, bob = lab.alice, lab.bob
    (identity,) = bob.home.rglob("identity.json")
    spare = json.loads(identity.read_text())["pending"]
    queued = queue(alice, bob, "unreadable")
    assert spare["spare"] and "xwing" in queued

    bob.cli("config", "set", "retention.transcriptDays", "365")
    switch(bob, programs)
    bob.cli("daemon", "start")
    assert until(lambda: classical(alice) == ["bob@desk"])
    assert until(lambda: current_key(identity) == spare["enc"])
    assert "bob@desk lost its post-quantum key" in json.dumps(alice.cli("notices"))
    assert alice.reaches(queued["id"], "rejected")

    alice.mail("bob/cli", "classical")
    assert bob.got("classical")


@pytest.mark.parametrize("programs", POST_QUANTUM, indirect=True)
def test_a_released_daemon_exchanges_post_quantum_mail_with_this_one(lab, programs):
    alice = lab.alice
    carol = join_carol(lab, programs)
    carol.mail("alice/cli", "from-then")
    assert alice.got("from-then") and alice.knows("carol/cli")

    assert "xwing" in queue(alice, carol, "from-today") and classical(alice) == []
    carol.cli("daemon", "start")
    assert until(lambda: carol.got("from-today"))


@pytest.mark.parametrize("released", ["sender", "receiver"])
def test_nothing_arrives_twice_after_the_relay_has_lost_the_receipts(lab, programs, released):
    alice, bob = lab.alice, lab.bob
    carol = join_carol(lab, programs)
    sender, receiver = (carol, bob) if released == "sender" else (alice, carol)
    receiver.welcome(sender.name)
    bob.welcome("carol")
    carol.run("inbox")
    assert sender.knows(f"{receiver.name}/cli")

    def chat(person, other):
        return person.cli("chat", other.name)["lines"]

    receiver.cli("daemon", "stop", "--yes")
    sender.cli("send", receiver.name, "chat once")
    queue(sender, receiver, "mail once")
    sender.cli("daemon", "stop", "--yes")
    receiver.cli("daemon", "start")
    assert until(lambda: receiver.got("mail once") and chat(receiver, sender))
    receiver.flush(bob if receiver is carol else alice)
    receiver.cli("daemon", "stop", "--yes")

    lab.relay.kill()
    lab.relay.wait()
    with contextlib.closing(sqlite3.connect(lab.database)) as database:
        database.executescript("DELETE FROM queue; DELETE FROM seen")
    lab.start_relay()
    receiver.cli("daemon", "start")
    sender.cli("daemon", "start")
    if sender is alice:
        assert until(lambda: chat(sender, receiver)[0]["state"] == "delivered", 100)
    sender.flush(receiver)

    assert [line["text"] for line in chat(receiver, sender)].count("chat once") == 1
    assert [item["preview"] for item in receiver.cli("inbox")["items"]].count("mail once") == 1


HERE = pathlib.Path(__file__).parent
COMMANDS = re.findall(r"^(\w.*?)(?: => (\w+))?$", (HERE / "every_command.txt").read_text(), re.MULTILINE)
ENDING_COMMANDS = ["daemon stop", "daemon restart", "uninstall"]
# A person does not run these against a daemon. The test of the tools runs `hook`.
OTHER_COMMANDS = ["completions", "man", "help", "demo", "config path", "hook", "tau hub", "tau spine"]
OTHER_COMMANDS += ["daemon install", "daemon uninstall", "keep-history"]


@pytest.fixture(params=[*CLASSICAL, *POST_QUANTUM, "today"])
def upgraded(request, lab):
    """Carol with today's clients, and whether her daemon is older. Today's daemon shows that the inputs are valid."""
    is_older = request.param != "today"
    carol = join_carol(lab, RELEASED / request.param if is_older else BIN)
    switch(carol, BIN)
    script = """git config --global user.name a; git config --global user.email a@example.org
        echo one > a; git add a; git commit -qm First; git clone -q --bare . ~/origin; git remote add origin ~/origin
        mkdir ~/bin; echo '#!/bin/sh' > ~/bin/claude; chmod +x ~/bin/claude"""
    subprocess.run(["sh", "-ec", script], cwd=carol.work, env=carol.env, check=True)
    carol.env |= {"PATH": f"{carol.home}/bin:{carol.env['PATH']}", "TAU_NET_ALLOW_INSECURE": "1"}
    return carol, is_older


def test_the_list_of_commands_is_complete():
    documented = re.findall(r"^#+ messaging (.+)$", (CHECKOUT / "docs/reference/cli.md").read_text(), re.MULTILINE)
    lines = [line for line, _ in COMMANDS] + ENDING_COMMANDS + OTHER_COMMANDS
    assert len(documented) > 100
    assert [name for name in documented if not any(f"{line} ".startswith(f"{name} ") for line in lines)] == []


def new_request(alice, carol):
    """Sends Carol mail that waits for her approval, and returns the request's id."""
    sent = alice.cli("send", "carol/cli", "May I?")["envelopeId"]
    assert alice.reaches(sent, "held")
    return max(request["id"] for request in carol.cli("request", "list")["requests"])


def outcome(person, line, runs):
    """Returns a command's output, and its result as every_command.txt writes it."""
    if runs or "--act" in line:
        timed = f"timeout --foreground {1 if runs else 20} messaging --yes {line}; echo status $?"
        window = Window(person.lab, ["sh", "-c", timed], person.env, person.work)
        assert window.shows("ENDED")
        return window.screen, {"status 0": "", "status 124": "runs"}.get(window.screen.splitlines()[-2], "failed")

    done = person.run("--yes", *line.split())
    codes = re.findall(r"^([a-z_]+): ", done.stderr, re.MULTILINE) or ["failed"]
    return done.stdout + done.stderr, {0: "", 8: "waits"}.get(done.returncode, codes[-1])


def test_every_command_works_with_an_older_daemon_or_says_to_restart_it(lab, upgraded):
    carol, is_older = upgraded
    lab.alice.cli("team", "role", "carol@old", "admin", "--yes")
    lab.bob.welcome("carol")
    carol.cli("grant", "set", "alice", "--ask=request", "--yes")
    executor = McpHost(lab.bob)
    assert carol.knows("bob/mcp") and lab.alice.knows("carol/cli")
    values = {
        "REQUEST": lambda: new_request(lab.alice, carol),
        "TASK": lambda: carol.cli("task", "list")["tasks"][0]["id"],
        "INVITE": lambda: carol.cli("team", "invite", "erin")["inviteId"],
        "RELAY": lambda: f"ws://127.0.0.1:{lab.port}/v1/connect",
    }

    wrong = []
    for line, expected in COMMANDS:
        filled = re.sub("|".join(values), lambda name: values[name[0]](), line)
        output, result = outcome(carol, filled, expected == "runs")
        may_refuse = is_older and line not in ("request list", "allow REQUEST", "deny REQUEST", "agents list")
        if (result != expected or "parameter" in output) and not (may_refuse and "daemon restart" in output):
            wrong.append(f"{line} => {result}: {output}")
    executor.server.kill()
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize("line", ENDING_COMMANDS)
def test_a_command_ends_an_older_daemon(lab, programs, line):
    carol = Person(lab, "carol", programs=programs)
    pid = carol.cli("api", "daemon.status")["pid"]
    switch(carol, BIN)
    carol.cli(*line.split(), "--yes")
    assert until(lambda: pid not in lab.processes())


@pytest.mark.parametrize("is_trusted", [True, False], ids=["trusted", "guarded"])
def test_every_tool_works_with_an_older_daemon_or_says_to_restart_it(lab, upgraded, is_trusted):
    carol, is_older = upgraded
    lab.bob.welcome("carol")
    if is_trusted:
        carol.trust(lab.alice)
    executor = McpHost(lab.bob)
    assert carol.knows("bob/mcp")
    carol.cli("channel", "create", "ops")
    agent = McpHost(carol, "--workers", "--channel=ops")
    mail = lab.alice.mail("carol/mcp", "Hello")
    task = lab.alice.cli("send", "carol/mcp", "Work", "--task", "--wait=delivered")["taskId"]
    given = agent.tool("send", to="bob/mcp", text="Work", ask=True)["taskId"]
    calls = [
        ("contacts", {}),
        ("send", {"to": "alice/cli", "text": "Why?", "wait": 1, "files": [{"name": "a", "content": "b"}]}),
        ("task_cancel", {"taskId": given}),
        ("note", {"title": "Work"}),
        ("spawn", {"harness": "claude-code", "prompt": "Work"}),
        ("workers", {"action": "list"}),
        ("search", {"query": "Hello"}),
        ("tasks", {}),
        ("inbox", {}),
        ("read", {"id": mail}),
        ("read", {"id": task}),
        ("send", {"to": "alice/cli", "replyTo": mail, "text": "Hello"}),
        ("task_update", {"taskId": task, "state": "completed"}),
    ]
    listed = {tool["name"] for tool in agent.request("tools/list")["tools"]}
    assert listed == {"messaging_why", *(f"messaging_{name}" for name, _ in calls)}

    # An older daemon cannot say whose turn it is, so the hook refuses this tool.
    why = agent.hook(agent.event("PreToolUse", tool_name="mcp__messaging__messaging_why", tool_input={"place": "a"}))
    assert ("messaging doctor" in why) == is_older

    # Like Claude Code, or the window would be refused a guarded sender's text.
    agent.hook(agent.event("PreToolUse", tool_name="mcp__messaging__messaging_contacts", tool_input={}))
    errors = [(name, agent.tool(name, **arguments).get("error")) for name, arguments in calls]
    executor.server.kill()
    wrong = [(name, error) for name, error in errors if error and not (is_older and error["code"] == "daemon_mismatch")]
    assert not wrong, "\n".join(f"{name}: {error['message']}" for name, error in wrong)


@pytest.mark.parametrize("programs", BEFORE_0_4, indirect=True)
def test_a_released_daemon_ignores_history_signals_and_hides_copies_after_a_downgrade(lab, programs):
    alice = lab.alice
    laptop = add_device(lab, "alice", "laptop", programs)
    link(alice, "laptop")
    alice.cli("send", "bob", "from the desk")
    alice.cli("channel", "create", "ops")
    alice.cli("api", "channel.repair", '{"name": "ops", "add": ["bob"], "remove": []}', "--yes")
    assert until(lambda: lab.bob.run("send", "#ops", "first").returncode == 0)
    lab.bob.cli("send", "#ops", "second")
    assert until(lambda: "second" in laptop.run("chat", "#ops").stdout)
    assert until(lambda: "inbound.rejected" in laptop.run("daemon", "logs").stdout)
    assert [chat["conversation"] for chat in laptop.cli("chat")["conversations"]] == ["channel:ops"]

    switch(laptop, BIN)
    assert "-- new --" in in_terminal(laptop, "messaging chat '#ops'")
    assert laptop.cli("chat")["conversations"][0]["unread"] == 0
    laptop.cli("daemon", "restart", "--yes")
    link(laptop, "desk")
    assert until(lambda: "from the desk" in laptop.run("chat", "bob").stdout)

    for days, starts in (("0", False), ("365", True)):
        switch(laptop, BIN)
        laptop.cli("daemon", "stop", "--yes")
        laptop.cli("config", "set", "retention.transcriptDays", days)
        switch(laptop, programs)
        assert (laptop.run("daemon", "start").returncode == 0) == starts
    assert laptop.cli("chat", "bob")["lines"] == [] and "second" in laptop.run("chat", "#ops").stdout


class PostgresDirectoryLab(DirectoryLab):
    def _begin(self):
        self.database = Postgres(self).url.replace("relay@", "admin@")
        super()._begin()

    def start_relay(self):
        super().start_relay(
            MESSAGING_RELAY_STH_WITNESS=str(self.dir / "witness"), MESSAGING_RELAY_FILES=str(self.dir / "files")
        )
        assert until(lambda: "standby" not in get(f"http://127.0.0.1:{self.port}/readyz")[1])


def exchange(one, other, text):
    """Each writes into their chat, and the other reads it."""
    for sender, reader in [(one, other), (other, one)]:
        line = f"{text}, says {sender.name}"
        send(sender, reader.name, line)
        assert receives(reader, sender.name, line), reader.run("doctor").stdout


@pytest.mark.parametrize(
    ("programs", "kind"),
    [(commit, DirectoryLab) for commit in BEFORE_0_4]
    + [(commit, PostgresDirectoryLab) for commit in ("797eb4b6", "2d18ae39")],
    indirect=["programs"],
)
def test_a_released_directory_is_upgraded_and_downgraded(programs, kind):
    with kind(relay_programs=programs) as lab:
        alice, bob, carol = lab.alice, lab.bob, Person(lab, "carol", programs=programs)
        lab.sign_in(carol)
        exchange(alice, carol, "through the old relay")
        assert len(classical(alice)) == 3

        lab.relay_programs = BIN
        lab.start_relay()
        exchange(alice, bob, "through the new relay")
        for person in (alice, bob):
            person.cli("identity", "rotate-enc", "--yes")
        assert until(lambda: len(classical(alice)) == 1 and not classical(bob), 60)
        exchange(alice, bob, "hybrid")
        exchange(alice, carol, "to the X25519 half")

        lab.relay_programs = programs
        lab.start_relay()
        exchange(alice, bob, "with the keys that we know")
        exchange(bob, carol, "through the old relay again")
        assert len(classical(alice)) == 1
        assert "no longer stores post-quantum keys" in json.dumps(alice.cli("notices"))


@pytest.mark.parametrize("kind", [DirectoryLab, PostgresDirectoryLab])
@pytest.mark.parametrize("programs", ["c68df36a", "37716577", "99c3fbd2"], indirect=True)
def test_a_released_directory_stays_post_quantum_through_an_upgrade_and_a_downgrade(programs, kind):
    with kind(relay_programs=programs) as lab:
        carol = Person(lab, "carol", programs=programs)
        lab.sign_in(carol)
        exchange(lab.alice, carol, "through the old relay")

        for relay_programs, text in [(BIN, "after the upgrade"), (programs, "after the downgrade")]:
            lab.relay_programs = relay_programs
            lab.start_relay()
            exchange(lab.alice, carol, text)
            assert classical(lab.alice) == []


@pytest.mark.parametrize("programs", ["c68df36a"], indirect=True)
def test_a_released_daemon_keeps_a_withdrawn_message_and_opens_a_home_with_deletions(lab, programs):
    alice = lab.alice
    carol = join_carol(lab, programs)
    carol.mail("alice/cli", "quince")
    assert alice.got("quince")
    sent = alice.cli("send", "carol", "wrong")["id"]

    assert until(lambda: "carol@old: runs an older version" in alice.run("withdraw", sent, "--yes").stdout)
    assert alice.run("withdraw", sent).returncode == 1
    assert [line["text"] for line in carol.cli("chat", "alice")["lines"]] == ["wrong"]

    # A start indexes the mail, so that deleting it rewrites the index.
    alice.cli("daemon", "restart", "--yes")
    alice.cli("delete", alice.cli("inbox", "--all")["items"][0]["id"], "--yes")
    alice.cli("daemon", "stop", "--yes")
    switch(alice, programs)
    alice.cli("daemon", "start")
    assert [line["text"] for line in alice.cli("chat", "carol")["lines"]] == ["alice withdrew a message"]
    carol.mail("alice/cli", "quince again")
    assert until(lambda: "quince again" in alice.run("mail", "search", "quince").stdout)


def test_search_works_across_upgrades_and_downgrades(lab):
    older = RELEASED / "c68df36a"
    carol = join_carol(lab, older)

    def finds(query, count):
        commands = (["search"], ["mail", "search"])
        return until(lambda: all(len(carol.cli(*command, query)["hits"]) == count for command in commands))

    for count, programs in enumerate([older, BIN, older, BIN], 1):
        lab.alice.cli("send", "carol", f"Straße café {count}")
        lab.alice.mail("carol/cli", f"Straße café {count}")
        assert finds("straße café", count)

        carol.cli("daemon", "stop", "--yes")
        switch(carol, programs)
        carol.cli("daemon", "start")
        assert finds("straße café", count)
        assert programs == older or finds("STRASSE cafe", count)
