"""A key directory on PostgreSQL at an organisation's size. See docs/operators/scale.md."""

import subprocess
import sys

from support.lab import BIN, Lab
from support.servers import PASSWORD, Postgres


def measure(lab: Lab, *flags: str) -> str:
    variables = {"MESSAGING_LOADGEN_POSTGRES": Postgres(lab).url, "PGPASSWORD": PASSWORD}
    command = [BIN / "messaging-loadgen", "organisation", *flags]
    return subprocess.check_output(command, env=variables, cwd=lab.dir, text=True)


if __name__ == "__main__":
    with Lab() as lab:
        print(measure(lab, *sys.argv[1:]))
