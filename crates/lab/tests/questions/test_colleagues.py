"""The README's example: Alice's agent asks Bob, who has a copy of his agent draft the answer. All settings are the defaults."""

import pytest

from support.agents import can_wake, install
from support.confirming import confirm, held, open_small_window, prompt, start_sending, wait_for_question
from support.harnesses import ClaudeCode, Codex
from support.lab import Terminal, until
from support.window_requests import choose
from support.worktrees import sh

QUESTION = "Which port does staging use?"


def draft_from_changes(agent, has_dialogue):
    """Plays a copy that answers from the uncommitted changes, and checks what else it knows."""
    turn = agent.model.next(60)
    assert QUESTION in turn.text and ("BOBS-EARLIER-WORDS" in turn.text or not has_dialogue)
    turn = turn.call("search", {"text": "STAGING_PORT"})
    assert "SECRET-VALUE" not in turn.text
    turn.say(f"It is {turn.text.split('+STAGING_PORT=')[1][:4]}.")


@pytest.mark.both_realms(main=True)
@pytest.mark.parametrize("to", ["bob", pytest.param("bob/mcp", marks=pytest.mark.long)])
@pytest.mark.parametrize(("asker", "answerer"), [(ClaudeCode, Codex), (Codex, ClaudeCode)])
def test_an_agent_asks_a_colleague_and_gets_what_he_has_read(lab, asker, answerer, to):
    alice, bob = lab.alice, lab.bob
    alice.restore_defaults(bob)
    bob.restore_defaults(alice)
    (alices,) = install(alice, asker, flags=("--allow", "--wake"))
    (bobs,) = install(bob, answerer, flags=("--allow", "--wake"))
    sh(bob, "echo STAGING_PORT=8080 > ports; git add ports; git -c user.name=b -c user.email=b@b commit -qm Ports")
    sh(bob, "echo STAGING_PORT=9443 > ports; echo STAGING_PORT=SECRET-VALUE > .env")
    bobs_window = open_small_window(bobs)
    prompt(bobs, bobs_window, "BOBS-EARLIER-WORDS").say()
    assert can_wake(bob) and alice.knows("bob/mcp")

    window = open_small_window(alices)
    start_sending(alices, prompt(alices, window, "Ask Bob which port staging uses."), to=to, text=QUESTION, wait=1)
    wait_for_question(alices, window, QUESTION)
    confirm(alices, window)
    alices.model.next().say("I have asked Bob.")

    if answerer is ClaudeCode:
        assert bobs_window.shows(f"> {QUESTION}"), bobs_window.screen
        choose(bobs_window, "Have a copy")
        draft_from_changes(bobs, has_dialogue=True)
        assert bobs_window.shows("> It is 9443."), bobs_window.screen
        assert held(bob) and not alices.model.has_request()
        if "page 1 of 2" in bobs_window.screen:
            choose(bobs_window, "Next")
            assert bobs_window.shows("page 2 of 2"), bobs_window.screen
        choose(bobs_window, "Send")
    else:
        assert bobs_window.shows("messaging answer"), bobs_window.screen
        terminal = Terminal(bob)
        lab.tmux("resize-window", "-t", terminal.name, "-x", "80", "-y", "24")
        terminal.type("messaging answer")
        assert terminal.shows(QUESTION) and terminal.shows("[d]"), terminal.screen
        terminal.type("d")
        draft_from_changes(bobs, has_dialogue=to != "bob")
        assert terminal.shows("It is 9443.") and terminal.shows("[s]"), terminal.screen
        assert held(bob) and not alices.model.has_request()
        terminal.type("s")

    turn = alices.model.next(60)
    if "9443" not in turn.new:
        turn = alices.use(turn, "read", id="last")
    assert "It is 9443." in turn.new
    assert until(lambda: not bob.cli("request", "list")["requests"])
    assert QUESTION not in prompt(bobs, bobs_window, "Go on.").text
