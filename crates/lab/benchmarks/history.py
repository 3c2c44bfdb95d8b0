"""Measures `status`, `inbox` and `chat` with 10,000 and 100,000 stored messages, and the daemons' memory while they copy them."""

import contextlib
import functools
import pathlib
import re
import sqlite3
import time

from benchmarks.status import cpu_ms
from support.devices import add_device, link
from support.lab import Lab, Person, until

# How the rows of each table differ from its first one. `n` numbers them.
ID = "printf('01ARZ3NDEKTSV4RR%010d', n)"
TEXT = "'the build of change ' || n || ' is green, so it can be deployed after lunch'"
FOLD = f"{TEXT} || char(10, 10)"
CHANGES = {
    "inbox": {"seq": "n", "id": ID, "arrived_at": "arrived_at - 200000 + n"},
    "lines": {"seq": "n", "change_seq": "n", "id": ID, "at": "at - 200000 + n", "text": TEXT, "fold": FOLD},
}


def fill(person: Person, first: int, last: int) -> None:
    """Repeats the person's first mail and first chat message, as read ones."""
    person.cli("daemon", "stop", "--yes")
    with contextlib.closing(sqlite3.connect(person.home / ".messaging/messaging.db")) as database, database:
        for table, changes in CHANGES.items():
            columns = [changes.get(row[1], row[1]) for row in database.execute(f"PRAGMA table_info({table})")]
            database.execute(
                f"WITH RECURSIVE numbers(n) AS (SELECT ? UNION ALL SELECT n + 1 FROM numbers WHERE n < ?) "
                f"INSERT INTO {table} SELECT {', '.join(columns)} FROM numbers, (SELECT * FROM {table} LIMIT 1)",
                [first, last],
            )
        # The second key keeps the daemon from checking the search index, which lacks these rows.
        for key in ("chat.seq", "search.12.lines"):
            database.execute("INSERT OR REPLACE INTO kv VALUES (?, ?)", [key, str(last)])
        database.execute("INSERT OR REPLACE INTO read_cursors VALUES ('dm:bob', ?)", [last])
    person.cli("daemon", "start")


def memory_mib(person: Person, field: str) -> float:
    status = pathlib.Path(f"/proc/{person.cli('status')['status']['pid']}/status").read_text()
    return int(re.findall(rf"{field}:\s+(\d+)", status)[0]) / 1024


def copy(desk: Person, laptop: Person, count: int) -> None:
    idle = [memory_mib(person, "VmRSS") for person in (desk, laptop)]
    start = time.monotonic()
    while laptop.cli("device", "history", "list")["devices"][0]["copies"] < count:
        assert time.monotonic() - start < 600, "the copy has stalled"
        time.sleep(5)

    print(f"{count} copies after {time.monotonic() - start:.0f} s")
    for role, person, before in zip(("sender", "receiver"), (desk, laptop), idle, strict=True):
        peak = memory_mib(person, "VmHWM")
        print(f"  {role}: {before:.1f} MiB before, at most {peak:.1f} MiB, {peak / before:.2f} x")


def main() -> None:
    with Lab() as lab:
        desk = lab.alice
        desk.cli("read", lab.bob.mail("alice/cli", "The build is green."))
        lab.bob.cli("send", "alice", "The build is green.")
        assert until(lambda: desk.cli("chat", "bob")["lines"])
        laptop = add_device(lab, "alice", "laptop")
        link(desk, "laptop")
        link(laptop, "desk")

        commands = [(desk, "status"), (desk, "inbox"), (desk, "chat bob"), (laptop, "chat bob"), (laptop, "chat")]
        times = []
        for first, last in ((2, 10_000), (10_001, 100_000)):
            laptop.cli("daemon", "restart", "--yes")
            fill(desk, first, last)
            copy(desk, laptop, last)
            times.append([cpu_ms(lab, functools.partial(person.cli, *line.split())) for person, line in commands])

        for (person, line), few, many in zip(commands, *times, strict=True):
            print(f"{line} on {person.name}: {few:.1f} ms, then {many:.1f} ms, {many / few:.2f} x")


if __name__ == "__main__":
    main()
