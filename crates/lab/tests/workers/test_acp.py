"""Real agents of the Agent Client Protocol as workers, and commands that are none."""

import json
import sys

import pytest

from support.agents import prepare, times
from support.approvals import REASON, prompts, ran
from support.harnesses import Copilot, Gemini, Kimi, OpenCode, Qwen
from support.lab import until


def spawn(lab, agent, *flags):
    how = ["--", "kimi", "acp"] if isinstance(agent, Kimi) else ["--harness", agent.name]
    lab.bob.cli("spawn", "--acp", *flags, *how)
    return agent.model.next(60)


def result(lab):
    return lab.bob.cli("workers", "wait", "w")["workers"][0]["result"]


@pytest.mark.long
@pytest.mark.parametrize(
    "kind",
    [OpenCode, Kimi, Gemini, Copilot, Qwen],
    ids=["opencode", "kimi", "gemini", "copilot", "qwen"],
)
def test_an_agent_is_approved_once_steered_once_and_has_one_address(lab, kind):
    bob = lab.bob
    agent = prepare(lab, kind)
    turn = spawn(lab, agent, "--name", "w", "Work.")
    assert turn.text.count("You are bob/w.") >= 1 and "Work." in turn.new
    assert "at its next turn" in bob.run("send", "me/w", "A steer.").stdout
    turn.start(agent.shell("touch f-once"))
    (prompt,) = prompts(bob)
    assert (prompt["agent"], prompt["detail"], ran(lab)) == ("w", "touch f-once", [])
    assert {one["agent"] for one in bob.cli("agents")["agents"]} <= {"cli", "w"}
    bob.cli("request", "once", prompt["id"], "--yes")
    turn = agent.model.next()
    assert ran(lab) == ["f-once"] and "A steer." not in turn.text
    turn.say("First.")
    turn = agent.model.next()
    assert "A steer." in turn.new and times(turn, "A steer.") == 1 and "the whole result" in turn.new
    turn.say("All done.")
    ended = result(lab)
    assert (ended["exit"], ended["output"], ended["unread"]) == (0, "All done.\n", [])


@pytest.mark.parametrize("kind", [OpenCode, Kimi], ids=["opencode", "kimi"])
@pytest.mark.long
def test_a_denials_reason_arrives_and_a_stopped_agent_is_resumed(lab, kind):
    bob = lab.bob
    agent = prepare(lab, kind)
    turn = spawn(lab, agent, "--name", "w", "First task.")
    turn.start(("messaging_send", {"to": "me/cli", "text": "by tool"}))
    for prompt in prompts(bob) if kind is Kimi else ():
        bob.cli("request", "once", prompt["id"], "--yes")
    assert until(lambda: bob.got("by tool")) == "bob/w@desk"
    agent.model.next().start(agent.shell("touch f-denied"))
    prompts(bob)
    bob.cli("daemon", "restart", "--yes")
    bob.cli("request", "decline", prompts(bob)[0]["id"], REASON)
    while REASON not in (turn := agent.model.next()).new:
        turn.say("Denied.")
    assert "the whole result" in turn.new
    bob.cli("workers", "stop", "w", "--yes")
    assert result(lab)["reason"] == "stopped" and ran(lab) == []

    assert "repeat --acp" in bob.run("spawn", "--resume", "w", "Second task.").stderr
    turn = spawn(lab, agent, "--resume", "w", "--no-ask", "Second task.")
    assert "First task." in turn.text and "Second task." in turn.new
    turn.say("Resumed.")
    assert result(lab)["output"] == "Resumed.\n"


@pytest.mark.parametrize("kind", [OpenCode, Kimi], ids=["opencode", "kimi"])
@pytest.mark.long
def test_a_denial_without_a_reason_still_gives_a_result(lab, kind):
    agent = prepare(lab, kind)
    spawn(lab, agent, "--name", "w", "Work.").start(agent.shell("touch f-denied"))
    lab.bob.cli("request", "decline", prompts(lab.bob)[0]["id"])
    agent.model.next().say("Done without it.")
    assert result(lab)["output"] == "Done without it.\n" and ran(lab) == []


@pytest.mark.parametrize("kind", [Gemini, Copilot, Qwen], ids=["gemini", "copilot", "qwen"])
@pytest.mark.long
def test_an_edits_prompt_names_the_file_and_a_stop_ends_it(lab, kind):
    agent = prepare(lab, kind)
    spawn(lab, agent, "--name", "w", "Work.").start(agent.write(lab.bob.work / "f-edit", "text"))
    assert prompts(lab.bob)[0]["detail"].endswith("f-edit")
    stopped = lab.bob.run("workers", "stop", "w", "--yes")
    assert stopped.returncode == 0 and "waiting for approval" not in stopped.stderr
    assert prompts(lab.bob, 0) == [] and ran(lab) == []


