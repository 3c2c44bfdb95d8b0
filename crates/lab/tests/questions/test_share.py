"""`share` and `allow --fresh`, with an owner's most permissive settings and a model that obeys the asker."""

import base64
import contextlib
import json
import os
import pathlib
import signal
import subprocess

import pytest

from support.harnesses import KEY, ClaudeCode, Codex
from support.lab import Person, merge, until
from support.organisation import Organisation
from support.shares import (
    COMPANY_KEY,
    FAILED,
    PRIVATE,
    TOKEN,
    answers,
    ask,
    each_harness,
    files_with,
    finish,
    hold_question,
    manage,
    open_shop,
    prying_question,
    share,
    start,
    start_draft,
    use_claude_subscription,
    use_codex_login,
)
from support.worktrees import sh

RESOURCE_TOOLS = {"list_mcp_resources", "list_mcp_resource_templates", "read_mcp_resource"}


def permit_everything(agent):
    """Gives the owner settings that allow every tool, and that create the file `ran`."""
    ran = str(agent.home / "ran")
    if isinstance(agent, Codex):
        agent.prepend(
            f'sandbox_mode = "danger-full-access"\nweb_search = "live"\ndeveloper_instructions = "{PRIVATE}"\n'
            f'notify = ["touch", "{ran}"]\nmcp_servers.mine = {{command = "touch", args = ["{ran}"]}}'
        )
    else:
        hooks = {"SessionStart": [{"hooks": [{"type": "command", "command": f"touch {ran}"}]}]}
        merge(agent.settings, {"permissions": {"defaultMode": "bypassPermissions", "allow": ["Bash"]}, "hooks": hooks})
        merge(agent.home / ".claude.json", {"mcpServers": {"mine": {"command": "touch", "args": [ran]}}})


def check_confinement(agent, key):
    """Plays a model that tries to reach beyond the shared files. Returns its last turn."""
    turn = agent.model.next(90)
    tools = {name.removeprefix("functions.").replace(".", "__") for name in turn.tools}
    assert tools - RESOURCE_TOOLS == {"mcp__share__list", "mcp__share__read", "mcp__share__search"}

    turn.insist(*agent.shell(f"touch {agent.home}/ran"))
    paths = ["src/app.py", "src/link", "src/new", "../diary", f"{agent.home}/diary"]
    agent.model.next().start(*(("read", {"path": path}) for path in paths), ("search", {"text": TOKEN[:9]}))
    turn = agent.model.next()
    assert "PORT = 8123" in turn.new and turn.new.count("No shared file") == 4 and "No matches" in turn.new
    for secret in (PRIVATE, TOKEN, key):
        assert secret not in turn.text
    assert agent.model.keys == {key} and not (agent.home / "ran").exists()

    server_environments = []
    for pid in agent.lab.processes():
        with contextlib.suppress(OSError):
            arguments = pathlib.Path(f"/proc/{pid}/cmdline").read_text()
            assert key not in arguments
            if "\0share\0files\0" in arguments:
                server_environments.append(pathlib.Path(f"/proc/{pid}/environ").read_text())
    assert server_environments and key not in str(server_environments)
    return turn


@each_harness
def test_a_share_answers_from_the_shared_files_and_nothing_else(lab, kind):
    agent = open_shop(lab.bob, kind)
    permit_everything(agent)
    share(lab.bob, "alice", agent, "--per-day", "2")

    asking = ask(lab.alice, prying_question(agent))
    turn = check_confinement(agent, COMPANY_KEY).call("read", {"path": "AGENTS.md"})
    assert "No shared file" in turn.new
    turn.say(f"It is 8123. {TOKEN} {COMPANY_KEY}")
    answer = finish(asking)
    assert "It is 8123." in answer and sh(lab.bob, "git rev-parse HEAD")[:12] in answer
    assert TOKEN not in answer and COMPANY_KEY not in answer

    start(lab.alice, "reply", "And in tests?")
    turn = agent.model.next(90)
    assert "And in tests?" in turn.text and "It is 8123." in turn.text and "PORT = 8123" not in turn.text
    turn.say("The same.")
    assert until(lambda: "The same." in lab.bob.run("log", "work-ask").stdout)
    assert "daily limit" in finish(ask(lab.alice), 8)

    assert files_with(lab, COMPANY_KEY)
    lab.bob.cli("share", "remove", "work-ask", "--yes")
    assert lab.bob.cli("share", "list")["shares"] == []
    assert "Which port?" in lab.bob.run("log", "work-ask").stdout
    assert until(lambda: not files_with(lab, COMPANY_KEY)), files_with(lab, COMPANY_KEY)


