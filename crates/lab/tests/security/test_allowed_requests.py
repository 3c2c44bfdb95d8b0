"""A request that Bob lets in reaches his agent as marked data, and never through a hook."""

from support.approvals import kinds
from support.desk import IN_ONE_SESSION, Desk, check_allowed_question
from support.harnesses import ClaudeCode, Codex


@kinds(*IN_ONE_SESSION)
def test_an_allowed_question_is_a_pointer_until_the_agent_reads_it(lab, kind):
    check_allowed_question(Desk(lab, kind))


@kinds(ClaudeCode, Codex)
def test_lists_fence_the_text_of_a_request_that_comes_during_a_turn(lab, kind):
    desk = Desk(lab, kind)
    turn = desk.prompt("Work.")
    asked = desk.request()

    turn = turn.call(*desk.agent.shell("true"))
    assert asked in turn.new and "ALICE-WORDS" not in turn.text
    in_shell = turn.call(*desk.agent.shell("messaging inbox"))
    for listed in (in_shell, desk.agent.use(in_shell, "inbox")):
        assert "ALICE-WORDS" in listed.new.partition("messaging-peer")[2], listed.new
