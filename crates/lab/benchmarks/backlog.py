"""Measures how long a device that was off for six days takes to store 1,200 chat messages from one person."""

import contextlib
import sqlite3
import time

from support.lab import Lab, Person, until
from support.servers import debian

MESSAGES = 1_200
# Fewer than a daemon lets its person send in a minute.
BATCH = 40
ABSENCE_SECONDS = 6 * 86_400


def count(person: Person, table: str) -> int:
    address = f"file:{person.home}/.messaging/messaging.db?mode=ro"
    with contextlib.closing(sqlite3.connect(address, uri=True)) as database:
        return int(database.execute(f"SELECT count(*) FROM {table}").fetchone()[0])


def main() -> None:
    library = next(debian("libfaketime").rglob("libfaketimeMT.so.1"))
    with Lab() as lab:
        lab.bob.cli("daemon", "stop", "--yes")
        clock = {"LD_PRELOAD": str(library), "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_DISABLE_SHM": "1"}
        for written in range(0, MESSAGES, BATCH):
            clock["FAKETIME"] = f"+{ABSENCE_SECONDS * (written + BATCH) // MESSAGES}"
            lab.alice.cli("daemon", "stop", "--yes")
            lab.start_relay(**clock)
            lab.alice.env |= clock
            lab.alice.cli("daemon", "start")
            for number in range(written, written + BATCH):
                lab.alice.cli("send", "bob", f"Message {number}.")

        lab.bob.env |= clock
        began = time.monotonic()
        lab.bob.cli("daemon", "start")
        if not until(lambda: count(lab.bob, "lines") >= MESSAGES, MESSAGES, 0.1):
            raise RuntimeError("not every message has arrived")
        seconds = time.monotonic() - began
        print(f"{seconds:.1f} s, or {seconds / 60:.2f} times the target of a minute")


if __name__ == "__main__":
    main()