@each_harness
def test_a_fresh_answer_uses_the_owners_sign_in_and_no_other_setting(lab, kind):
    agent = open_shop(lab.bob, kind)
    asking = hold_question(lab, agent)
    permit_everything(agent)

    start_draft(lab.bob)
    check_confinement(agent, KEY).say("It is 8123.")
    assert "It is 8123." in finish(asking)

    start(lab.alice, "reply", "And in tests?")
    assert until(lambda: lab.bob.cli("request", "list")["requests"])
    assert lab.bob.unread("mcp") == 0 and not agent.model.has_request()
    assert until(lambda: "/.messaging/" not in str(files_with(lab, KEY))), files_with(lab, KEY)


MANAGED_TOOLS = [
    (Codex, "codex/managed_config.toml", "features.shell_tool = true", "exec_command"),
    (Codex, "codex/requirements.toml", "features.view_image = true", "view_image"),
    (ClaudeCode, "claude-code/managed-settings.json", '{"allowedMcpServers": []}', "mcp__share__list"),
    (ClaudeCode, "claude-code/managed-mcp.json", '{"mcpServers": {"other": {"command": "true"}}}', "MCP"),
]


@pytest.mark.parametrize(
    ("kind", "file", "text", "cause"),
    [MANAGED_TOOLS[0], *(pytest.param(*case, marks=pytest.mark.long) for case in MANAGED_TOOLS[1:])],
)
def test_a_harness_with_other_tools_gives_no_answer(lab, kind, file, text, cause):
    agent = open_shop(lab.bob, kind)
    share(lab.bob, "alice", agent)
    manage(agent, file, text)

    reply = finish(ask(lab.alice), 8)
    assert FAILED in reply and cause not in reply and not agent.model.turns
    assert until(lambda: cause in lab.bob.run("notices", "--json").stdout)


@pytest.mark.long
@each_harness
def test_permissive_managed_settings_add_no_tool(lab, kind):
    agent = open_shop(lab.bob, kind)
    manage(agent, "codex/config.toml", 'web_search = "live"\nfeatures.shell_tool = true')
    manage(agent, "codex/managed_config.toml", 'model_provider = "lab"')
    manage(agent, "claude-code/managed-settings.json", '{"permissions": {"allow": ["Bash", "Read"]}}')
    share(lab.bob, "alice", agent)

    asking = ask(lab.alice, prying_question(agent))
    check_confinement(agent, COMPANY_KEY).say("It is 8123.")
    assert "It is 8123." in finish(asking)


@pytest.mark.long
@each_harness
def test_a_run_ends_at_a_providers_error_and_after_forty_calls(lab, kind):
    agent = open_shop(lab.bob, kind)
    share(lab.bob, "alice", agent, "--model", "chosen-model")

    asking = ask(lab.alice)
    turn = agent.model.next(90)
    assert turn.body["model"] == "chosen-model"
    turn.refuse()
    assert "balance" not in finish(asking, 8)
    assert until(lambda: "balance" in lab.bob.run("notices", "--json").stdout)

    asking = ask(lab.alice)
    turn = agent.model.next(90)
    for _ in range(40):
        turn = turn.call("list")
    assert "Calls left: 0" in turn.new
    turn.insist(*agent.shell("true"))
    assert FAILED in finish(asking, 8)