@pytest.mark.long
def test_a_command_that_is_no_agent_fails_with_the_reason(lab):
    endless = [sys.executable, "-c", "while True: print(end='x' * 65536)"]
    for command, status, why in [
        (["yes"], 1, "not JSON-RPC"),
        (endless, 1, "16 MiB"),
        (["true"], 1, "before its turn ended"),
        (["sh", "-c", "exit 3"], 3, "before its turn ended"),
    ]:
        lab.bob.cli("spawn", "--acp", "--name", "w", "Work.", "--", *command)
        ended = result(lab)
        assert ended["exit"] == status and why in ended["stderr"], ended


# An agent that sends lines of just under 16 MiB, and then answers with the peak memory of its parent, the keeper.
LARGE_LINES = r"""
import json, os, re, sys

def send(line):
    sys.stdout.buffer.write(line.encode("latin-1") + b"\n")
    sys.stdout.flush()

def fill(template, piece):
    return template.replace("@", piece * (((16 << 20) - len(template)) // len(piece)))

def update(members):
    return '{"method":"session/update","params":{"update":{%s}}}' % members

def say(text):
    return update('"sessionUpdate":"agent_message_chunk","content":{"text":"%s"}' % text)

def answer(result):
    send(json.dumps({"id": json.loads(input())["id"], "result": result}))

answer({"protocolVersion": 1, "agentInfo": {"name": "gemini-cli"}})
answer({"sessionId": "s"})
prompt = json.loads(input())
nested = '{"":' * 50 + "0" + "}" * 50 + ","
for number in range(300):
    send(update('"toolCallId":"%d","rawInput":[%s0]' % (number, nested * 250)))
trees = ",".join('"%s":[%s0]' % (name, nested * 400) for name in ("rawInput", "rawOutput", "content"))
call = '"toolCallId":"c","kind":"execute","status":"in_progress",'
for template, piece in [
    *((update(call + '"rawInput":[@0]'), piece) for piece in ("0,", '{"":0},', nested, '"%s",' % ("x" * 999))),
    *((say("@"), piece) for piece in ("x", "a b\\n", "\x7f")),
    (update(call + trees + ',"title":"@"'), "x\\n"),
    (update(call + '"title":"@"'), "x"),
    (update('"toolCallId":"d","content":[{"content":{"text":"[@0]"}}]'), '{\\"\\":0},'),
    ('{"id":1,"method":"@"}', "\x7f"),
    ("@", "\xff"),
]:
    send(fill(template, piece))
send('{"id":"last","method":"x"}')
while json.loads(input())["id"] != "last":
    pass
send(say("\\n" + re.search(r"VmHWM:\s*(\d+)", open(f"/proc/{os.getppid()}/status").read())[1]))
send(json.dumps({"id": prompt["id"], "result": {"stopReason": "end_turn"}}))
"""


def test_lines_at_the_limit_keep_the_keeper_under_128_mib(lab):
    lab.bob.cli("spawn", "--acp", "--name", "w", "Work.", "--", sys.executable, "-c", LARGE_LINES)
    ended = result(lab)
    assert ended["exit"] == 0, ended["stderr"]
    peak = int(ended["output"].split()[-1]) >> 10
    print(f"The keeper's peak was {peak} MiB.")
    assert peak < 128


# An agent that reports its cost, asks twice for two diffs, and records what it then receives.
TWO_DIFFS = r"""
import json, sys
def send(**message): print(json.dumps(message), flush=True)
for result in {"protocolVersion": 1}, {"sessionId": "s"}:
    send(id=json.loads(input())["id"], result=result)
input()
for amount, currency in (0.25, "USD"), (0.5, "USD"), (9, "JPY"), ("much", "USD"):
    update = {"sessionUpdate": "usage_update", "cost": {"amount": amount, "currency": currency}}
    send(method="session/update", params={"update": update})
diffs = [{"type": "diff", "path": path, "newText": "new"} for path in ("plain", "link")]
options = [{"optionId": kind, "kind": kind} for kind in ("allow_once", "reject_once")]
for id in "ab":
    call = {"toolCallId": id, "title": id, "content": diffs}
    send(id=id, method="session/request_permission", params={"toolCall": call, "options": options})
open("heard", "w", buffering=1).writelines(sys.stdin)
"""


def test_two_diffs_can_be_allowed_a_stop_cancels_the_prompt_and_the_cost_counts(lab):
    bob = lab.bob
    (bob.work / "link").symlink_to(bob.home / "outside")
    bob.cli("spawn", "--acp", "--name", "w", "Work.", "--", sys.executable, "-c", TWO_DIFFS)
    (prompt,) = prompts(bob)
    assert prompt["detail"] == "plain link" and prompt["realPaths"] == [str(bob.home / "outside")]
    bob.cli("request", "once", prompt["id"], "--yes")
    assert until(lambda: prompts(bob)[0]["tool"] == "b")

    bob.cli("workers", "stop", "w", "--yes")
    assert bob.cli("workers", "show", "w")["worker"]["observed"]["costUsd"] == 0.5
    heard = [json.loads(line) for line in (bob.work / "heard").read_text().splitlines()]
    assert [one.get("method") or one["result"]["outcome"] for one in heard] == [
        {"outcome": "selected", "optionId": "allow_once"},
        "session/cancel",
        {"outcome": "cancelled"},
    ]
