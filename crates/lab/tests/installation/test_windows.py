"""The Windows programs under Wine, with a Linux daemon and relay. Run it with `.ci/windows lab`."""

import http.client
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

import pytest

from support.lab import BIN, SUPPORT, Person, Window, free_port, listens, until
from support.tau import join, state

PROGRAMS = pathlib.Path(os.environ["MESSAGING_WINDOWS_BIN"])
# Below a harness of its own, or all that the test runs would be in the agent's shell.
ON_LINUX = [sys.executable, "-c", "import subprocess, sys; subprocess.run(sys.argv[1:])", "messaging-mcp"]


class WinePerson(Person):
    """A person with a Windows of their own. Wine hides the parent of a program, so they always say that they are the person."""

    def __init__(self, lab):
        self.lab, self.name, self.home = lab, "win", lab.dir / "win"
        self.drive = self.home / "prefix/drive_c"
        self.env = {name: value for name, value in os.environ.items() if name.startswith("WINE")}
        self.env |= {"HOME": str(self.home), "WINEPREFIX": str(self.home / "prefix"), "PATH": os.environ["PATH"]}
        self.env |= {"USER": "win", "LANG": "C.UTF-8", "TERM": "xterm-256color", "MESSAGING_AS_PERSON": "1"}
        self.env |= {"WINEPATH": self.env["WINEPATH"] + r";C:\my tools", "NODE_SKIP_PLATFORM_CHECK": "1"}
        self.home.mkdir()
        # Wine's own services would keep the pipes of the first program open.
        for command in (["wineboot", "--init"], ["wineserver", "--wait"], ["wineserver", "--persistent"], ["wineboot"]):
            subprocess.run(command, env=self.env, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        [self.profile] = (self.drive / "users").glob("[!P]*")
        self.work = self.drive / "work"
        self.work.mkdir()
        (self.drive / "my tools").mkdir()
        for program in PROGRAMS.glob("messaging*.exe"):
            shutil.copy(program, self.drive / "my tools")

    def command(self, program, *args):
        return ["wine", program if program == "cmd" else rf"C:\my tools\{program}.exe", *args]

    def start(self, program, *args, **options):
        return subprocess.Popen(self.command(program, *args), env=self.env, cwd=self.work, text=True, **options)

    def run(self, *args, stdin="", program="messaging"):
        yes = ["--yes"] if program == "messaging" and "--yes" not in args else []
        # Files, because under Wine a daemon inherits the Unix descriptors of a pipe.
        with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as err:
            process = self.start(program, *yes, *args, stdin=subprocess.PIPE, stdout=out, stderr=err)
            process.communicate(stdin, timeout=40)
            return subprocess.CompletedProcess(
                args, process.returncode, *(file.seek(0) or file.read() for file in (out, err))
            )

    def join(self):
        ticket = self.lab.alice.cli("team", "invite", "win")["ticket"]
        self.cli("init", "--join", "-", stdin=ticket + "\r\n")
        self.welcome("alice")
        self.lab.alice.welcome("win")

    def runs(self, program):
        return [pid for pid in self.lab.processes() if program in pathlib.Path(f"/proc/{pid}/cmdline").read_text()]


class Tools:
    """An MCP client."""

    def __init__(self, person, command):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.server = subprocess.Popen(command, env=person.env, cwd=person.work, text=True, **pipes)
        self.greet()

    def greet(self):
        self.ask(
            "initialize", protocolVersion="2025-06-18", capabilities={}, clientInfo={"name": "lab", "version": "1"}
        )

    def exchange(self, frame):
        print(json.dumps(frame), file=self.server.stdin, flush=True)
        return next(read for read in map(json.loads, self.server.stdout) if "id" in read)

    def ask(self, method, **params):
        return self.exchange({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})["result"]

    def call(self, tool, **arguments):
        result = self.ask("tools/call", name=f"messaging_{tool}", arguments=arguments)
        assert not result.get("isError"), result
        return str(result)


class Harness(Tools):
    """Node for Windows, as the parent of an MCP server and of shells."""

    def __init__(self, win, *server):
        self.port, script = free_port(), SUPPORT / "windows_harness.cjs"
        command = ["wine", "node", f"Z:{script}", str(self.port), *server]
        with open(win.home / "node.log", "w") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self.process = subprocess.Popen(command, env=win.env, cwd=win.work, **streams)
        assert until(lambda: listens(self.port)), (win.home / "node.log").read_text()
        if server:
            self.greet()

    def post(self, **order):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=150)
        connection.request("POST", "/", json.dumps(order))
        return json.load(connection.getresponse())

    def exchange(self, frame):
        return self.post(frame=frame)

    def shell(self, line, stdin=""):
        return self.post(line=line, input=stdin)


@pytest.fixture
def win(lab):
    return WinePerson(lab)