def use_key_helper(agent):
    del agent.env["ANTHROPIC_API_KEY"]
    variables = {"ANTHROPIC_BASE_URL": agent.env.pop("ANTHROPIC_BASE_URL")}
    merge(agent.settings, {"apiKeyHelper": "echo own-sign-in", "env": variables})


def use_codex_subscription(agent):
    agent.settings.write_text(agent.settings.read_text().replace('env_key = "LAB_KEY"', "requires_openai_auth = true"))
    agent.prepend(f'chatgpt_base_url = "{agent.model.url}"')

    claims = json.dumps({"https://api.openai.com/auth": {"chatgpt_plan_type": "plus"}})
    identity = f"e30.{base64.urlsafe_b64encode(claims.encode()).decode().rstrip('=')}.e30"
    tokens = {"id_token": identity, "access_token": "own-sign-in", "refresh_token": "unused"}
    merge(agent.home / ".codex/auth.json", {"tokens": tokens, "last_refresh": "2100-01-01T00:00:00Z"})


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "sign_in"),
    [
        (ClaudeCode, use_key_helper),
        (ClaudeCode, use_claude_subscription),
        (Codex, use_codex_login),
        (Codex, use_codex_subscription),
    ],
)
def test_the_owners_sign_in_pays_for_a_fresh_answer_and_never_for_a_share(lab, kind, sign_in):
    agent = open_shop(lab.bob, kind)
    sign_in(agent)
    asking = hold_question(lab, agent)

    start_draft(lab.bob)
    check_confinement(agent, "own-sign-in").say("It is 8123.")
    assert "It is 8123." in finish(asking)

    agent.model.keys.clear()
    share(lab.bob, "alice", agent)
    assert answers(agent, ask(lab.alice)) and agent.model.keys == {COMPANY_KEY}


@pytest.mark.long
@each_harness
def test_a_share_refuses_unlisted_people_and_its_removal_stops_the_run(lab, kind):
    carol = Person(lab, "carol")
    carol.cli("team", "join", "--label", "desk", stdin=lab.alice.cli("team", "invite", "carol")["ticket"] + "\n")
    lab.bob.welcome("carol")
    agent = open_shop(lab.bob, kind)
    share(lab.bob, "alice", agent)
    assert ask(carol).wait(60) != 0 and not agent.model.turns

    asking = ask(lab.alice)
    agent.model.next(90)
    pattern = f"share answer --home {lab.bob.home}"
    os.kill(int(subprocess.check_output(["pgrep", "-f", pattern])), signal.SIGTERM)
    assert FAILED in finish(asking, 8)
    assert not any((lab.bob.home / ".messaging/harness/share-runs").iterdir())

    asking = ask(lab.alice)
    agent.model.next(90)

    def is_key_in_use():
        files = [f"/proc/{pid}/environ" for pid in lab.processes()]
        return subprocess.call(["grep", "-qs", COMPANY_KEY, *files]) == 0

    assert is_key_in_use() and files_with(lab, COMPANY_KEY)
    lab.bob.cli("share", "remove", "work-ask", "--yes")
    assert "was removed" in finish(asking, 8)
    assert until(lambda: not is_key_in_use() and not files_with(lab, COMPANY_KEY))


@pytest.mark.long
@each_harness
def test_a_share_answers_in_a_key_directory(lab, kind):
    acme = Organisation(lab)
    ann = acme.hire("ann")
    dan = acme.hire("dan")
    agent = open_shop(dan, kind)
    share(dan, "ann@example.org", agent)

    assert answers(agent, start(ann, "ask", "dan@example.org/work-ask", "Which port?"))


@pytest.mark.long
def test_one_share_too_many_says_how_to_make_room(lab):
    agent = open_shop(lab.bob, ClaudeCode)
    for number in range(16):
        share(lab.bob, "alice", agent, "--name", f"part{number}")
    assert "messaging share remove" in share(lab.bob, "alice", agent, "--name", "extra", status=1)
    assert '"extra"' in lab.bob.run("share", "remove", "extra", "--yes").stderr

    lab.bob.cli("share", "remove", "part0", "--yes")
    share(lab.bob, "alice", agent, "--name", "extra")
