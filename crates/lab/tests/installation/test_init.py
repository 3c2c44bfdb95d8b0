"""`messaging init` takes a person from an empty HOME to agents that work together."""

import re
import subprocess

from support.harnesses import ClaudeCode, Codex
from support.lab import Person, until


def test_after_init_and_a_reboot_claude_code_gives_codex_a_task(lab):
    carol = Person(lab, "carol")
    asker, doer = ClaudeCode(carol), Codex(carol)
    web = carol.home / "web"
    subprocess.run(["git", "init", "-q", web], env=carol.env, check=True)
    doer.trust(web)
    done = carol.cli("init", "--yes")
    assert done["relay"] is None and [one["harness"] for one in done["harnesses"]] == ["claude-code", "codex"]
    carol.cli("daemon", "stop")

    for agent, folder in ((doer, web), (asker, carol.work)):
        agent.interactive(cwd=folder).type("hello")
        agent.model.next().say()
        assert until(lambda name=folder.name: (now := carol.agent(name)).get("state") == "idle" and now["wakes"])

    carol.mail("me/work", "Ask web to count the files.")
    asker.use(asker.model.next(), "send", to="me/web", text="count the files", ask=True).say()
    turn = doer.model.next()
    request = re.search(r"task request \(self\), id (\w{26})", turn.new)[1]
    assert until(lambda: carol.agent("work")["state"] == "idle")
    doer.use(turn, "task_update", taskId=request, state="completed", text="forty-two").say()
    assert "forty-two" in asker.model.next().new
    assert [check for check in carol.cli("doctor")["checks"] if check["state"] != "ok" and "code" not in check] == []