def test_mail_a_task_and_a_file_pass_between_windows_and_linux(lab, win):
    win.join()
    for sender, recipient in ((win, lab.alice), (lab.alice, win)):
        to = f"{recipient.name}/cli"
        sender.mail(to, "grüße")
        assert recipient.got("grüße")

        agent = Tools(recipient, [*(win.command("messaging-mcp") if recipient is win else ON_LINUX), "--name=adder"])
        sender.knows(f"{recipient.name}/adder")
        task = sender.cli("task", "send", f"{recipient.name}/adder", "Add up.")["taskId"]
        assert until(lambda agent=agent: "Add up." in agent.call("inbox"))
        agent.call("task_update", taskId=task, state="completed", text="It is 7.")
        agent.server.communicate()
        assert until(lambda sender=sender, task=task: "It is 7." in sender.run("task", "show", task).stdout)

        content = os.urandom(5_000_000)
        (sender.work / "dump").write_bytes(content)
        recipient.cli(
            "read", sender.cli("send", to, "--file", "dump", "--wait=delivered")["envelopeId"], "--save", "in"
        )
        assert (recipient.work / "in/dump").read_bytes() == content

    for name, saved in (("CON.txt", "_CON.txt"), ("a:b", "a_b"), ("run.exe.", "run.exe_")):
        (lab.alice.work / name).write_text(name)
        win.cli(
            "read", lab.alice.cli("send", "win/cli", "--file", name, "--wait=delivered")["envelopeId"], "--save", "in"
        )
        assert (win.work / "in" / saved).read_text() == name

    # Wine's console does not interpret escape sequences, so the layout cannot be checked.
    window = Window(lab, win.command("messaging", "ui"), win.env, win.work)
    assert window.shows("adder"), window.screen
    window.keys("q")
    assert window.shows("ENDED")


def test_a_paste_of_several_lines_is_one_message(lab, win):
    win.join()
    lab.alice.cli("send", "win", "ready?")
    window = Window(lab, win.command("messaging", "chat", "alice", "--follow"), win.env, win.work)
    assert window.shows("ready?"), window.screen
    lab.tmux("set-buffer", "one\ntwo\nthree")
    lab.tmux("paste-buffer", "-t", window.name)
    assert window.shows("three"), window.screen
    window.keys("Enter")
    assert until(lambda: "three" in str(lab.alice.cli("chat", "win")))
    assert r"one\ntwo\nthree" in str(lab.alice.cli("chat", "win"))


def test_the_daemon_keeps_its_home_through_a_kill_a_backup_and_a_logon(lab, win):
    lifted = win.env.pop("WINE_IGNORE_ACCESS_LISTS")
    refused = win.run(program="messagingd")
    assert refused.returncode == 77 and "does not keep access lists" in refused.stderr, refused
    assert "no private access list" in win.run("doctor").stdout
    win.env["WINE_IGNORE_ACCESS_LISTS"] = lifted

    win.cli("init")
    win.cli("send", "me", "before the team")
    win.join()
    lab.alice.mail("win/cli", "kept")
    pointer = json.loads((win.profile / ".messaging/run/admin.pipe").read_text())
    assert pointer["pipe"].startswith(r"\\.\pipe\messaging-") and pointer["pipe"].endswith("-admin")
    assert win.run(program="messagingd").returncode == 69
    for command in (
        ["snapshot", "--to", r"backups\one"],
        ["export", "--format=jsonl", "--to=out"],
        ["identity", "rotate-enc"],
        ["doctor"],
    ):
        win.cli(*command)
    assert "Windows" in win.run("scp", "serve").stderr

    [daemon] = win.runs("--program-name")
    os.kill(daemon, signal.SIGKILL)
    assert until(lambda: "daemon_unavailable" in win.run("inbox").stderr)
    win.cli("daemon", "repair")
    assert win.run("/c", win.cli("daemon", "install")["file"], program="cmd").returncode == 0
    assert win.got("kept")
    assert win.cli("daemon", "uninstall")["removed"]
    win.cli("daemon", "stop")
    assert not list(win.profile.glob(".messaging/run/*.pipe"))
    assert win.cli("config", "set", "workers.max", "5")["changed"]
    for setting in (("ipc.agentGroup", "5"), ("notify.desktop", "true")):
        assert "not supported on Windows" in win.run("config", "set", *setting).stderr


def test_an_agent_has_its_tools_and_hooks_and_its_shell_is_not_the_person(lab, win):
    for folder in (".gemini", ".claude"):
        (win.profile / folder).mkdir()
    win.join()
    [gemini] = json.loads((win.profile / ".gemini/settings.json").read_text())["hooks"]["AfterTool"][0]["hooks"]
    assert gemini["command"].startswith("trap { exit 0 }; & 'C:/my tools/messaging.exe' hook")
    server = json.loads((win.profile / ".claude.json").read_text())["mcpServers"]["messaging"]
    assert server["command"] == r"C:\my tools\messaging-mcp.exe"

    win.cli("daemon", "stop")
    # This harness cannot ask about a file.
    agent = Harness(win, server["command"], *(word for word in server["args"] if word != "--ask-files"))
    (win.work / "notes.txt").write_text("notes")
    agent.call("send", to="alice/cli", text="by tool", files=[{"path": "notes.txt"}])
    assert until(lambda: lab.alice.got("by tool")).startswith("win/work@")
    lab.alice.mail("win/work", "for the hook")
    event = json.dumps({"hook_event_name": "UserPromptSubmit", "session_id": "s"})
    assert until(lambda: "for the hook" in agent.shell("messaging hook claude-code", event))
    agent.shell("messaging send alice/cli from-the-shell")
    assert until(lambda: lab.alice.got("from-the-shell")).startswith("win/work@")
    assert "belongs to an agent" in agent.shell("messaging grant trust alice --yes")
    assert "hello" in agent.shell("messaging spawn --wait -- cmd /c echo hello")

    agent.process.kill()
    assert until(lambda: not win.runs("messaging-mcp")), "the server ends with its harness"
    assert win.got("none") is None, "the daemon that the server started goes on"


