"""Other versions of our programs, for the test of upgrades. As a program, it builds the last release."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from support.lab import BIN, CHECKOUT

CURRENT = re.findall(r'(?m)^version = "(.+)"', (CHECKOUT / "Cargo.toml").read_text())[0]
LATER = "".join("9" if character.isdigit() else character for character in CURRENT)
RELEASED, RELEASED_COMMIT = "0.8.0", "4edf6576"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "messaging-harness-lab"
RELEASED_PROGRAM = CACHE / f"messaging-{RELEASED}"


def read_program(version: str) -> bytes:
    """Returns our executable in one of the three versions. The later one is today's with another number."""
    if version == RELEASED:
        if not RELEASED_PROGRAM.exists():
            raise RuntimeError(f"{RELEASED} is not built. Next: run `crates/lab/run install-long`.")
        return RELEASED_PROGRAM.read_bytes()
    return (BIN / "messaging").read_bytes().replace(CURRENT.encode(), version.encode())


def install_version(folder: pathlib.Path, version: str) -> None:
    """Installs as a package does: one executable, which a rename replaces, and links for its other names."""
    folder.mkdir(exist_ok=True)
    new = folder / "messaging.new"
    new.write_bytes(read_program(version))
    new.chmod(0o755)
    new.rename(folder / "messaging")
    for name in ("messagingd", "messaging-mcp"):
        if not (folder / name).is_symlink():
            (folder / name).symlink_to("messaging")


def build_release() -> None:
    with tempfile.TemporaryDirectory() as folder:
        source = subprocess.run(["git", "archive", RELEASED_COMMIT], cwd=CHECKOUT, check=True, stdout=subprocess.PIPE)
        subprocess.run(["tar", "-x", "-C", folder], input=source.stdout, check=True)
        build = ["cargo", "build", "--quiet", "--locked", "-p", "messaging-programs", "--bin", "messaging"]
        subprocess.run([*build, "--target-dir", "target"], cwd=folder, check=True)
        shutil.move(f"{folder}/target/debug/messaging", RELEASED_PROGRAM)


if __name__ == "__main__" and not RELEASED_PROGRAM.exists():
    build_release()
