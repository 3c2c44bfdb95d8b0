"""Measures the CPU time of everyday commands with 1,000 and with 100,000 kept messages of each kind."""

import contextlib
import functools
import itertools
import pathlib
import sqlite3
import statistics
from collections.abc import Callable

from benchmarks.status import cpu_ms
from support.lab import Lab, Person, Terminal, until
from support.worktrees import git

SIZES = (1_000, 100_000)
# How the rows of each table differ from its first one. `n` numbers them, with gaps for the messages that are sent later.
# They are two months old, and a second apart.
NUMBER = "n * 10000"
ID = "printf('01ARZ3NDEKTSV4%s%05d%06X', '{}', n % 100000, n * 2654435761 % 16777216)"
TWO_MONTHS = 60 * 86_400_000
TIME = f"unixepoch() * 1000 - {TWO_MONTHS} + n * 1000"
TEXT = "'the build of change ' || n || ' is green, so it can be deployed after lunch'"


def changes(mark: str, ids: str, times: str, **others: str) -> dict[str, str]:
    return dict.fromkeys(ids.split(), ID.format(mark)) | dict.fromkeys(times.split(), TIME) | others


CHANGES = {
    "inbox": changes("A", "id message_id context_id", "ts arrived_at read_at exp", seq=NUMBER, bytes="0"),
    "sent": changes("B", "id message_id context_id", "ts exp settled_at"),
    "sent_text": changes("B", "id", ""),
    "lines": changes(
        "C", "id", "at filed_at", seq=NUMBER, change_seq=NUMBER, text=TEXT, fold=f"{TEXT} || char(10, 10)"
    ),
}


def fill(person: Person, first: int, last: int) -> None:
    """Repeats the person's first received mail, sent mail and chat message, as the daemon would have kept them."""
    person.cli("daemon", "stop", "--yes")
    with contextlib.closing(sqlite3.connect(person.home / ".messaging/messaging.db")) as database, database:
        if first == 1:
            # The earlier question about the line lies behind all of these.
            database.execute(f"UPDATE inbox SET arrived_at = arrived_at - 2 * {TWO_MONTHS}")
            database.execute(f"UPDATE sent SET ts = ts - 2 * {TWO_MONTHS}")
        for table, changed in CHANGES.items():
            columns = [changed.get(row[1], row[1]) for row in database.execute(f"PRAGMA table_info({table})")]
            database.execute(
                f"WITH RECURSIVE numbers(n) AS (SELECT ? UNION ALL SELECT n + 1 FROM numbers WHERE n < ?) "
                f"INSERT INTO {table} SELECT {', '.join(columns)} FROM numbers, (SELECT * FROM {table} LIMIT 1)",
                [first, last],
            )
        for table in ("inbox", "sent"):
            database.execute(
                f"INSERT OR IGNORE INTO kept_mail SELECT '{table}', id, 'bob', ts, 100 FROM {table} WHERE id < '01B'"
            )
        (newest,) = database.execute("SELECT max(seq) FROM lines").fetchone()
        # The second key keeps the daemon from checking the search index, which lacks these rows.
        for key in ("chat.seq", "search.12.lines"):
            database.execute("INSERT OR REPLACE INTO kv VALUES (?, ?)", [key, str(newest)])
        database.execute("INSERT OR REPLACE INTO read_cursors VALUES ('dm:bob', ?)", [newest])
    person.cli("daemon", "start")
    assert until(lambda: is_indexed(person), 600)


def is_indexed(person: Person) -> bool:
    with contextlib.closing(sqlite3.connect(person.home / ".messaging/messaging.db")) as database:
        last = "SELECT rowid FROM {} ORDER BY rowid DESC LIMIT 1"
        return all(
            database.execute(last.format(table)).fetchall()
            == database.execute(last.format(f"{table}_found_docsize")).fetchall()
            for table in ("inbox", "sent_text")
        )


def start_ms(person: Person) -> float:
    """The CPU time of a daemon that has started, and has answered one command."""
    person.cli("daemon", "restart", "--yes")
    threads = pathlib.Path(f"/proc/{person.cli('status')['status']['pid']}").glob("task/*/schedstat")
    return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e6


def actions(lab: Lab, received: str, line: str) -> dict[str, Callable[[], object]]:
    alice, terminal, numbers = lab.alice, Terminal(lab.alice), itertools.count()

    def answer() -> None:
        lab.bob.cli("ask", "alice/cli", "Which port?", "--no-wait")
        (question,) = until(lambda: [item for item in alice.cli("inbox")["items"] if item["stage"] != "read"][:1])
        assert terminal.run(f"clear; messaging answer {question['id'][-8:]} 9443")[0] == 0

    def why() -> None:
        asked = alice.cli("why", "a.py:1", f"Why {next(numbers)}?", "--to", "bob", "--no-wait")
        assert until(lambda: lab.bob.run("reply", asked["id"], "Because.").returncode == 0)

    commands = ["status", "inbox", "sent", "agents", "log bob", "chat bob", "send bob Hello", "send bob/cli Hello"]
    return {command: functools.partial(alice.cli, *command.split()) for command in commands} | {
        "read of mail, by a short id": functools.partial(alice.cli, "read", received[-6:]),
        "read of a chat message, by a short id": functools.partial(alice.cli, "read", line[-6:]),
        "why": why,
        "answer": answer,
        "search of chats, for two letters": functools.partial(alice.cli, "search", "zq"),
        "search of mail, for two letters": functools.partial(alice.cli, "mail", "search", "zq"),
    }


def main() -> None:
    with Lab() as lab:
        alice = lab.alice
        (alice.work / "a.py").write_text("one = 1\n")
        git(alice, "init")
        git(alice, "add", "a.py")
        git(alice, "commit", "-m", "Add one")
        received = lab.bob.mail("alice/cli", "The build is green.")
        alice.cli("read", received)
        sent = alice.mail("bob/cli", "Deploy it.")
        lab.bob.cli("read", sent)
        assert alice.reaches(sent, "read")
        lab.bob.cli("send", "alice", "The build is green.")
        (line,) = until(lambda: alice.cli("chat", "bob")["lines"])

        measured = actions(lab, received, line["id"])
        measured["why"]()
        times = []
        for first, last in ((1, SIZES[0]), (SIZES[0] + 1, SIZES[1])):
            fill(alice, first, last)
            row = [cpu_ms(lab, action) for action in measured.values()]
            times.append([*row, statistics.median(start_ms(alice) for _ in range(5))])
        for name, few, many in zip([*measured, "the daemon's start"], *times, strict=True):
            print(f"{name}: {few:.1f} ms, then {many:.1f} ms, {many / few:.2f} x")


if __name__ == "__main__":
    main()