def test_the_npm_package_installs_and_a_harness_from_npm_gets_a_prompt_of_several_lines(lab, win):
    terminal, package = Harness(win), win.work / "codex"
    package.mkdir()
    (package / "package.json").write_text(json.dumps({"name": "codex", "version": "1.0.0", "bin": "main.js"}))
    (package / "main.js").write_text("#!/usr/bin/env node\nconsole.log(JSON.stringify(process.argv.slice(2)))")
    subprocess.run(["npm", "pack", "--silent", "./codex"], cwd=win.work, check=True)
    dist = [BIN / "xtask", "dist", "--target=win32-x64", f"--programs={PROGRAMS}", "--formats=npm", "--out", win.work]
    subprocess.run(dist, check=True)
    for program in (win.drive / "my tools").iterdir():
        program.unlink()
    names = " ".join(f"./{file.name}" for file in win.work.glob("*.tgz"))
    assert "added 2" in terminal.shell(f'npm install --global --offline --prefix "C:\\my tools" {names}')
    for name in ("messaging", "messagingd", "messaging-mcp", "messaging-relay"):
        assert terminal.shell(f"{name} --version").startswith(f"{name} ")

    # Each command returns only if the daemon and the keeper have not inherited its pipes.
    assert "ETIMEDOUT" not in terminal.shell("messaging init --yes")
    assert r"bin\\messaging-mcp.exe" in terminal.shell("messaging setup cursor --print")
    prompt = 'one & "two"\n%PATH%'
    result = terminal.shell("messaging spawn --wait --harness codex -", prompt)
    assert json.dumps(prompt)[:-1] in result, result


def test_a_worker_hands_back_its_result_and_its_job_ends_with_it(lab, win):
    win.cli("init")
    (win.drive / "my tools/count.cmd").write_text("@echo counted %1\r\n@exit /b 3\r\n")
    win.cli("spawn", "--name", "one", "--", "count", "sheep")
    result = win.run("workers", "wait", "one")
    assert "counted sheep" in result.stdout and win.cli("workers", "show", "one")["worker"]["result"]["exit"] == 3

    (win.work / "long.cmd").write_text("@cmd /c ping -n 999 127.0.0.1\r\n")
    for name, end in (
        ("two", lambda: win.cli("workers", "stop", "two")),
        ("three", lambda: os.kill(win.runs("--worker-keeper")[0], signal.SIGKILL)),
    ):
        assert until(lambda: not win.runs("--worker-keeper"))
        win.cli("spawn", "--name", name, "--", r".\long.cmd")
        assert until(lambda: win.runs("\x00999\0"))
        end()
        assert until(lambda: not win.runs("999"))


def test_the_daemon_runs_the_tau_hub_and_a_configured_command(lab, win):
    win.cli("config", "set", "notify.command", json.dumps([r"C:\windows\system32\cmd.exe", "/c", r"echo>C:\work\told"]))
    win.join()
    alice, _ = join(lab, lab.alice), join(lab, win)
    win.cli("tau", "add", alice)
    assert until(lambda: state(lab.alice) == ["pending_in"])
    lab.alice.cli("send", "win", "hello")
    assert until((win.work / "told").exists)
    win.cli("daemon", "stop")
    assert until(lambda: not win.runs("--program-name"))


def test_linux_daemons_use_a_windows_relay(lab, win):
    lab.relay.kill()
    lab.relay.wait()
    backup = ["--db", r"C:\work\relay.db"]
    for file in lab.dir.glob("relay.db*"):
        if file.is_file():
            shutil.copy(file, win.work)
    win.start("messaging-relay", f"--listen=127.0.0.1:{lab.port}", *backup, stderr=subprocess.DEVNULL)
    assert until(lambda: listens(lab.port))
    content = os.urandom(5_000_000)
    (lab.alice.work / "dump").write_bytes(content)
    sent = lab.alice.cli("send", "bob/cli", "--file", "dump", "--wait=delivered")["envelopeId"]
    lab.bob.cli("read", sent, "--save", "in")
    assert (lab.bob.work / "in/dump").read_bytes() == content
    assert win.run("backup", *backup, "--to", "copy.db", program="messaging-relay").returncode == 0
    assert "in_use" in win.run(f"--listen=127.0.0.1:{free_port()}", *backup, program="messaging-relay").stderr
