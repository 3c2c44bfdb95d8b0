"""Has Bob's agent make a change, and Bob answer a question about it."""

import re
import subprocess

from support.desk import Desk
from support.lab import Window, until

REASON = "The refund test still fails with the short expiry. Take the cache out."
DROPPED = ("SECRET-VALUE", "PRIVATE-RULE", "Messaging is on", "COMPACTED")


def shell(person, script):
    subprocess.run(["sh", "-ec", script], cwd=person.work, env=person.env, check=True, capture_output=True)


class PersonsTerminal(Window):
    """A shell whose commands write to the screen, and in which git knows the person."""

    def __init__(self, person):
        shell(person, f"git config user.name {person.name}; git config user.email {person.name}@example.org")
        super().__init__(person.lab, ["bash", "--norc"], person.env | {"TERM": "xterm"}, person.work)
        self.count = 0

    def start(self, line):
        """Starts a command, and waits for the cleared screen, so that an earlier prompt is not taken for its own."""
        self.count += 1
        self.type(f"clear; {line}; echo ended {self.count} with $?")
        assert until(lambda: "clear;" not in self.screen, 60), self.screen

    def finish(self):
        ended = until(lambda: re.search(rf"ended {self.count} with (\d+)", self.screen), 60)
        assert ended, self.screen
        return int(ended[1]), self.screen

    def run(self, line):
        self.start(line)
        return self.finish()


def make_change(lab, kind):
    """Has Bob's agent write a line, which he squashes and Alice pulls."""
    for name in ("CLAUDE.md", "AGENTS.md"):
        (lab.bob.work / name).write_text("PRIVATE-RULE")
    desk = Desk(lab, kind)
    turn = desk.prompt(REASON).call(*desk.agent.shell("cat .env"))
    turn = turn.call(*desk.agent.write(lab.bob.work / "price.py", "price = fetch_without_cache(item)\n"))
    assert all(text in turn.text for text in DROPPED[:3])
    turn.say("Removed. It served stale prices.")
    assert desk.window.shows("stale prices")

    desk.terminal = PersonsTerminal(lab.bob)
    commit = "git commit -q --author 'Bob <bob@example.org>' -m"
    shell(lab.bob, f"{commit} Start; git switch -c work; git add price.py; {commit} Work; git switch -")
    shell(lab.bob, f"git merge --squash work; {commit} 'Drop the price cache'; git branch -D work")
    shell(lab.alice, f"git fetch {lab.bob.work}; git reset --hard FETCH_HEAD")
    return desk


def press(terminal, expected, keys):
    assert until(lambda: expected in terminal.screen.strip()[-250:], 60), terminal.screen
    terminal.type(keys)


def write_answer(terminal, text):
    press(terminal, "[w]", "w")
    press(terminal, "Your answer", text)
    assert until(lambda: terminal.keys("Enter") or terminal.shows("[s]", 1)), terminal.screen
    press(terminal, "[s]", "s")
