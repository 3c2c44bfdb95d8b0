"""A relay that stores files in a real S3 server, SeaweedFS."""

import json
import os
import socket
import subprocess

import pytest

from support.harnesses import conda
from support.lab import listens, until
from support.servers import relay_command

pytestmark = pytest.mark.servers


def test_files_are_stored_in_s3_listed_after_a_restart_and_deleted(lab):
    weed, folder = conda("weed", "seaweedfs"), lab.dir / "s3"
    folder.mkdir()
    keys = [{"accessKey": "relay", "secretKey": "made-up-secret"}]
    users = {"identities": [{"name": "relay", "credentials": keys, "actions": ["Admin"]}]}
    (folder / "users.json").write_text(json.dumps(users))
    server = ["server", "-ip=127.0.0.1", "-dir=.", "-master.volumeSizeLimitMB=64", "-s3", "-s3.config=users.json"]
    subprocess.Popen([weed, *server], cwd=folder, env={}, stderr=subprocess.DEVNULL)
    assert until(lambda: listens(8333), 90)

    def shell(command):
        return subprocess.check_output([weed, "shell", "-master=127.0.0.1:9333"], input=command, text=True, env={})

    shell("s3.bucket.create -name files")
    variables = {
        "MESSAGING_RELAY_FILES": "s3://files/a/prefix",
        "AWS_ENDPOINT": "http://127.0.0.1:8333",
        "AWS_ACCESS_KEY_ID": "relay",
        "AWS_SECRET_ACCESS_KEY": "made-up-secret",
    }
    assert relay_command("check-config", "--db", lab.dir / "relay.db", **variables).returncode == 0
    for wrong in ({"MESSAGING_RELAY_FILES": "s3://other"}, {"AWS_SECRET_ACCESS_KEY": "wrong"}):
        assert (
            "cannot be listed"
            in relay_command("check-config", "--db", lab.dir / "relay.db", **variables | wrong).stderr
        )
    lab.start_relay(**variables)
    content = b"\0" + os.urandom(5_000_000)
    (lab.alice.work / "dump").write_bytes(content)
    sent = lab.alice.cli("send", "bob", "--file", "dump")["id"]
    assert until(lambda: not list(lab.alice.home.rglob("*.up")), 90)
    assert until(lambda: lab.bob.run("read", sent).returncode == 0)

    lab.start_relay(**variables)
    lab.bob.cli("read", sent, "--save", "in")
    assert (lab.bob.work / "in/dump").read_bytes() == content
    assert not (lab.dir / "relay.db-files").exists()

    file = lab.alice.cli("read", sent)["files"][0]["id"]
    assert "3 files" in shell("fs.tree /buckets/files")
    with socket.socket(socket.AF_UNIX) as daemon:
        daemon.connect(str(next(lab.alice.home.rglob("files.sock"))))
        daemon.sendall(json.dumps({"op": "discard", "id": file}).encode() + b"\n")
        assert json.loads(daemon.makefile().readline()) == {"type": "done"}
    assert "0 files" in shell("fs.tree /buckets/files")

    lab.start_relay(**variables | {"AWS_SECRET_ACCESS_KEY": "wrong-secret"})
    assert "storage is failing" in lab.alice.run("send", "bob", "--file", "dump").stderr
    log = (lab.dir / "relay.log").read_text()
    assert "files.failed" in log and "secret" not in log
