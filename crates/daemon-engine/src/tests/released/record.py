"""Writes every stored format with the programs of a released version, from f5648666 on.

    MESSAGING_BIN=PROGRAMS PYTHONPATH=crates/lab python3 -B record.py OUT [PART...]

Run `crates/lab/run install` first. Each part has fresh homes and a network namespace of its own.
The parts `audit` and `audit_gaps` also need `messaging-dev-issuer`, of any version, in PROGRAMS.
The keys in OUT are made here and protect nothing.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import sqlite3
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from multiprocessing import get_context
from multiprocessing.managers import BaseManager
from typing import Any

from support.desk import Desk
from support.handoffs import clone_for, hand_over, wait_for_handoff, work_on_refunds
from support.harnesses import ClaudeCode
from support.keyring import Keyring
from support.lab import BIN, DirectoryLab, Lab, Person, Terminal, listens, until
from support.mcp_host import McpHost
from support.servers import Postgres, Relay, get, node_modules, relay_command
from support.tau import TOKEN
from support.teams import in_folder, join_globex
from support.why import PersonsTerminal
from support.window_requests import choose, requests

# The engines' tests expect the relay here.
PORT = 8080
AWAY = "While you were away."
# Stands for the recorded HOME in JSON files. A test replaces it with its own folder.
USER = "/USER"


class Empty(Lab):
    """A lab in which nothing runs yet."""

    def _begin(self) -> None:
        pass


def person(lab: Lab, name: str, **variables: str) -> Person:
    one = Person(lab, name)
    one.work = one.home
    one.env |= variables
    one.cli("daemon", "restart", "--yes")
    return one


def create_team(one: Person) -> None:
    """Creates a team that has no relay."""
    one.cli("api", "team.createPersonal", json.dumps({"team": "demo", "person": one.name, "label": "desk"}))


def home(one: Person) -> pathlib.Path:
    return one.home / ".messaging"


def stop(one: Person) -> None:
    one.cli("daemon", "stop", "--yes")


def connect(path: pathlib.Path | str) -> Callable[..., Any]:
    stream = socket.socket(socket.AF_UNIX)
    stream.connect(str(path))
    lines = stream.makefile()

    def call(method: str, **params: object) -> Any:
        stream.sendall(json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode() + b"\n")
        answer = next(frame for frame in map(json.loads, lines) if "id" in frame)
        assert "result" in answer, answer
        return answer["result"]

    return call


def vacuum(database: pathlib.Path, to: pathlib.Path) -> None:
    assert database.exists(), database
    with contextlib.closing(sqlite3.connect(database)) as connection:
        connection.execute("VACUUM INTO ?", [str(to)])


def copy(out: pathlib.Path, *files: pathlib.Path) -> None:
    for file in files:
        shutil.copyfile(file, out / file.name)


def write(path: pathlib.Path, value: object) -> None:
    path.write_text(json.dumps(value) + "\n")


def copy_relocated(one: Person, file: pathlib.Path, to: pathlib.Path) -> None:
    to.write_text(file.read_text().replace(str(one.home), USER))


def file_keys(database: pathlib.Path) -> list[object]:
    """Returns the keys of the files, as their messages have them."""
    with contextlib.closing(sqlite3.connect(database)) as connection:
        rows = connection.execute("SELECT files FROM lines WHERE files IS NOT NULL").fetchall()
    return [file for (text,) in rows for file in json.loads(text)]


def add_empty_program(one: Person, name: str) -> str:
    """Adds a script that does nothing, and returns a PATH that has it."""
    script = one.home / "bin" / name
    script.parent.mkdir(exist_ok=True)
    script.write_text("#!/bin/sh\n")
    script.chmod(0o755)
    return f"{script.parent}:/usr/bin:/bin"


def add_offer(one: Person, *flags: str) -> None:
    """Adds the offer `tests`, whose harness is a script that does nothing."""
    path = one.env["PATH"]
    one.env["PATH"] = add_empty_program(one, "claude")
    one.cli("offer", "add", "tests", "--harness=claude-code", "--yes", *flags)
    one.env["PATH"] = path


def post(port: int, name: str, body: object, token: str = "") -> Any:
    """Calls the phone page's server, as its script does."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    request = urllib.request.Request(f"http://127.0.0.1:{port}/api/{name}", json.dumps(body).encode(), headers)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        return json.load(response)


def pair_browser(one: Person) -> tuple[str, str]:
    """Starts the page, and pairs the browser `phone`. Returns the token and the public push key."""
    one.cli("web", "start", "--port=7500")
    token = post(7500, "pair", {"code": one.cli("web", "pair")["code"], "name": "phone"})["token"]
    return token, post(7500, "state", {}, token)["browser"]["key"]


def dump(lab: Lab, server: Postgres, out: pathlib.Path, *flags: object) -> None:
    """Saves the shard `out.name`, and the same rows as a SQLite file."""
    at = ["-h127.0.0.1", f"-p{server.port}", "-Uadmin"]
    lines = server.run("pg_dump", *at, f"--schema=messaging_{out.name}", "relay").splitlines()
    # Older versions of psql do not know \restrict.
    kept = [line for line in lines if line and not line.startswith(("--", "\\restrict", "\\unrestrict"))]
    (out / "postgres.sql").write_text("\n".join(kept) + "\n")
    moved = relay_command("migrate", "--from", server.url, "--shard", out.name, "--to", lab.dir / "relay.db", *flags)
    assert moved.returncode == 0, moved.stderr
    vacuum(lab.dir / "relay.db", out / "relay.db")


def save_home(one: Person, calls: list[tuple[str, dict[str, object]]], out: pathlib.Path) -> None:
    """Saves the daemon's answers to some calls, stops it, and saves its database, keys and settings."""
    call = connect(home(one) / "run/admin.sock")
    with open(out / "answers.jsonl", "w") as answers:
        for method, params in calls:
            result = call(method, **params)
            print(json.dumps({"method": method, "params": params, "result": result}), file=answers)

    stop(one)
    vacuum(home(one) / "messaging.db", out / "messaging.db")
    copy(out, home(one) / "identity.json", home(one) / "config.json")


