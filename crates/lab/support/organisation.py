"""An organisation's relays, issuer and provider."""

import json
import pathlib
import shutil
import subprocess

from support.glewlwyd import SECRET, Glewlwyd
from support.lab import BIN, Person, free_port, listens, until
from support.servers import Postgres, Relay, balance, get, relay_command

SCRIPT = [shutil.which("node"), pathlib.Path(__file__).with_name("oidc.cjs")]


class Organisation:
    def __init__(self, lab):
        self.lab, self.server, self.provider = lab, Postgres(lab), Glewlwyd(lab)
        self.front, self.port, self.metrics = free_port(), free_port(), free_port()
        self.url, self.shared, self.own = f"http://127.0.0.1:{self.port}", lab.dir / "shared", lab.dir / "issuer"
        self.shared.mkdir()
        self.own.mkdir()
        # The issuer starts while its provider is down.
        self.start_issuer()
        assert "provider_unreachable" in get(f"{self.url}/readyz")[1]
        self.provider.start(f"{self.url}/callback")
        assert until(lambda: get(f"{self.url}/readyz")[0] == 200)
        relay_command("keygen", self.shared / "epoch.jwk", self.shared / "service.jwk")
        flags = ["--directory=on", f"--issuer={self.url}", f"--resource=http://127.0.0.1:{self.front}"]
        flags += ["--org-domains=example.org", "--max-sign-in-days=45", "--db", self.server.url]
        flags += [f"--{name}-key={self.shared}/{name}.jwk" for name in ("epoch", "service")]
        flags += ["--sth-witness", self.shared / "witness", "--files", self.shared / "files"]
        self.relays = [Relay(lab, self.front, *flags) for _ in range(2)]
        balance(lab, self.front, self.relays)

    def start_issuer(self):
        flags = [f"--db={self.own}/issuer.db", f"--backup={self.own}/copy.db", f"--listen=127.0.0.1:{self.port}"]
        flags += [f"--url={self.url}", f"--relay=ws://127.0.0.1:{self.front}", f"--metrics=127.0.0.1:{self.metrics}"]
        flags += [f"--oidc-issuer={self.provider.issuer}", "--oidc-client-id=messaging"]
        flags += ["--oidc-auth-method=client_secret_post", "--allowed-domains=example.org"]
        secret = {"MESSAGING_ISSUER_OIDC_CLIENT_SECRET": SECRET}
        self.issuer = subprocess.Popen([BIN / "messaging-relay", "issuer", *flags], env=secret)
        assert until(lambda: listens(self.port))

    def do(self, *words):
        done = relay_command("issuer", f"--db={self.own}/issuer.db", *words)
        assert done.returncode == 0, done.stderr

    def sign_in(self, person, user, *flags):
        shown = person.cli("login", f"127.0.0.1:{self.front}", "--yes", "--no-wait", *flags)
        page = self.provider.approve(self.url, user, shown.get("login", shown)["userCode"])
        assert "Approved" in page, page
        person.cli("login", "status", "--wait", "50")
        assert person.cli("status")["status"]["identity"]
        return person

    def hire(self, user, email=None):
        self.provider.create(user, email or f"{user}@example.org")
        return self.sign_in(Person(self.lab, user), user)

    def people(self):
        listed = json.loads(relay_command("people", "--db", self.server.url, "--json").stdout)["people"]
        return {one["email"]: one for one in listed}


def send(sender, to, text, *flags):
    assert until(lambda: sender.run("send", f"{to}@example.org", text, *flags).returncode == 0, 60, pause=1)


def receives(person, sender, text):
    return until(lambda: text in person.run("chat", f"{sender}@example.org").stdout, 90, pause=1)
