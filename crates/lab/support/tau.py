"""Tau's own hub, from PyPI, as a peer for ours. It needs Python 3.12."""

import shutil
import subprocess
import sys

from support.harnesses import CACHE
from support.lab import BIN, free_port, listens, until

PACKAGES = ["tau-net==0.2.0", "tau-core==0.5.0", "tau-cloud==0.1.0", "tau-sub==0.1.0"]
FOLDER = CACHE / "-".join(PACKAGES).replace("==", "-")
TOKEN = "the-token-of-the-labs-hubs"


def install() -> None:
    if (FOLDER / "installed").exists():
        return
    shutil.rmtree(FOLDER, ignore_errors=True)
    if sys.version_info >= (3, 12):
        create = [sys.executable, "-m", "venv", FOLDER]
    elif shutil.which("micromamba"):
        create = ["micromamba", "create", "-qy", "-p", FOLDER, "-c", "conda-forge", "--override-channels"]
        create += ["python=3.12", "pip"]
    else:
        sys.exit("Tau needs Python 3.12. Next: install it or micromamba, then run this again.")
    subprocess.run(create, check=True)
    subprocess.run([FOLDER / "bin/python", "-m", "pip", "install", "--quiet", *PACKAGES], check=True)
    (FOLDER / "installed").touch()


def start_spine(lab, **variables: str) -> str:
    """Starts our spine, and returns its address."""
    port = free_port()
    command = [BIN / "messaging", "tau", "spine", "--listen", f"127.0.0.1:{port}", "--db", lab.dir / f"{port}.db"]
    subprocess.Popen(command, env={"HUB_TOKEN": TOKEN, "ALLOW_INSECURE_PEERS": "1", **variables})
    assert until(lambda: listens(port))
    return f"127.0.0.1:{port}"


class Original:
    """An unmodified tau on one of our spines. Its model answers "Okay.", and it has the public sub-tau `coach`."""

    def __init__(self, lab, mode: str) -> None:
        health = str(free_port())
        self.address = start_spine(lab, TAU_MODE=mode, BRAIN_URL=f"http://127.0.0.1:{health}")
        self.home = lab.dir / "original"
        self.env = {
            "HOME": str(self.home),
            "TAU_HOME": str(self.home / "config"),
            "TAU_DATA_DIR": str(self.home / "data"),
            "TAU_SPINE_URL": f"http://{self.address}",
            "TAU_SPINE_TOKEN": TOKEN,
            "TAU_NET_ALLOW_INSECURE": "1",
            "TAU_CLOUD_HEALTH_HOST": "127.0.0.1",
            "TAU_CLOUD_HEALTH_PORT": health,
        }
        self.home.mkdir()
        self.run("init", "--yes", "--provider", "fake", "--language", "en")
        with open(self.home / "config/tau.toml", "a") as settings:
            store = "spine" if mode == "cloud" else "file"
            settings.write(f'\n[component.net]\nuniverse = ""\nstore = "{store}"\n')
        self.run("sub", "new", "coach", "--about", "Coaches", "--public")
        self.run("net", "init", "--name", "The original")
        self.run("net", "publish")
        if mode == "cloud":
            self.run("cloud", "push", "--yes")
            # The brain starts from an empty folder, and gets everything from the spine.
            brain = self.env | {"TAU_HOME": str(self.home / "brain")}
            subprocess.Popen([FOLDER / "bin/tau", "cloud", "run"], env=brain, cwd=self.home)
        else:
            subprocess.Popen([FOLDER / "bin/tau", "hub", "run"], env=self.env, cwd=self.home)

    def run(self, *args: str) -> str:
        command = [FOLDER / "bin/tau", *args]
        return subprocess.check_output(command, env=self.env, cwd=self.home, text=True, timeout=120)


def join(lab, person):
    """Gives a person a tau address, and returns it."""
    address = start_spine(lab)
    person.env |= {"TAU_NET_ALLOW_INSECURE": "1", "TAU_SPINE_URL": f"http://{address}", "TAU_SPINE_TOKEN": TOKEN}
    person.cli("daemon", "restart", "--yes")
    return person.cli("tau", "init", "--name", person.name)["address"]


def state(person):
    return [contact["state"] for contact in person.cli("tau", "contacts")["contacts"]]


def hears(person, **members):
    def look():
        entries = person.cli("tau", "log")["entries"]
        return next((one for one in entries if one["direction"] == "in" and members.items() <= one.items()), None)

    entry = until(look, 90)
    assert entry, members
    return entry


if __name__ == "__main__":
    install()
