"""Shares and fresh answers use the owner's provider. Every cloud here is the scripted model, on loopback."""

import re
import shutil

import pytest

from support.confirming import held
from support.harnesses import ClaudeCode, Codex
from support.lab import BIN, Terminal, Window, merge, until
from support.model import Model
from support.shares import (
    COMPANY_KEY,
    FAILED,
    answers,
    ask,
    each_harness,
    files_with,
    finish,
    hold_question,
    open_shop,
    refused_draft,
    share,
    start_draft,
    use_claude_subscription,
    use_codex_login,
    write,
)

NO_METADATA = {"AWS_EC2_METADATA_DISABLED": "true", "METADATA_SERVER_DETECTION": "none"}


def use_aws_profile(agent):
    agent.env |= NO_METADATA | {"AWS_PROFILE": "work"}
    write(agent.home / ".aws/config", "[default]\nregion = us-west-2\n[profile work]\nregion = eu-west-1\n")
    write(agent.home / ".aws/credentials", "[work]\naws_access_key_id = dummy-id\naws_secret_access_key = dummy\n")


def use_cloud(agent, switch, address, **variables):
    """Moves the model to a cloud. Returns a stand-in for Anthropic's own API."""
    vendor = Model()
    agent.env |= NO_METADATA | variables | {switch: "1", address: agent.model.url, "ANTHROPIC_BASE_URL": vendor.url}
    return vendor


def host(model):
    return model.url.removeprefix("http://")


def test_a_share_uses_and_shows_the_claude_platform_on_aws(lab):
    agent = open_shop(lab.bob, ClaudeCode)
    use_aws_profile(agent)
    vendor = use_cloud(
        agent, "CLAUDE_CODE_USE_ANTHROPIC_AWS", "ANTHROPIC_AWS_BASE_URL", ANTHROPIC_AWS_WORKSPACE_ID="ours"
    )

    provider = f"{host(agent.model)}, region eu-west-1, model sonnet"
    assert provider in share(lab.bob, "alice", agent, "--model", "sonnet")
    assert provider in lab.bob.run("share", "list").stdout
    assert answers(agent, ask(lab.alice)) and agent.model.keys == {COMPANY_KEY} and not vendor.requests
    assert {headers["anthropic-workspace-id"] for _, headers in agent.model.requests} == {"ours"}


@pytest.mark.long
def test_google_cloud_gives_a_fresh_answer_and_refuses_a_share(lab):
    agent = open_shop(lab.bob, ClaudeCode)
    switch = "CLAUDE_CODE_USE_ANTHROPIC_GOOGLE_CLOUD"
    vendor = use_cloud(
        agent, switch, "ANTHROPIC_GOOGLE_CLOUD_BASE_URL", CLAUDE_CODE_SKIP_ANTHROPIC_GOOGLE_CLOUD_AUTH="1"
    )
    assert switch in share(lab.bob, "alice", agent, status=1)

    asking = hold_question(lab, agent)
    start_draft(lab.bob)
    assert answers(agent, asking) and not vendor.requests


@pytest.mark.long
def test_a_share_on_bedrock_keeps_the_profiles_region_and_the_owners_model_ids(lab):
    agent = open_shop(lab.bob, ClaudeCode)
    use_aws_profile(agent)
    use_cloud(agent, "CLAUDE_CODE_USE_BEDROCK", "ANTHROPIC_BEDROCK_BASE_URL")
    merge(agent.settings, {"model": "claude-opus-4-6", "modelOverrides": {"claude-opus-4-6": "eu.ours"}})
    agent.model.rejection = 403

    for flags, model in (((), "eu.ours"), (("--model", "sonnet"), "eu.anthropic.claude-sonnet")):
        agent.model.requests.clear()
        share(lab.bob, "alice", agent, *flags)
        assert FAILED in finish(ask(lab.alice), 8)
        paths = [path for path, _ in agent.model.requests]
        assert all(path.startswith("/model/eu.") for path in paths) and any(model in path for path in paths), paths