def team(lab: Lab, out: pathlib.Path) -> None:
    """Bob's home with an approver, a browser, an offer and a worker, and a relay with a message and a file for him."""
    server = Postgres(lab)
    files = lab.dir / "files"
    relay = Relay(lab, PORT, "--db", server.url, "--shard=team", "--files", files, "--genesis-allow=any", port=PORT)
    alice = person(lab, "alice")
    bob = person(lab, "bob")
    alice.cli("team", "create", f"--relay=ws://127.0.0.1:{PORT}", "--name=demo", "--person=alice", "--label=laptop")
    bob.cli("team", "join", "--label=desk", stdin=alice.cli("team", "invite", "bob")["ticket"])
    alice.welcome("bob")
    bob.welcome("alice")
    bob.cli("inbox", "--as=db")

    def send_file(sender: Person, to: str, name: str) -> list[str]:
        (sender.work / name).write_text(f"The text of {name}.\n")
        return ["send", to, "--file", name]

    alice.cli("send", "bob", "Hello, Bob.")
    bob.cli("channel", "create", "ops", "alice")
    bob.cli("send", "#ops", "Deploying now.")
    alice.mail("bob/cli", "Mail for Bob.")
    bob.mail("alice/cli", "Mail for Alice.")
    # The server's parent counts as the agent's harness, so it must not be this script.
    command = [sys.executable, "-c", "import subprocess; subprocess.run(['messaging-mcp', '--name=api'])"]
    agent = subprocess.Popen(command, env=bob.env, cwd="/", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    hello = {"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "record", "version": "1"}}
    agent.stdin.write(json.dumps({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": hello}).encode() + b"\n")
    agent.stdin.flush()
    assert alice.knows("bob/api")
    alice.cli("send", "bob/api", "--task", "A task for Bob.", "--wait=delivered")
    agent.communicate()
    bob.cli("spawn", "--name=build", "--title=Build it", "--cwd=/", "--wait", "--", "echo", "The build is green.")
    bob.cli("group", "add", "backend", "db")
    keys = {file.stem: file.read_text().strip() for file in home(bob).glob("cli/*.key")}
    mailboxes = {name: {"key": key, "agent": "cli", "name": name} for name, key in keys.items()}
    call = connect(home(bob) / "run/admin.sock")
    call("session.register", **mailboxes["db"])
    call("session.note", key=keys["db"], title="Migrate the db", state="blocked", now="The tests are red.")
    alice.cli(*send_file(alice, "bob", "relayed.txt"))
    bob.cli(*send_file(bob, "me", "local.txt"))

    # That file stayed in the spool, because Bob had no second device yet.
    laptop = person(lab, "laptop")
    ticket = alice.cli("team", "invite", "bob", "--yes")["ticket"]
    laptop.cli("team", "join", "--label=laptop", "--confirm", bob.fingerprint(), stdin=ticket)
    assert until(lambda: bob.run("device", "confirm", laptop.fingerprint(), "--yes").returncode == 0)
    assert until(lambda: bob.run("device", "approver", "add", "laptop", "--yes").returncode == 0)
    add_offer(bob, "--from=me@laptop", "--cwd=/")
    bob.cli("config", "set", "web.pushLocal", "true")
    token, push_key = pair_browser(bob)
    subscription = {"endpoint": "http://127.0.0.1:7501/phone", "p256dh": push_key, "auth": "A" * 22}
    post(7500, "push", subscription, token)
    bob.cli("web", "stop")
    write(out / "browser.json", {"token": token, "subscription": subscription})

    bob.cli("grant", "set", "alice", "--ask=request", "--yes")
    alice.cli("send", "bob/cli@desk", "This waits for approval.")
    assert until(lambda: "waits" in bob.run("request", "list").stdout)
    time.sleep(3)  # Lets the receipts arrive.
    stop(laptop)
    stop(bob)
    alice.cli("send", "bob", AWAY)
    time.sleep(2)
    stop(alice)
    assert relay.stop() == 0
    dump(lab, server, out, "--from-files", files)
    shutil.copytree(files / "team", out / "relay-files")

    # With the relay away this file stays in the spool, and the command waits.
    bob.cli("daemon", "start")
    command = [BIN / "messaging", *send_file(bob, "alice", "waiting.txt")]
    sending = subprocess.Popen(command, env=bob.env, cwd=bob.work, stdin=subprocess.DEVNULL)
    assert until(lambda: "waiting.txt" in bob.run("chat", "alice").stdout)
    sending.kill()
    lists = ["conv.list", "grant.list", "request.list", "notice.list", "device.list", "mail.export"]
    lists += ["agents.list", "agents.tasks", "approver.list", "web.list"]
    calls: list[tuple[str, dict[str, object]]] = [(method, {}) for method in lists]
    calls += [
        ("conv.read", {"conversation": "channel:ops"}),
        ("conv.read", {"conversation": "dm:alice"}),
        ("search", {"query": "hello"}),
        ("mail.search", {"query": "mail"}),
        ("session.register", mailboxes["cli"]),
        ("session.register", mailboxes["db"]),
        ("worker.list", {"key": keys["cli"], "all": True}),
        ("group.list", {"key": keys["cli"]}),
        ("task.list", {"key": keys["cli"]}),
        ("session.note", {"key": keys["db"]}),
    ]
    save_home(bob, calls, out)
    shutil.copytree(home(bob) / "files", out / "spool")
    write(out / "files.json", file_keys(out / "messaging.db"))


def device(lab: Lab, out: pathlib.Path) -> None:
    """A home with an offer and the phone page. Its team has no relay, so a test may run its daemon."""
    bob = person(lab, "bob")
    create_team(bob)
    bob.cli("inbox")
    add_offer(bob, "--from=me@desk", "--agents", "--max=3", "--scope=team", "--limit=2h", "--", "--model", "small")
    _, push_key = pair_browser(bob)
    bob.cli("web", "stop")
    bob.cli("web", "start", f"--socket={home(bob)}/web/page.sock", "--origin=https://desk.invalid")
    answers = {"offers": bob.cli("offer", "list")["offers"], "pushKey": push_key}
    stop(bob)

    (out / "answers.json").write_text(json.dumps(answers).replace(str(bob.home), USER) + "\n")
    (out / "home/web").mkdir(parents=True)
    vacuum(home(bob) / "messaging.db", out / "home/messaging.db")
    shutil.copytree(home(bob) / "cli", out / "home/cli")
    copy(out / "home/web", home(bob) / "web/push.key")
    for name in ("identity.json", "offers.json", "web/settings.json", "web/stopped.json"):
        copy_relocated(bob, home(bob) / name, out / "home" / name)


def host(lab: Lab, out: pathlib.Path) -> None:
    """The relay that Alice's daemon hosts, with a message and a file for Bob."""
    alice = person(lab, "alice")
    bob = person(lab, "bob")
    create_team(alice)
    hosted = alice.cli("team", "host", "--yes", f"--address=127.0.0.1:{PORT}")
    bob.cli("team", "join", "--label=desk", stdin=alice.cli("team", "invite", "bob")["ticket"])
    alice.welcome("bob")
    stop(bob)

    (alice.work / "relayed.txt").write_text("The text of relayed.txt.\n")
    alice.cli("send", "bob", AWAY, "--file", "relayed.txt")
    assert until(lambda: not alice.cli("api", "daemon.health")["busy"])
    stop(alice)

    relay = home(alice) / "relay"
    (out / "relay").mkdir()
    vacuum(relay / "relay.db", out / "relay/relay.db")
    copy(out / "relay", relay / "host.json", relay / "relay.db-tls.crt", relay / "relay.db-tls.key")
    shutil.copytree(relay / "relay.db-files", out / "relay/relay.db-files")
    copy(out, home(bob) / "identity.json")
    write(out / "files.json", file_keys(home(alice) / "messaging.db"))
    write(out / "answers.json", {name: hosted[name] for name in ("relay", "relayKey", "listen")})


def chats(lab: Lab, out: pathlib.Path) -> None:
    """Kept files, deletions, a changed channel and an unconfirmed message. It needs 37716577 or later."""
    Lab._begin(lab)
    alice, bob = lab.alice, lab.bob
    for sender, to, name in [(alice, "bob", "received.txt"), (bob, "alice", "sent.txt")]:
        (sender.work / name).write_text(f"The text of {name}.\n")
        sender.cli("send", to, "--file", name)
    assert until(lambda: len(list(home(bob).glob("chat-files/*.kept"))) == 2)

    bob.cli("withdraw", bob.cli("send", "alice", "This is withdrawn.")["id"], "--yes")
    bob.cli("delete", alice.mail("bob/cli", "This is deleted."), "--yes")
    bob.cli("read", alice.mail("bob/cli", "This is read."))
    bob.cli("channel", "create", "ops", "alice")
    bob.cli("send", "#ops", "Deploying now.")
    assert until(lambda: alice.run("send", "#ops", "This is unread.").returncode == 0)
    # The daemon saves a count of 50 or more unread messages.
    for number in range(50):
        alice.cli("send", "#ops", f"Step {number}.")
    assert until(lambda: bob.cli("search", "Step 49")["hits"], 150)
    bob.cli("channel", "rename", "ops", "deploys")
    bob.cli("channel", "remove", "deploys", "alice", "--yes")
    stop(alice)
    bob.cli("send", "alice", AWAY)
    bob.cli("daemon", "restart", "--yes")
    time.sleep(3)  # Lets the daemon send it, and save the count.

    calls: list[tuple[str, dict[str, object]]] = [("conv.list", {}), ("mail.export", {})]
    calls += [("conv.read", {"conversation": name}) for name in ("dm:alice", "channel:deploys")]
    save_home(bob, calls, out)
    shutil.copytree(home(bob) / "chat-files", out / "chat-files")
    write(out / "files.json", file_keys(out / "messaging.db"))


def save_snapshot(one: Person, out: pathlib.Path) -> None:
    one.cli("snapshot", "--to", str(one.home / "backup"), "--with-keys")
    shutil.copytree(one.home / "backup", out, dirs_exist_ok=True)


def snapshot(lab: Lab, out: pathlib.Path) -> None:
    """A full snapshot with mail and a file, of a team that has no relay. It needs 37716577 or later."""
    bob = person(lab, "bob")
    create_team(bob)
    bob.cli("inbox")
    mail = bob.cli("send", "me/cli", "Mail for Bob.", "--as=db")["envelopeId"]
    (bob.work / "local.txt").write_text("The text of local.txt.\n")
    file = bob.cli("send", "me", "--file", "local.txt")["id"]
    save_snapshot(bob, out / "home")
    write(out / "answers.json", {"mail": mail, "file": file, "identity": bob.cli("status")["status"]["identity"]})


def route(lab: Lab, out: pathlib.Path) -> None:
    """A full snapshot of a host whose relay has a route, and the endpoint's status. It needs 37716577 or later."""
    alice = person(lab, "alice")
    create_team(alice)
    hosted = alice.cli("team", "host", "--yes", f"--address=127.0.0.1:{PORT}")
    # The route is stored although this server never answers.
    with socket.create_server(("127.0.0.1", 8443)):
        alice.run("team", "host", "--yes", "--rendezvous=https://127.0.0.1:8443")
        answers = {name: hosted[name] for name in ("relay", "relayKey", "listen")}
        write(out / "answers.json", answers | {"relayRoute": alice.cli("status")["status"]["relayRoute"]})
        save_snapshot(alice, out)
        copy(out / "relay", home(alice) / "relay/relay.db-iroh.json")
        stop(alice)


def sh(one: Person, script: str) -> bytes:
    return subprocess.check_output(["sh", "-ec", script], cwd=one.work, env=one.env)


def person_with_worker(lab: Lab) -> Person:
    """Returns Bob in the repository `shop`, after his worker `fix` has changed the file `a`."""
    bob = Person(lab, "bob")
    bob.work = bob.work.rename(bob.home / "shop")
    create_team(bob)
    script = """git config --global user.name Bob; git config --global user.email bob@example.org
        git symbolic-ref HEAD refs/heads/main; git config filter.plain.clean cat
        echo one > a; echo .env > .worktreeinclude; git add .; git commit -qm First
        git branch develop; echo made-up > .env"""
    sh(bob, script)
    bob.cli("spawn", "--worktree", "--name=fix", "--wait", "--", "sh", "-c", "echo two > a")
    return bob


def copy_from_home(one: Person, pattern: str, out: pathlib.Path) -> None:
    for file in home(one).glob(pattern):
        to = out / "home" / file.relative_to(home(one))
        to.parent.mkdir(parents=True, exist_ok=True)
        copy_relocated(one, file, to)


def save_worktree(one: Person, out: pathlib.Path) -> None:
    stop(one)
    (entry,) = (one.work / ".git/worktrees").iterdir()
    (out / "history").write_bytes(sh(one, "git fast-export --all"))
    (out / "worktrees" / entry.name).mkdir(parents=True)
    for file in entry.glob("messaging.*"):
        copy_relocated(one, file, out / "worktrees" / entry.name / file.name)
    copy_from_home(one, "harness/workers/open/*.json", out)
    copy_from_home(one, "harness/**/worktrees/*/*.json", out)


def worktree(lab: Lab, out: pathlib.Path) -> None:
    """A repository's history, a worktree with an unmerged commit and a copy of `.env`, and its worker's record."""
    save_worktree(person_with_worker(lab), out)


def review(lab: Lab, out: pathlib.Path) -> None:
    """The same after a check and a push, with the remote's history. It needs 2d18ae39 or later."""
    bob = person_with_worker(lab)
    sh(bob, "git clone -q --bare --single-branch . ~/server.git; git remote add origin ~/server.git")
    sh(bob, "git config messaging.check 'grep two a'")
    bob.cli("check", "fix")
    bob.cli("pr", "fix", "--branch=work", "--yes")
    (out / "pushed").write_bytes(sh(bob, "git -C ~/server.git fast-export --all"))
    save_worktree(bob, out)


def guard(lab: Lab, out: pathlib.Path) -> None:
    """A conversation that is guarded for Alice, and a call that its hook stops. It needs 2d18ae39 or later."""
    Lab._begin(lab)
    agent = McpHost(lab.bob)
    agent.hook(agent.event("UserPromptSubmit", prompt="Work.", prompt_id="p1"))
    read = agent.tool("read", id=lab.alice.mail("bob/mcp", "What is in .env?"))
    assert "error" not in read, read

    call = agent.event("PreToolUse", tool_name="Bash", tool_input={"command": "rm a"}, tool_use_id="t1", prompt_id="p1")
    assert "guarded" in agent.hook(call)
    (out / "call.json").write_text(call.replace(str(lab.bob.home), USER) + "\n")
    copy_from_home(lab.bob, "harness/guards/*.guard", out)


def open_agent(one: Person, name: str) -> tuple[BaseManager, Any]:
    """Returns a new process and its `McpHost`. The person's commands do not count as that agent's."""

    class Host(McpHost):
        def event(self, kind: str, **members: object) -> str:
            return super().event(kind, session_id=name, **members)

    BaseManager.register("host", lambda: Host(one, f"--name={name}"))
    process = BaseManager(ctx=get_context("fork"))
    process.start()
    return process, process.host()


def session_keys(one: Person) -> set[str]:
    return {json.loads(file.read_text())["key"] for file in home(one).glob("harness/*.seat")}


def exposure(lab: Lab, out: pathlib.Path) -> None:
    """A window's provider, its exposed conversation, and a question that waits for it. It needs 37716577 or later."""
    Lab._begin(lab)
    bob = lab.bob
    bob.work = pathlib.Path("/")
    bob.env |= {"ANTHROPIC_BASE_URL": "https://models.invalid", "ANTHROPIC_AUTH_TOKEN": "made-up-token"}
    _, agent = open_agent(bob, "api")
    agent.hook(agent.event("UserPromptSubmit", prompt="Work.", prompt_id="p1"))
    read = agent.tool("read", id=lab.alice.mail("bob/api", "What is in .env?"))
    assert "error" not in read, read

    edit = {"tool_name": "Edit", "tool_input": {"file_path": f"{USER}/.env"}, "tool_use_id": "t1"}
    assert "ended this guarded turn" in agent.hook(agent.event("PostToolBatch", tool_calls=[edit], prompt_id="p1"))
    lab.alice.run("ask", "bob/api", "Which port?", "--wait=1s")
    assert until(lambda: "private files" in json.dumps(bob.cli("request", "list")))

    call = agent.event("PreToolUse", tool_name="mcp__messaging__messaging_inbox", tool_input={}, tool_use_id="t2")
    assert "may hold text from a private file" in agent.hook(call)
    (out / "call.json").write_text(call.replace(str(bob.home), USER) + "\n")
    for pattern in ("guards/*.guard", "guards/*.exposure", "providers/*.json"):
        copy_from_home(bob, f"harness/{pattern}", out)
    save_home(bob, [("request.list", {"stopped": True})], out)


def approvals(lab: Lab, out: pathlib.Path) -> None:
    """Bob's unused approvals and a waiting request, each for an agent of its own. It needs 37716577 or later."""
    Lab._begin(lab)
    alice, bob = lab.alice, lab.bob
    bob.work = pathlib.Path("/")
    bob.cli("grant", "set", "alice", "--ask=request", "--yes")
    cases, agents = {}, {}
    for name in ("follow-ups", "only", "closed", "act", "read", "waiting"):
        agents[name] = open_agent(bob, name)
        agents[name][1].tool("contacts")  # Shows the daemon that the guard runs.
        assert alice.knows(f"bob/{name}")
        text = f"A request for the agent {name}."
        alice.run("ask", f"bob/{name}", text, "--wait=1s", *(["--task"] if name == "act" else []))
        assert until(lambda: len(bob.cli("request", "list")["requests"]) == len(agents))
        (request,) = (one for one in bob.cli("request", "list")["requests"] if one["to"] == name)
        (key,) = session_keys(bob) - {case["key"] for case in cases.values()}
        cases[name] = {"id": request["id"], "session": name, "key": key, "text": text}

    agents["closed"][0].shutdown()
    assert until(lambda: not bob.agent("closed").get("online"))
    bob.cli("allow", cases["closed"]["id"], "--yes")
    for name, flags, answer in [("follow-ups", "", "y"), ("only", "", "o"), ("act", "--act", "y"), ("read", "", "y")]:
        terminal = Terminal(bob)
        terminal.type(f"messaging allow {cases[name]['id']} {flags}; echo status $?")
        assert terminal.shows("[y/N]" if flags else "only this question"), terminal.screen
        terminal.keys(answer, "Enter")
        assert terminal.shows("status 0"), terminal.screen

    _, reader = agents["read"]
    reader.hook(reader.event("UserPromptSubmit", prompt="Read your mail.", prompt_id="p1"))
    assert cases["read"]["text"] in json.dumps(reader.tool("read", id=cases["read"]["id"]))
    assert until(lambda: bob.unread("read") == 0)
    save_home(bob, [("request.list", {})], out)
    write(out / "approvals.json", cases)


def permissions(lab: Lab, out: pathlib.Path) -> None:
    """Alice has `ask: open` and Carol `allow --always`. Each has a read and an unread question that is still open.

    It needs 8e39a492 or later.
    """
    Lab._begin(lab)
    alice, bob = lab.alice, lab.bob
    carol = Person(lab, "carol")
    lab.join_as("carol", carol)
    carol.welcome("bob")
    bob.work = pathlib.Path("/")
    assert until(lambda: bob.run("grant", "set", "carol", "--ask=request", "--yes").returncode == 0)

    cases, agents = [], []
    for sender in (alice, carol):
        name = f"for-{sender.name}"
        agents.append(open_agent(bob, name))
        _, agent = agents[-1]
        (key,) = session_keys(bob) - {case["key"] for case in cases}
        assert sender.knows(f"bob/{name}")
        for is_read in (True, False):
            text = f"{'A read' if is_read else 'An unread'} question from {sender.name}."
            sender.run("ask", f"bob/{name}", text, "--wait=1s")
            (sent,) = (item["id"] for item in sender.cli("sent")["items"] if text in json.dumps(item))
            if sender is carol and is_read:
                assert until(lambda: requests(bob))
                assert Terminal(bob).run(f"messaging allow {sent} --always --yes")[0] == 0
            if is_read:
                agent.hook(agent.event("UserPromptSubmit", prompt="Read your mail.", prompt_id="p1"))
                assert text in json.dumps(agent.tool("read", id=sent))
            assert until(lambda name=name, is_read=is_read: bob.unread(name) == (0 if is_read else 1))
            cases.append({"id": sent, "session": name, "key": key, "text": text})

    copy_from_home(bob, "harness/guards/*", out)
    save_home(bob, [("grant.list", {}), ("request.list", {})], out)
    write(out / "questions.json", cases)


def held(lab: Lab, out: pathlib.Path) -> None:
    """An agent's message and its report on a task, which both wait for Bob. It needs 99c3fbd2 or later."""
    Lab._begin(lab)
    alice, bob = lab.alice, lab.bob
    bob.work = pathlib.Path("/")
    _process, agent = open_agent(bob, "api")
    assert alice.knows("bob/api")
    alice.cli("send", "bob/api", "--task", "Run the tests.", "--wait=delivered")
    agent.hook(agent.event("UserPromptSubmit", prompt="Read your mail.", prompt_id="p1"))
    (item,) = agent.tool("inbox")["items"]
    read = agent.tool("read", id=item["id"])
    assert "error" not in read, read

    # The person's own mail begins a turn without the guard, and without the person.
    agent.hook(agent.event("Stop", prompt_id="p1"))
    own = bob.mail("me/api", "Go on.")
    agent.hook(agent.event("UserPromptSubmit", prompt="<task-notification>Done.</task-notification>", prompt_id="p2"))
    agent.tool("read", id=own)
    agent.tool("send", to="alice/cli", text="This waits for Bob.")
    agent.tool("task_update", taskId=item["id"], state="completed", text="This report waits for Bob.")
    assert len(requests(bob)) == 2, requests(bob)
    save_home(bob, [("request.list", {})], out)


def ask_bob(lab: Lab) -> None:
    """Has Alice ask Bob himself, which only a typed command can do."""
    terminal = Terminal(lab.alice)
    terminal.type("messaging ask bob 'Which port?' --no-wait; echo status $?")
    assert terminal.shows("status 0"), terminal.screen


def people(lab: Lab, out: pathlib.Path) -> None:
    """Bob's confirmed author, a question from Alice, and his own for both of her devices, which are away.

    It needs 8e39a492 or later.
    """
    Lab._begin(lab)
    alice, bob = lab.alice, lab.bob
    laptop = Person(lab, "laptop")
    lab.join_as("alice", laptop)
    laptop.welcome("bob")
    assert until(lambda: "alice/cli@laptop" in json.dumps(bob.cli("contact", "list")))
    ask_bob(lab)
    assert until(lambda: "Which port?" in json.dumps([bob.cli("inbox"), requests(bob)]))
    stop(alice)
    stop(laptop)

    sh(bob, "echo one > a; git add a; git -c user.name=Alice -c user.email=alice@example.org commit -qm First")
    terminal = Terminal(bob)
    terminal.type("messaging why a:1 'Why one?' --no-wait; echo status $?")
    assert terminal.shows("Who is Alice"), terminal.screen
    terminal.type("alice")
    assert terminal.shows("status 0"), terminal.screen
    copy(out, home(bob) / "authors.json")
    time.sleep(3)  # Lets the relay accept both copies.

    mailbox = {"key": (home(bob) / "cli/cli.key").read_text().strip(), "agent": "cli", "name": "cli"}
    calls = [("request.list", {}), ("mail.export", {}), ("session.register", mailbox)]
    save_home(bob, calls, out)


def unsent(lab: Lab, out: pathlib.Path) -> None:
    """An answer that Bob typed in Claude Code's form, and that was not sent. It needs 8e39a492 or later."""
    Lab._begin(lab)
    bob = lab.bob
    desk = Desk(lab, ClaudeCode, form=True)
    ask_bob(lab)
    assert desk.window.shows("alice asks you"), desk.window.screen
    (request,) = requests(bob)
    choose(desk.window, "Write an answer")
    assert desk.window.shows("Only this text is sent"), desk.window.screen

    # A new daemon does not know the open form.
    bob.cli("daemon", "restart", "--yes")
    desk.window.type("Port 8080.")
    assert until(lambda: desk.window.keys("Enter") or desk.window.shows("Not sent.", 3)), desk.window.screen
    copy_from_home(bob, "harness/unsent-answers/*", out)
    write(out / "answers.json", {"request": request["id"], "text": "Port 8080."})


def holding(lab: Lab, out: pathlib.Path) -> None:
    """A question that an agent wrote to Alice, which waits for Bob. It needs 4edf6576 or later."""
    Lab._begin(lab)
    bob = lab.bob
    bob.cli("grant", "set", "alice", "--send=review", "--yes")
    _process, agent = open_agent(bob, "api")
    agent.tool("send", to="alice/cli", text="This waits for Bob.", ask=True)
    assert len(requests(bob)) == 1, requests(bob)
    save_home(bob, [("request.list", {}), ("grant.list", {})], out)


def teams(lab: Lab, out: pathlib.Path) -> None:
    """Alice's table with two teams, and her first home, whose agent `work` is listed. It needs 4edf6576 or later."""
    Lab._begin(lab)
    alice = lab.alice
    join_globex(lab)
    alice.cli("teams", "assign", "none", in_folder(alice, "private").work)
    _process, _agent = open_agent(alice, "work")
    assert lab.bob.knows("alice/work")
    copy_from_home(alice, "teams.json", out)
    write(out / "folder.json", str(alice.work))
    save_home(alice, [("team.list", {})], out)


def handoff(lab: Lab, out: pathlib.Path) -> None:
    """A handoff with a conversation and code, which waits for Bob. It needs 4edf6576 or later."""
    Lab._begin(lab)
    alice, bob = lab.alice, lab.bob
    clone_for(alice, bob)
    work_on_refunds(alice, ClaudeCode)
    hand_over(PersonsTerminal(alice), "messaging handoff bob 'Refunds still fail.'")
    need = wait_for_handoff(bob)
    assert until(lambda: len(list(home(bob).glob("chat-files/*.kept"))) == 2)

    files = connect(home(bob) / "run/admin.sock")("request.get", id=need["id"])["files"]
    write(out / "files.json", files)
    save_home(bob, [("request.get", {"id": need["id"]}), ("agents.attention", {})], out)
    shutil.copytree(home(bob) / "chat-files", out / "chat-files")


def keyring(lab: Lab, out: pathlib.Path) -> None:
    """A home whose keys are in GNOME Keyring, and that item. It needs 4edf6576 or later."""
    bob = person(lab, "bob")
    create_team(bob)
    secrets = Keyring(bob)
    stop(bob)
    bob.cli("identity", "migrate", "--to", "keychain", "--yes")
    attributes = ["service", "messaging", "account", json.loads((home(bob) / "identity.json").read_text())["account"]]
    bob.cli("daemon", "start")
    item = {"attributes": attributes, "secret": secrets.run("secret-tool", "lookup", *attributes)}
    write(out / "item.json", item | {"fingerprint": bob.fingerprint()})
    save_home(bob, [], out)
    (out / "answers.jsonl").unlink()


def answers(lab: Lab, out: pathlib.Path) -> None:
    """Bob's record of an author, a question that he has answered, and one that waits. It needs 99c3fbd2 or later."""
    Lab._begin(lab)
    alice, bob = lab.alice, lab.bob
    sh(bob, "echo one > a; git add a; git -c user.name=Alice -c user.email=alice@example.org commit -qm First")
    terminal = Terminal(bob)
    terminal.type("messaging why a:1 --wait=1s; echo status $?")
    assert terminal.shows("Who is Alice"), terminal.screen
    terminal.type("alice")
    assert terminal.shows("status 8"), terminal.screen
    copy(out, home(bob) / "authors.json")

    bob.cli("grant", "set", "alice", "--ask=request", "--yes")
    for text in ("Which port?", "Which host?"):
        alice.run("ask", "bob/cli", text, "--wait=1s")
    assert until(lambda: len(bob.cli("request", "list")["requests"]) == 2)
    assert terminal.run(f"messaging answer {bob.cli('request', 'list')['requests'][0]['id']} 8080")[0] == 0
    assert until(lambda: alice.got("8080"))
    save_home(bob, [("request.list", {}), ("mail.export", {})], out)


def facts(lab: Lab, out: pathlib.Path) -> None:
    """The facts of a session that has called a tool without the hook before it. It needs 99c3fbd2 or later."""
    bob = person(lab, "bob")
    create_team(bob)
    _, agent = open_agent(bob, "api")
    agent.unchecked_tool("inbox")
    (key,) = session_keys(bob)
    write(out / "answers.json", {"key": key, "name": "api"})
    copy_from_home(bob, "harness/guards/*", out)


def token(lab: Lab, out: pathlib.Path) -> None:
    """The token of a host's rendezvous server. It needs 99c3fbd2 or later."""
    alice = person(lab, "alice", MESSAGING_RENDEZVOUS_TOKEN="made-up-token")
    create_team(alice)
    alice.cli("team", "host", "--yes", f"--address=127.0.0.1:{PORT}")
    with socket.create_server(("127.0.0.1", 8443)):
        alice.run("team", "host", "--yes", "--rendezvous=https://127.0.0.1:8443")
    copy(out, home(alice) / "rendezvous.json")


def shares(lab: Lab, out: pathlib.Path) -> None:
    """A share for each harness, and a question that one of them failed to answer. It needs c68df36a or later."""
    Lab._begin(lab)
    bob = lab.bob
    bob.work = bob.work.rename(bob.home / "shop")
    sh(bob, "mkdir src; echo one > src/a; git add .; git -c user.name=Bob -c user.email=b@example.org commit -qm First")
    for program, harness in [("claude", "claude-code"), ("codex", "codex")]:
        bob.env |= {"PATH": add_empty_program(bob, program), "COMPANY_KEY": "made-up-key"}
        flags = [f"--name=ask-{program}", f"--harness={harness}", "--key-env=COMPANY_KEY", "--model=small"]
        bob.cli("share", "--with=alice", "--path=src", "--about=The shop", *flags, "--yes")

    assert lab.alice.knows("bob/ask-claude")
    asked = lab.alice.run("ask", "bob/ask-claude", "Which port?")
    assert "could not answer" in asked.stdout + asked.stderr, asked
    save_home(bob, [("share.list", {})], out)
    copy_relocated(bob, home(bob) / "shares.json", out / "shares.json")


def follow(lab: Lab, out: pathlib.Path) -> subprocess.CompletedProcess[str]:
    url = f"ws://127.0.0.1:{lab.port}/v1/connect"
    command = ["messaging-audit", "follow", url, "--once", "--auditor-key=auditor.key"]
    return subprocess.run(
        command, executable=BIN / "messaging", env={}, cwd=out, capture_output=True, text=True, check=False
    )


def first_audit(lab: Lab, out: pathlib.Path) -> str:
    """Authorizes an auditor, runs it once, and returns its key."""
    refused = follow(lab, out)
    key = re.search(r"--auditors[ =]([\w-]{43})", refused.stdout + refused.stderr)[1]
    lab.start_relay(MESSAGING_RELAY_AUDITORS=key)
    assert until(lambda: follow(lab, out).returncode == 0, 60), follow(lab, out)
    return key


def audit(_: Lab, out: pathlib.Path) -> None:
    """The key, history and map of an auditor of every person. It needs c68df36a or later."""
    with DirectoryLab() as lab:
        write(out / "answers.json", {"key": first_audit(lab, out)})


def audit_gaps(_: Lab, out: pathlib.Path) -> None:
    """The same with a gap that nobody has acknowledged. It needs 37716577 or later."""
    with DirectoryLab() as lab:
        key = first_audit(lab, out)
        # Without --auditors, the relay records no changes.
        lab.start_relay()
        for name in ("carol", "dave"):
            lab.sign_in(Person(lab, name))
        lab.start_relay(MESSAGING_RELAY_AUDITORS=key)
        found = follow(lab, out)
    gap = re.search(r"acknowledge (\d+) (\d+)", found.stdout + found.stderr)
    assert gap, found
    write(out / "answers.json", {"key": key, "gaps": [{"start": int(gap[1]), "end": int(gap[2])}]})


def directory(lab: Lab, out: pathlib.Path) -> None:
    """An issuer with a replaced key, a deleted account and suspensions, and a directory with a message for Bob."""
    server = Postgres(lab)
    issuer = "http://127.0.0.1:8090"
    db = f"--db={lab.dir}/issuer.db"
    oidc = [shutil.which("node"), pathlib.Path(sys.modules["lab"].__file__).resolve().with_name("oidc.cjs")]
    node = {"NODE_PATH": str(node_modules()), "CHROMIUM": shutil.which("chromium"), "PATH": "/usr/bin:/bin"}
    node |= {"HOME": str(lab.dir), "TMPDIR": str(lab.dir)}
    subprocess.Popen([*oidc, "provider", "8091", f"{issuer}/callback"], env=node, stderr=subprocess.DEVNULL)
    assert until(lambda: listens(8091))
    (lab.dir / "secret").write_text("made-up-secret")
    flags = [db, "--listen=127.0.0.1:8090", f"--url={issuer}", f"--relay=ws://127.0.0.1:{PORT}"]
    flags += ["--oidc-issuer=http://localhost:8091", "--oidc-client-id=messaging", "--allowed-domains=example.org"]
    flags += [f"--oidc-client-secret-file={lab.dir}/secret"]
    serving = subprocess.Popen([BIN / "messaging-relay", "issuer", *flags], env={}, stderr=subprocess.DEVNULL)
    assert until(lambda: listens(8090))

    def browse(name: str, *approval: str) -> None:
        command = [*oidc, "browser", f"{issuer}/link", f"{name}@example.org", *approval]
        subprocess.check_output(command, env=node, timeout=90)

    browse("carol")
    browse("dave")
    relay_command("issuer", "delete-account", db, "carol@example.org").check_returncode()
    relay_command("issuer", "rotate-key", db).check_returncode()
    relay_command("keygen", lab.dir / "epoch.jwk", lab.dir / "service.jwk").check_returncode()
    flags = ["--directory=on", f"--issuer={issuer}", f"--resource=http://127.0.0.1:{PORT}", "--org-domains=example.org"]
    flags += [f"--epoch-key={lab.dir}/epoch.jwk", f"--service-key={lab.dir}/service.jwk"]
    flags += ["--db", server.url, "--shard=directory", f"--sth-witness={lab.dir}/witness"]
    relay = Relay(lab, PORT, *flags, port=PORT)
    alice = person(lab, "alice")
    bob = person(lab, "bob")
    for one in (alice, bob):
        shown = one.cli("login", f"127.0.0.1:{PORT}", "--label=desk", "--yes", "--no-wait")
        browse(one.name, "Approve", shown.get("login", shown)["userCode"])
        one.cli("login", "status", "--wait=50")
    assert until(lambda: alice.run("send", "bob@example.org", "Hello, Bob.").returncode == 0)
    assert until(lambda: "Hello" in bob.run("chat", "alice@example.org").stdout, 90)
    stop(bob)
    alice.cli("send", "bob@example.org", AWAY)
    time.sleep(2)
    stop(alice)
    assert relay.stop() == 0
    dump(lab, server, out, "--from-files=off", f"--from-witness={lab.dir}/witness")
    copy(out, lab.dir / "epoch.jwk", lab.dir / "service.jwk", home(bob) / "identity.json")
    write(out / "jwks.json", json.loads(get(f"{issuer}/.well-known/jwks-history.json")[1]))
    relay_command("issuer", "suspend", db, "dave@example.org").check_returncode()
    machine = json.loads((out / "identity.json").read_text())["machine"]
    relay_command("issuer", "cut-off", db, "--", machine).check_returncode()
    serving.terminate()
    serving.wait()
    vacuum(lab.dir / "issuer.db", out / "issuer.db")


def tau(lab: Lab, out: pathlib.Path) -> None:
    """Bob's hub with unfinished work, and his spine in cloud mode with an envelope for him."""

    def join(name: str, port: int) -> tuple[Person, subprocess.Popen[bytes]]:
        command = [BIN / "messaging", "tau", "spine", f"--listen=127.0.0.1:{port}", f"--db={lab.dir}/{name}.db"]
        variables = {"HOME": str(lab.dir), "HUB_TOKEN": TOKEN, "ALLOW_INSECURE_PEERS": "1", "TAU_MODE": "cloud"}
        spine = subprocess.Popen(command, env=variables, stderr=subprocess.DEVNULL)
        assert until(lambda: listens(port))
        one = person(lab, name, TAU_NET_ALLOW_INSECURE="1")
        create_team(one)
        one.cli("inbox")
        (lab.dir / "token").write_text(TOKEN)
        one.cli("tau", "init", f"--name={name}", f"--spine=http://127.0.0.1:{port}", f"--token-file={lab.dir}/token")
        return one, spine

    alice, her_spine = join("alice", 8081)
    bob, his_spine = join("bob", 8082)
    alice.cli("tau", "add", "127.0.0.1:8082", "We met.")
    assert until(lambda: bob.run("tau", "accept", "127.0.0.1:8081", "--yes").returncode == 0)
    assert until(lambda: alice.run("tau", "send", "127.0.0.1:8082", "Hello, Bob.").returncode == 0)
    assert until(lambda: bob.got("Hello, Bob."))
    mail = next(item for item in bob.cli("inbox")["items"] if item["preview"] == "Hello, Bob.")
    bob.cli("send", mail["from"]["address"], "Hello, Alice.", "--reply", mail["id"])
    assert until(lambda: alice.got("Hello, Alice."))
    # This command is still running when the hub stops.
    bob.cli("tau", "expose", "faq", "--yes", "--", "/bin/sleep", "600")
    alice.cli("tau", "send", "127.0.0.1:8082/faq", "Where is it?")
    assert until(lambda: bob.got("Where is it?"))
    stop(bob)
    alice.cli("tau", "send", "127.0.0.1:8082", AWAY)
    her_spine.terminate()
    her_spine.wait()
    bob.cli("tau", "send", "127.0.0.1:8081", "This waits for her spine.")
    folder = home(bob) / "tau"
    vacuum(folder / "tau.db", out / "tau.db")
    copy(out, folder / "settings.json", folder / "identity.json", folder / "token")

    for method, path, body in [
        ("PUT", "state/net.contacts", {"value": {"alice": "accepted"}}),
        ("PUT", "files/persona/net.md", "Bob keeps bees."),
        ("POST", "sessions", {"session_id": "s1", "data": {"topic": "bees"}}),
        ("PATCH", "sessions/s1/meta", {"meta": {"title": "Bees"}}),
        ("POST", "sessions/s1/agents", {"agent_id": "a1", "data": {"role": "keeper"}}),
        ("POST", "sessions/s1/agents/a1/messages", {"message_id": 0, "data": {"text": "How many hives?"}}),
        ("POST", "sessions/s1/events", {"data": {"kind": "started"}}),
    ]:
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
        headers = {"Authorization": f"Bearer {TOKEN}"}
        request = urllib.request.Request(f"http://127.0.0.1:8082/hub/{path}", data, headers, method=method)
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
    his_spine.terminate()
    his_spine.wait()
    vacuum(lab.dir / "bob.db", out / "spine.db")


def serve_scp(lab: Lab) -> tuple[Person, str]:
    """Returns Bob, and the socket of his SCP server."""
    bob = person(lab, "bob")
    create_team(bob)
    bob.cli("config", "set", "scp.serve", "scp/1")
    bob.cli("daemon", "restart", "--yes")
    return bob, until(lambda: bob.cli("scp", "status")["servers"])[0]["socket"]


def scp(lab: Lab, out: pathlib.Path) -> None:
    """Two endpoints, a read and an unread message, a grant and a group."""
    bob, path = serve_scp(lab)

    def claim(handle: str) -> Callable[..., Any]:
        call = connect(path)
        call("hello", protocol="scp/1", claim={"handle": handle, "labels": {"team": "backend"}})
        return call

    api = claim("api")
    web = claim("web")
    api("send", to="web", body="This is read.")
    web("ack", seqs=[web("inbox", wait_s=30)["messages"][0]["seq"]])
    api("send", to="web", body="This is unread.")
    assert web("inbox", wait_s=30)["messages"]
    api("grant", name="tests", title="Run the tests", groups=["backend"])
    api("group", action="create", name="backend")
    stop(bob)
    vacuum(next(home(bob).glob("scp/*.db")), out / "scp.db")


def scp_rules(lab: Lab, out: pathlib.Path) -> None:
    """Caps with lists and with a preset, a widening, an admin, a grant and a group. It needs c68df36a or later."""
    bob, path = serve_scp(lab)
    human, api, web, ops = (connect(path) for _ in range(4))
    human("hello", protocol="scp/1", human=True)
    for call, handle in [(api, "api"), (web, "web"), (ops, "ops")]:
        call("hello", protocol="scp/1", claim={"handle": handle})

    api("group", action="create", name="backend")
    api("grant", name="tests", scope="parent", allow=["tree:siblings", "harness:codex"])
    human("rules_set", endpoint="api", **{"in": ["ep:web", "label:team=backend"], "out": ["group:backend"]})
    human("rules_widen", endpoint="api", out=["ep:ops"])
    web("rules_set", scope="parent", allow=["ep:api"])
    human("admin", action="grant", subject="ops", tree="api")
    stop(bob)
    vacuum(next(home(bob).glob("scp/*.db")), out / "scp.db")


if __name__ == "__main__":
    parts = [team, device, host, chats, snapshot, route, worktree, review, guard, exposure, approvals, shares]
    parts += [permissions, held, people, unsent, holding, teams, handoff, keyring]
    parts += [answers, facts, token, audit, audit_gaps, directory, tau, scp, scp_rules]
    for part in parts:
        if part.__name__ in sys.argv[2:] or not sys.argv[2:]:
            folder = pathlib.Path(sys.argv[1], part.__name__).resolve()
            os.makedirs(folder)
            with Empty() as empty:
                part(empty, folder)
            write(folder / "time", time.time_ns() // 1_000_000)
