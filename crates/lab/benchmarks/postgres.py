"""A relay's throughput on PostgreSQL beside SQLite, in turns. See docs/operators/performance.md."""

import subprocess

from support.lab import BIN, Lab
from support.servers import PASSWORD, Postgres

with Lab() as lab:
    server = Postgres(lab)
    for _ in range(3):
        for name, variables in (("SQLite", {}), ("PostgreSQL", {"MESSAGING_LOADGEN_POSTGRES": server.url})):
            command = [BIN / "messaging-loadgen", "--messages=60000", f"--folder={lab.dir}"]
            print(name, subprocess.check_output(command, env=variables | {"PGPASSWORD": PASSWORD}, text=True))