@pytest.mark.long
@pytest.mark.parametrize("provider", ["amazon-bedrock", "amazon-bedrock-runtime"])
def test_codex_on_bedrock_asks_the_same_model_as_its_window(lab, provider):
    agent = open_shop(lab.bob, Codex)
    use_aws_profile(agent)
    settings = agent.settings.read_text().replace('model_provider = "lab"', f'model_provider = "{provider}"')
    agent.settings.write_text(f'{settings}\n[model_providers.{provider}]\nbase_url = "{agent.model.url}/v1"\n')

    asking = hold_question(lab, agent)
    start_draft(lab.bob)
    assert answers(agent, asking)
    assert agent.model.keys and all("dummy-id" in key and "/eu-west-1/" in key for key in agent.model.keys)

    agent.model.keys.clear()
    assert "region eu-west-1" in share(lab.bob, "alice", agent)
    assert answers(agent, ask(lab.alice)) and agent.model.keys == {COMPANY_KEY}
    assert len({turn.body["model"] for turn in agent.model.turns}) == 1


def test_a_share_sends_no_personal_key_in_a_header(lab):
    agent = open_shop(lab.bob, Codex)
    headers = 'env_http_headers = {api-key = "MINE", x-team = "TEAM"}\nwire_api'
    agent.settings.write_text(agent.settings.read_text().replace("wire_api", headers))
    agent.env |= {"MINE": "personal-key", "TEAM": "shop"}
    refusal = share(lab.bob, "alice", agent, status=1)
    assert "MINE (api-key in env_http_headers)" in refusal and "personal-key" not in refusal

    agent.env["MINE"] = COMPANY_KEY
    share(lab.bob, "alice", agent)
    assert answers(agent, ask(lab.alice))
    assert {(sent["api-key"], sent["x-team"]) for _, sent in agent.model.requests} == {(COMPANY_KEY, "shop")}

    # Version 0.4 stored the personal key.
    (stored,) = (lab.bob.home / ".messaging").rglob("shares.json")
    stored.write_text(re.sub(r'("MINE": ?")[^"]*', r"\1personal-key", stored.read_text()))
    assert FAILED in finish(ask(lab.alice), status=8) and not agent.model.has_request()


def in_variables(agent):
    agent.env = agent.env | {"ANTHROPIC_BASE_URL": agent.model.url}
    return []


def in_project(agent):
    merge(agent.person.work / ".claude/settings.local.json", {"env": {"ANTHROPIC_BASE_URL": agent.model.url}})
    return []


def in_profile(agent):
    write(agent.home / ".codex/work.config.toml", f'model_providers.lab.base_url = "{agent.model.url}/v1"')
    return ["--profile", "work"]


@pytest.mark.parametrize(
    ("kind", "choose_gateway"), [(ClaudeCode, in_variables), (ClaudeCode, in_project), (Codex, in_profile)]
)
def test_a_fresh_answer_is_refused_if_the_window_has_another_or_an_unknown_provider(lab, kind, choose_gateway):
    agent = open_shop(lab.bob, kind)
    vendor = agent.model
    agent.model = Model()
    hold_question(lab, agent, *choose_gateway(agent))

    refusal = refused_draft(lab.bob)
    assert host(agent.model) in refusal and host(vendor) in refusal

    shutil.rmtree(lab.bob.home / ".messaging/harness/providers")
    assert "is unknown" in refused_draft(lab.bob)
    assert not vendor.requests and not agent.model.has_request()


def key_in_project(agent):
    merge(agent.person.work / ".claude/settings.local.json", {"env": {"ANTHROPIC_API_KEY": COMPANY_KEY}})


def helper_in_project(agent):
    use_claude_subscription(agent)
    merge(agent.person.work / ".claude/settings.local.json", {"apiKeyHelper": f"echo {COMPANY_KEY}"})


def key_in_variables(agent):
    if isinstance(agent, ClaudeCode):
        use_claude_subscription(agent)
    agent.env = agent.env | {"CLAUDE_CODE_OAUTH_TOKEN": COMPANY_KEY, "LAB_KEY": COMPANY_KEY}


