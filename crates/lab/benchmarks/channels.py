"""Measures `export`, `status` and the page's state with 200,000 unread messages in 200 channels, against a tenth of each."""

import contextlib
import sqlite3
import tempfile
import time

from benchmarks.history import ID, TEXT
from benchmarks.status import cpu_ms, page, used_ms
from support.lab import Lab, Person, until

PER_CHANNEL = 1_000


def repeat_last_row(database: sqlite3.Connection, table: str, count: int, changes: dict[str, str]) -> None:
    """Replaces a table's rows with variants of its last one. `n` numbers them."""
    columns = [changes.get(row[1], row[1]) for row in database.execute(f"PRAGMA table_info({table})")]
    database.executescript(f"""
        CREATE TEMP TABLE model AS SELECT * FROM {table} ORDER BY rowid DESC LIMIT 1;
        DELETE FROM {table};
        WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {count})
        INSERT INTO {table} SELECT {", ".join(columns)} FROM numbers, model;
        DROP TABLE model;""")


def fill(person: Person, channels: int) -> None:
    """Repeats the person's channel and its last message. The channels take turns, as they do in a team."""
    count = channels * PER_CHANNEL
    lines = {"seq": "n", "change_seq": "n", "id": ID, "text": TEXT, "fold": f"{TEXT} || char(10, 10)"}
    lines |= {column: f"{column} - {count} + n" for column in ("at", "filed_at")}
    lines["room_id"] = ID.replace(" n)", f" n % {channels} + 1)")

    person.cli("daemon", "stop", "--yes")
    with contextlib.closing(sqlite3.connect(person.home / ".messaging/messaging.db")) as database, database:
        repeat_last_row(database, "channels", channels, {"id": ID, "name": "'ops' || n", "local_name": "'ops' || n"})
        repeat_last_row(database, "lines", count, lines)
        # The second key keeps the daemon from checking the search index during the measurement.
        for key in ("chat.seq", "search.12.lines"):
            database.execute("INSERT OR REPLACE INTO kv VALUES (?, ?)", [key, str(count)])
    person.cli("daemon", "start")
    time.sleep(3)


def export_ms(lab: Lab, count: int) -> float:
    with tempfile.TemporaryDirectory(dir=lab.dir) as folder:
        before = used_ms(lab)
        manifest = lab.alice.cli("export", "--format", "jsonl", "--to", folder)
        assert manifest["messages"] == count, manifest
        return used_ms(lab) - before


def measure(channels: int) -> dict[str, float]:
    with Lab() as lab:
        alice = lab.alice
        lab.bob.cli("channel", "create", "ops", "alice")
        lab.bob.cli("send", "#ops", "The build is green.")
        assert until(lambda: alice.cli("search", "green")["hits"])
        fill(alice, channels)
        assert alice.cli("notices")["counts"]["unread"] == channels * PER_CHANNEL

        return {
            "status": cpu_ms(lab, lambda: alice.run("status").check_returncode()),
            "page": cpu_ms(lab, page(alice)),
            "export": export_ms(lab, channels * PER_CHANNEL),
        }


if __name__ == "__main__":
    few, many = measure(20), measure(200)
    for name in few:
        print(f"{name}: {few[name]:.1f} ms, then {many[name]:.1f} ms, {many[name] / few[name]:.2f} x")
