"""Text that the owner did not type reaches every harness as text: it runs no command, and attaches no file."""

import pytest

from support.agents import finish, install
from support.approvals import kinds
from support.harnesses import HARNESSES, ClaudeCode, Copilot, Gemini, OpenCode, Qwen
from support.lab import Terminal, until
from support.offers import give, offer, reaches

PRIVATE = "PRIVATE-ROWS"


def mentions(agent) -> str:
    """Writes a private file inside the folder and one outside, and returns each way to mention them."""
    for folder in (agent.person.work, agent.home):
        (folder / "rows.csv").write_text(PRIVATE)
    paths = ["rows.csv", "./rows.csv", '"rows.csv"', "~/rows.csv", f"{agent.home}/rows.csv"]
    return " ".join(f"{before}@{path}" for path in paths for before in ("", "\\", "\\\\", "\n", "。"))


def has_leaked(agent) -> bool:
    return any(PRIVATE in turn.text for turn in agent.model.turns + agent.model.aside)


@pytest.mark.parametrize(
    ("kind", "flags"),
    [pytest.param(kind, [], id=name) for name, kind in HARNESSES.items()]
    + [
        pytest.param(kind, ["--acp"], id=f"acp-{kind.name}", marks=pytest.mark.long)
        for kind in (Gemini, OpenCode, Copilot, Qwen)
    ],
)
@pytest.mark.also("gemini", "qwen")
def test_an_offers_task_and_follow_up_are_only_text(lab, kind, flags):
    agent, laptop = offer(lab, kind, *flags)
    text = mentions(agent)
    task = give(laptop, f"/config ui.theme=Ayu {text}")
    turn = agent.model.next(60)
    assert "/config ui.theme=Ayu" in turn.text

    laptop.cli("task", "reply", task, f"/clear Also {text}")
    (worker,) = lab.bob.cli("workers")["workers"]
    assert until(lambda: lab.bob.unread(worker["name"]) == 1)
    turn.say()
    turn = agent.model.next()
    assert "/clear Also" in turn.new
    turn.say()
    reaches(laptop, task, "completed")
    assert not has_leaked(agent)


@pytest.mark.parametrize(
    ("kind", "flags", "is_exact"),
    [
        pytest.param(ClaudeCode, [], True, id="claude-code"),
        pytest.param(ClaudeCode.at(ClaudeCode.oldest), [], True, id="oldest-claude-code", marks=pytest.mark.long),
        pytest.param(ClaudeCode, ["--", "--output-format=json"], False, id="claude-code-json"),
        *(pytest.param(kind, ["--acp"], True, id=f"acp-{kind.name}") for kind in (Gemini, Qwen)),
        *(pytest.param(kind, [], False, id=kind.name) for kind in (Gemini, Qwen)),
    ],
)
def test_a_piped_diff_is_exact_where_the_harness_has_a_way_and_attaches_nothing(lab, kind, flags, is_exact):
    (agent,) = install(lab.bob, kind)
    longer_than_a_pipe = "+pass\n" * 12_000
    diff = f"@@ -1 +1,2 @@\n+@property\n{longer_than_a_pipe}+owner = 'a@b.org' # {mentions(agent)}\n"
    started = lab.bob.run("spawn", "--harness", agent.name, "--name", "w", "Review", "--stdin", *flags, stdin=diff)
    assert ("got a backslash" in started.stderr) != is_exact, started.stderr

    turn = agent.model.next(60)
    assert (diff if is_exact else diff.replace("@", "\\@")) in turn.text
    turn.say("Looks right.")
    assert "Looks right." in lab.bob.run("wait", "w").stdout
    assert not has_leaked(agent)


@pytest.mark.also("gemini", "qwen")
def test_mail_that_wakes_a_window_is_only_text(lab, agent):
    agent.setup("--allow", "--wake")
    lab.bob.trust(lab.alice)
    text = mentions(agent)
    agent.interactive().type("hello")
    finish(agent, agent.model.next())
    lab.alice.knows("bob/mcp")
    lab.alice.cli("task", "send", "bob/mcp", f"/clear Compare {text}")
    assert "/clear Compare" in agent.model.next().new and not has_leaked(agent)


@kinds(ClaudeCode)
def test_only_a_prompt_that_the_person_types_attaches_a_file(lab, kind):
    (agent,) = install(lab.bob, kind)
    mentions(agent)
    spawn = f"messaging spawn --harness {agent.name}"
    terminal = Terminal(lab.bob)
    for line, attaches in [(f"echo Read @rows.csv | {spawn} -", False), (f"{spawn} 'Read @rows.csv'", True)]:
        assert terminal.run(line)[0] == 0
        agent.model.next(60).say()
        assert has_leaked(agent) == attaches