@pytest.mark.parametrize(
    ("kind", "choose_key"),
    [
        (ClaudeCode, key_in_project),
        (ClaudeCode, helper_in_project),
        (ClaudeCode, key_in_variables),
        (Codex, key_in_variables),
    ],
)
def test_a_fresh_answer_is_refused_if_the_window_has_another_account(lab, kind, choose_key):
    agent = open_shop(lab.bob, kind)
    choose_key(agent)
    hold_question(lab, agent)
    assert any(COMPANY_KEY in str(headers) for _, headers in agent.model.requests)

    assert "account" in refused_draft(lab.bob) and not agent.model.has_request()
    assert "/.messaging/" not in str(files_with(lab, COMPANY_KEY))


@pytest.mark.long
def test_a_key_that_only_codex_exec_uses_pays_for_no_fresh_answer(lab):
    agent = open_shop(lab.bob, Codex)
    settings = agent.settings.read_text()
    use_codex_login(agent)
    agent.settings.write_text(settings.replace('env_key = "LAB_KEY"', "requires_openai_auth = true"))
    agent.env["CODEX_API_KEY"] = COMPANY_KEY
    lab.bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    agent.setup("--allow")
    agent.interactive().type("Work.")
    agent.model.next(60)
    assert agent.model.keys == {"own-sign-in"}

    ask(lab.alice, address="bob/mcp")
    assert until(lambda: lab.bob.cli("request", "list")["requests"])
    assert "account" in refused_draft(lab.bob)


@pytest.mark.long
def test_codex_windows_keep_their_own_providers_beside_the_shared_server(lab):
    agent = open_shop(lab.bob, Codex)
    lab.bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    agent.setup("--allow")
    agent.interactive().type("Work.")
    agent.model.next(60).say()
    asking = ask(lab.alice, address="bob/mcp")
    assert until(lambda: lab.bob.cli("request", "list")["requests"])
    start_draft(lab.bob)
    assert answers(agent, asking)

    agent.model = Model()
    agent.interactive(*in_profile(agent)).type("Work.")
    agent.model.next(60)
    ask(lab.alice, address="bob/mcp-2")
    assert until(lambda: lab.bob.cli("request", "list")["requests"])
    assert host(agent.model) in refused_draft(lab.bob)


@pytest.mark.long
def test_a_resumed_codex_conversation_from_another_provider_gets_no_fresh_answer(lab):
    agent = open_shop(lab.bob, Codex)
    agent.settings.write_text(
        f'{agent.settings.read_text()}\n[model_providers.work]\nname = "w"\nbase_url = "{agent.model.url}"\n'
    )
    first = agent.headless("Work.", "-c", "model_provider=work")
    agent.model.next(60).say()
    first.wait(60)
    thread = re.search(r'"thread_id":"(.+?)"', first.output())[1]

    lab.bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    agent.setup("--allow")
    agent.interactive("resume", thread).type("Go on.")
    agent.model.next(60).call(*agent.shell("true"))
    ask(lab.alice, address="bob/mcp")
    assert until(lambda: lab.bob.cli("request", "list")["requests"])
    assert "is unknown" in refused_draft(lab.bob)


def press(window, key, has_worked):
    """Repeats a key, because the screen ignores one just after it has changed."""
    assert until(lambda: (window.keys(key), until(has_worked, 2))[1]), window.screen


@pytest.mark.long
def test_the_screen_shows_the_provider_before_a_draft(lab):
    agent = open_shop(lab.bob, ClaudeCode)
    asking = hold_question(lab, agent)
    window = Window(lab, [BIN / "messaging", "ui"], lab.bob.env, lab.bob.work)
    assert until(lambda: "draft" in window.screen), window.screen

    press(window, "f", lambda: host(agent.model) in window.screen)
    press(window, "y", agent.model.has_request)
    agent.model.next().say("It is 8123.")

    # This draft may have read private work, so no standing yes sends it.
    (draft,) = until(lambda: held(lab.bob))
    assert asking.poll() is None
    assert Terminal(lab.bob).run(f"messaging allow {draft['id']} --yes")[0] == 0
    assert "It is 8123." in finish(asking)


@pytest.mark.long
@each_harness
def test_a_rejected_key_fails_at_once(lab, kind):
    agent = open_shop(lab.bob, kind)
    share(lab.bob, "alice", agent)
    agent.model.rejection = 401

    assert FAILED in finish(ask(lab.alice), 8) and len(agent.model.requests) <= 3
    assert until(lambda: "rejected the key" in lab.bob.run("notices", "--json").stdout)
