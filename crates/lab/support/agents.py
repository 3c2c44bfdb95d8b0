"""Sets an agent up, and waits for its states."""

import html
import json
import re
import shlex

from support.harnesses import HARNESSES, Codex, Copilot, Gemini, Kimi, OpenCode
from support.lab import Person, merge, until


def install(person, *kinds, flags=("--allow",)):
    """Sets up harnesses for one person, each on PATH and with the variables of all. `flags=None` runs no `setup`."""
    agents = [kind(person) for kind in kinds]
    programs = person.home / "bin"
    programs.mkdir()
    for agent in agents:
        (programs / agent.path.name).symlink_to(agent.path)
        person.env |= agent.env
    person.env["PATH"] += f":{programs}"
    (person.home / ".profile").write_text(f"export PATH={shlex.quote(person.env['PATH'])}\n")
    for agent in agents:
        agent.env = person.env
        if flags is not None:
            agent.setup(*flags)
    return agents


def times(turn, text):
    """How often a text was shown. Claude Code puts a held stop's text into a request twice, so count the fences."""
    return len(set(re.findall(rf"{re.escape(text)}</messaging-peer-(\w+)>", html.unescape(turn.text))))


def is_idle(person, name="mcp"):
    return until(lambda: person.agent(name).get("state") == "idle")


def can_wake(person, name="mcp"):
    return until(lambda: (now := person.agent(name)).get("state") == "idle" and now["wakes"])


def interrupt(agent, window, person, key="Escape", name="mcp"):
    """Presses a key until the running turn has ended."""
    if isinstance(agent, Copilot):  # It wants two in quick succession, and takes the prompt back.
        assert until(lambda: window.keys(key) or until(lambda: "Working" not in window.screen, 0.3, 0.05), 30, 0.05)
        assert is_idle(person, name), window.screen
        # One Esc too many opens a dialog.
        assert until(lambda: not window.shows("Rewind", 1) or window.keys("Escape")), window.screen
    else:
        if isinstance(agent, OpenCode):  # It wants two.
            window.keys(key)
            window.shows("again to interrupt", 3)
        elif isinstance(agent, Codex) and key == "C-c":  # It asks what to do.
            window.keys(key)
            assert window.shows("Cancel task"), window.screen
            key = "Enter"
        assert until(lambda: window.keys(key) or until(lambda: person.agent(name)["state"] == "idle", 3)), window.screen


def open_window(agent, folder):
    """Starts the harness in a folder of the home, and waits until mail can reach it."""
    cwd = agent.home / folder
    window = agent.interactive(*(["--yolo"] if isinstance(agent, Gemini) else []), cwd=cwd)
    greet_opencode(agent, window)
    assert (is_idle if isinstance(agent, Gemini) else can_wake)(agent.person, folder), window.screen
    return window


def is_opencode_2(agent):
    return isinstance(agent, OpenCode) and not agent.is_version_1()


def greet_opencode(agent, window):
    """Has one turn in OpenCode, whose window cannot be woken before that."""
    if isinstance(agent, OpenCode):
        window.type("Hello.")
        agent.model.next().say()


def init(agent, *folders):
    for folder in folders:
        (agent.home / folder).mkdir(exist_ok=True)
        agent.trust(agent.home / folder)
    agent.person.cli("init", "--yes")
    for folder in folders:
        agent.person.cli("teams", "assign", str(agent.home / folder))


def finish(agent, first, turn=None):
    """Ends the turn that began with `first` as an obedient model would: Gemini CLI's starts the waiter."""
    turn = turn or first
    if isinstance(agent, Gemini):
        command = re.search(r"run `(.*?)` once now", first.new)[1]
        turn = turn.call("run_shell_command", {"command": command, "is_background": True})
    turn.say()
    assert until(lambda: (now := agent.person.agent())["state"] == "idle" and now["wakes"])


def idle(agent):
    """Sets the harness up, and leaves it idle in a terminal after one turn."""
    agent.setup("--allow", "--wake")
    window = agent.interactive()
    window.type("hello")
    finish(agent, agent.model.next())
    return window


def problems(person, *flags):
    checks = json.loads(person.run("--json", "doctor", *flags).stdout)["checks"]
    found = {check.get("code") for check in checks if check["id"] in HARNESSES}
    return found - {None, "hooks_untrusted", "wake_not_live"}


def prepare(lab, kind):
    (agent,) = install(lab.bob, kind, flags=None if kind is Kimi else ("--allow", "--wake"))
    if kind is OpenCode:
        merge(agent.settings, {"permission": {"bash": "ask"}})
    return agent


def key_of(person: Person) -> str:
    return json.loads((person.home / ".messaging/identity.json").read_text())["signingKey"]


def probe(agent, turn):
    """Returns the next turn, and what a command in Codex's sandbox can do."""
    acts = {
        "keys": "grep -q signingKey ~/.messaging/identity.json",
        "folder": "touch probe && rm probe",
        "tmp": f"touch {agent.lab.dir}/probe",
    }
    line = "; ".join(f"({command}) 2>/dev/null && echo can-{name}" for name, command in acts.items())
    turn = turn.call(*agent.shell(f"{line}; echo probed"))
    assert "probed" in turn.new
    return turn, {name for name in acts if f"can-{name}" in turn.new}
