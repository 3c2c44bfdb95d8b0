"""Compares `handoff` and `continue` with `git bundle`, `git fetch` and `git worktree add`, among 20,000 files.

The receiver has no harness, so that its start is not counted. The conversation's transcript has 4 MB.
"""

import json
import re
import statistics

from benchmarks.worktrees import fill
from support.devices import add_device
from support.handoffs import wait_for_handoff
from support.lab import Lab, Person
from support.why import PersonsTerminal
from support.worktrees import sh

ROUNDS = 5
# The shell stays the parent of the command, and then becomes the program that reads its children's memory.
MEASURE = """sh -c 'S=$(date +%s%N); {line} >/dev/null 2>&1 || exit; E=$(date +%s%N); exec python3 -Sc "import resource; \
print(($E - $S) // 10**6, \\"ms\\", resource.getrusage(-1)[2] // 1000, \\"MB\\")"'"""


def save_conversation(person: Person) -> None:
    def record(role: str, content: object) -> str:
        fields = {"type": role, "cwd": str(person.work), "timestamp": "2027-01-01T00:00:00Z"}
        return json.dumps(fields | {"message": {"content": content}}) + "\n"

    turns = (
        record("user", f"Fix test {number}.")
        + record("assistant", [{"type": "tool_use", "id": "1", "name": "Bash", "input": {"command": "make test"}}])
        + record("user", [{"type": "tool_result", "tool_use_id": "1", "content": "a test has passed\n" * 500}])
        + record("assistant", [{"type": "text", "text": f"Test {number} is fixed. " * 20}])
        for number in range(400)
    )
    path = person.home / ".claude/projects/shop/one.jsonl"
    path.parent.mkdir(parents=True)
    path.write_text("".join(turns))


def measure(terminal: PersonsTerminal, line: str) -> tuple[int, int]:
    """Returns the milliseconds and the megabytes of a command."""
    status, shown = terminal.run(MEASURE.format(line=line))
    assert status == 0, shown
    return tuple(map(int, re.search(r"(\d+) ms (\d+) MB", shown).groups()))


def main() -> None:
    with Lab() as lab:
        server = add_device(lab, "alice", "server")
        fill(lab.alice, 20_000)
        sh(lab.alice, "git clone -q --bare . ~/shop.git; git remote add origin ~/shop.git; git fetch -q")
        sh(server, f"git remote add origin {lab.alice.home}/shop.git; git pull -q origin HEAD")
        sh(lab.alice, "for n in 1 2 3; do echo more >> d1/f$n; git commit -qam $n; echo more >> d2/f$n; done")
        # Git reads every file again that is as new as its index, which in a real checkout only a few are.
        for person in (lab.alice, server):
            sh(person, "sleep 1; git status")
        save_conversation(lab.alice)
        here, there = PersonsTerminal(lab.alice), PersonsTerminal(server)

        ours, plain = [], []
        for number in range(ROUNDS):
            sent = measure(here, "messaging handoff me@server --yes")
            wait_for_handoff(server)
            ours.append((sent, measure(there, "messaging continue --yes")))
            sent = measure(here, f"git bundle create {lab.dir}/b HEAD --not --remotes")
            receive = f"git fetch {lab.dir}/b HEAD && git worktree add ../plain{number} FETCH_HEAD"
            plain.append((sent, measure(there, receive)))

    medians = [[statistics.median(run[side][0] for run in runs) for side in (0, 1)] for runs in (ours, plain)]
    (handoff, continuing), (bundle, adding) = medians
    print(f"handoff: {handoff} ms, continue: {continuing} ms; git: {bundle} ms and {adding} ms")
    print(f"together: {(handoff + continuing) / (bundle + adding):.2f} x git")
    print(f"memory: {max(step[1] for run in ours for step in run)} MB")


if __name__ == "__main__":
    main()
