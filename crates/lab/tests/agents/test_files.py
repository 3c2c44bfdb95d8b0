"""A file reaches the agent that it was sent to: a picture as a picture, and a late one when it is there."""

import base64
import json
import random
import re
import struct
import subprocess
import zlib

import pytest

from support.agents import finish, idle
from support.harnesses import ClaudeCode, Codex
from support.lab import Terminal, until
from support.model import strings


def screenshot(side):
    """A PNG of noise, which has about three bytes for each pixel."""

    def chunk(kind, data):
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    noise = random.Random(side)
    rows = b"".join(b"\0" + noise.randbytes(3 * side) for _ in range(side))
    header = struct.pack(">IIBBBBB", side, side, 8, 2, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b"")


def pictures(value):
    """The pictures in a part of a request, in either API's form."""
    if isinstance(value, dict) and value.get("type") in ("image", "input_image"):
        yield base64.b64decode(max(strings(value), key=len).split(",")[-1])
    elif isinstance(value, (list, dict)):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from pictures(inner)


def read(agent, turn, id):
    if not isinstance(agent, Codex):
        return agent.use(turn, "read", id=id)
    # Codex runs tools from a script, and its own instructions tell the model to pass a result's pictures on.
    assert "image(result.content[0])" in turn.text
    script = f"""const result = await tools.mcp__messaging__messaging_read({json.dumps({"id": id})});
        for (const item of result.content) item.type == "image" ? image(item) : text(item.text);"""
    return turn.call("functions.exec", script)


def send(terminal, arguments):
    status, output = terminal.run(f"messaging --json send {arguments}")
    assert status == 0, output
    return re.search(r'"envelopeId": ?"(\w+)"', output)[1]


@pytest.mark.parametrize("kind", [ClaudeCode, Codex], ids=lambda kind: kind.name)
def test_the_model_sees_its_persons_pictures_and_nobody_elses(lab, kind):
    agent, terminal = kind(lab.bob), Terminal(lab.bob)
    idle(agent)
    # The second is too large to travel inside its message.
    for side in (40, 400):
        (lab.bob.work / "shot.png").write_bytes(screenshot(side))
        id = send(terminal, "mcp 'What is wrong here?' --file shot.png")
        woken = agent.model.next()
        turn = read(agent, woken, id)
        assert len(list(pictures(turn.added))) == 1, turn.new[:2000]
        if kind is Codex:
            turn = agent.use(turn, "read", id=id, save=True)
            assert (lab.bob.work / ".messaging-files" / id / "shot.png").read_bytes() == screenshot(side), turn.new
        finish(agent, woken, turn)

    lab.bob.trust(lab.alice)
    (lab.alice.work / "shot.png").write_bytes(screenshot(40))
    id = send(Terminal(lab.alice), "bob/mcp 'And here?' --file shot.png")
    turn = read(agent, agent.model.next(), id)
    assert "shot.png" in turn.new and not list(pictures(turn.added))
    if kind is Codex:
        assert "need your person's approval" in agent.use(turn, "read", id=id, save=True).new


@pytest.mark.long
def test_an_agent_is_woken_when_a_slow_file_has_arrived(lab):
    alice, agent = lab.alice, Codex(lab.bob)
    agent.setup("--allow", "--wake", "--allow-files")
    agent.interactive().type("hello")
    finish(agent, agent.model.next())
    lab.bob.trust(alice)
    assert until(lambda: alice.expects("bob/mcp") == "wake")

    # Only an upload has packets of this size.
    rule = f"table ip slow {{ chain in {{ type filter hook input priority 0; tcp dport {lab.port} meta length > 20000 drop; }}; }}"
    subprocess.run(["/usr/sbin/nft", "-f", "-"], input=rule, text=True, check=True)
    content = random.Random(1).randbytes(5_000_000)
    (alice.work / "dump.bin").write_bytes(content)
    sent = alice.run("send", "bob/mcp", "Its hash?", "--require-reply", "--file", "dump.bin", "--timeout", "2s")
    assert sent.returncode == 0 and "still on its way" in sent.stderr, sent

    id = alice.cli("sent")["items"][0]["id"]
    assert "still on its way" in alice.run("read", id).stderr
    woken = agent.model.next()
    turn = agent.use(woken, "read", id=id, save=True)
    assert "still on its way" in turn.new and "send it again" not in turn.new, turn.new
    finish(agent, woken, turn)
    assert not agent.model.has_request(), "it is not reminded of a question whose file has not come"

    subprocess.run(["/usr/sbin/nft", "delete", "table", "ip", "slow"], check=True)
    woken = agent.model.next(90)
    assert f"the files of {id} have arrived" in woken.new
    agent.use(woken, "read", id=id, save=True)
    assert (lab.bob.work / ".messaging-files" / id / "dump.bin").read_bytes() == content
    assert "on its way" not in alice.run("read", id).stderr
