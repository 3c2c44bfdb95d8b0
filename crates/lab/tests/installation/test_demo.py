"""An agent can run the demo, and so can a script without a terminal or a parent."""

import subprocess

import pytest

from support.agents import install
from support.harnesses import ClaudeCode
from support.lab import until

END = "Everything has stopped"


@pytest.mark.long
def test_an_agent_can_run_the_demo(lab):
    (agent,) = install(lab.bob, ClaudeCode)
    agent.headless("Try the demo.", "--allowedTools", "Bash")
    agent.model.next(60).start(agent.shell("messaging demo"))
    shown = agent.model.next(120).new
    assert "Bob has" in shown and END in shown, shown


@pytest.mark.long
def test_an_orphaned_script_can_run_the_demo(lab):
    log = lab.dir / "demo.log"
    line = f"setsid sh -c 'messaging demo; echo status $?' </dev/null >{log} 2>&1 &"
    subprocess.run(["sh", "-c", line], env=lab.bob.env, check=True)
    assert until(lambda: log.exists() and "status" in log.read_text(), 120)
    assert END in log.read_text(), log.read_text()
