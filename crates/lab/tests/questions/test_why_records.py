"""The real Claude Code and Codex record each way of saying something and of editing, and `why` reads them all.

Each text that the person types is in capitals and ends with -WORDS.
"""

import json
import re

import pytest

from support.harnesses import ClaudeCode, Codex
from support.lab import merge, until
from support.record_kinds import unknown_kinds
from support.why import PersonsTerminal, shell

LOG = "\n".join(f"PASTED-LOG line {number} of a failed test run" for number in range(40))
PLAN = "# Plan\n\nPLAN-TEXT says how."
VALUES = ("edit", "sed", "script", "subagent", "patch", "moved")


class RecordedWindow:
    """Bob's agent in a repository that has a file NAME.py with one value for each way of editing."""

    def __init__(self, lab, kind):
        self.lab, self.bob, self.agent = lab, lab.bob, kind(lab.bob)
        self.terminal = PersonsTerminal(lab.bob)
        self.model, self.typed = self.agent.model, []
        for name in VALUES:
            (self.bob.work / "src").mkdir(exist_ok=True)
            (self.bob.work / f"src/{name}.py").write_text(f"{name} = call(timeout=30)\n")
        shell(self.bob, "git add .; git commit -qm First")

    def open(self, *flags):
        self.window = self.agent.interactive(*flags)

    def type(self, text):
        self.typed += re.findall(r"[A-Z]+-WORDS", text)
        self.window.type(text)

    def next(self, text):
        """Returns the request that brings a text, and ends the turn of any other."""
        while turn := self.model.maybe(30):
            if text in turn.new:
                return turn
            turn.say("Noted.")
        raise AssertionError(self.window.screen)

    def prompt(self, text):
        self.type(text)
        return self.next(re.findall(r"[A-Z]+-WORDS", text)[-1])

    def finish(self, turn):
        words = f"Finished turn {len(self.model.turns)}."
        turn.say(words)
        self.expect(words)
        assert until(lambda: "to interrupt" not in self.window.screen), self.window.screen

    def expect(self, text):
        assert self.window.shows(text), self.window.screen

    def press(self, key, expected):
        self.window.keys(key)
        self.expect(expected)

    def choose(self, dialog):
        """Presses Enter until a dialog closes. Claude Code drops a key that comes while it moves the focus."""
        for _ in range(5):
            self.window.keys("Enter")
            if until(lambda: dialog not in self.window.screen, 5):
                return
        raise AssertionError(self.window.screen)

    def paste(self):
        self.lab.tmux("set-buffer", LOG)
        self.lab.tmux("paste-buffer", "-p", "-t", self.window.name)
        self.expect("[Pasted")

    def why(self, place, *flags):
        output = self.lab.dir / "why.json"
        status, screen = self.terminal.run(f"messaging --json why {place} {' '.join(flags)} >{output}")
        result = json.loads(output.read_text() or "null")
        assert status == 0 and result["unreadable"] == 0, (place, result, screen)
        return result["conversations"][0]

    def words(self, place, *flags, speaker="person"):
        found = self.why(place, *flags)
        assert found["basis"] == "line", (place, found)
        return "\n".join(entry["text"] for entry in found["passage"] if entry["speaker"] == speaker)

    def check(self, places, folder):
        """Checks that everything typed is the person's in one of these lines' dialogues, and that nothing else is."""
        kept = "\n".join(self.words(place, "--full") for place in places)
        assert [text for text in self.typed if (text in kept) == text.startswith("RETRACTED")] == [], kept
        assert not re.search(r"<[a-z]|PLAN-TEXT|SUBAGENT-PROMPT|SKILL-BODY", kept), kept
        assert unknown_kinds(list((self.bob.home / folder).rglob("*.jsonl"))) == set()


def replace_value(record, turn, name):
    path = record.bob.work / f"src/{name}.py"
    turn = turn.call(*record.agent.read(path))
    return turn.call("Edit", {"file_path": str(path), "old_string": "=30", "new_string": "=90"})


def call_deferred(turn, name):
    return turn if name in turn.tools else turn.call("ToolSearch", {"query": f"select:{name}"})


@pytest.mark.long
def test_claude_codes_prompts_commands_and_edits_are_read(lab):
    record = RecordedWindow(lab, ClaudeCode)
    agent, work = record.agent, lab.bob.work
    agent.use_auto_mode()
    shell(lab.bob, "mkdir -p ~/.claude/commands; echo 'SKILL-BODY $ARGUMENTS' >~/.claude/commands/fix.md")
    shell(lab.bob, "echo 'sed -i s/30/90/ src/script.py' >~/migrate")
    record.open()

    record.paste()
    turn = record.prompt(" REQUEST-WORDS ask for a longer timeout in every part of this shop.")
    record.type("ASIDE-WORDS")
    turn = turn.call(*agent.shell("sed -i 's/timeout=30/timeout=90/' src/sed.py"))
    turn = replace_value(record, turn.call(*agent.shell("sh ~/migrate")), "edit")
    options = [{"label": label, "description": label} for label in "AB"]
    turn.start(("AskUserQuestion", {"questions": [{"question": "Which?", "header": "H", "options": options}]}))
    record.expect("Type something")
    record.press("3", "❯ 3.")
    record.finish(record.prompt("ANSWER-WORDS"))

    turn = record.prompt("/fix SKILL-WORDS")
    turn.start(("Agent", {"description": "Edit", "prompt": "SUBAGENT-PROMPT"}))
    turns = [record.model.next(), record.model.next()]
    subagent, main = sorted(turns, key=lambda turn: "SubagentHandback" not in turn.text)
    main.say("Waiting.")
    replace_value(record, subagent, "subagent").start(("SubagentHandback", {"message": "Edited."}))
    record.finish(record.model.next())

    record.finish(record.prompt("!echo SHELL-WORDS"))
    record.finish(record.prompt("RETRACTED-WORDS"))
    record.window.type("/rewind")
    record.expect("(current)")
    record.press("Up", "❯ RETRACTED")
    record.press("Enter", "Restore conversation")
    record.window.keys("Enter")
    assert until(lambda: "Restore conversation" not in record.window.screen)
    record.window.keys("C-u")

    record.prompt("/compact COMPACT-WORDS").say("<summary>Short.</summary>")
    record.expect("ompacted")
    turn = record.prompt("/goal GOAL-WORDS are met once the shop has a file with its rates.")
    turn = turn.call(*agent.write(work / "rates.py", "rates = load_exchange_rates()\n"))
    turn.call(*agent.shell("git add .; git commit -qm 'Raise the timeouts'")).say("Committed.")
    record.expect("Committed.")

    for name in ("edit", "sed", "script"):
        passage = record.words(f"src/{name}.py:1")
        assert re.findall(r"[A-Z]+-(?:WORDS|LOG)", passage) == ["REQUEST-WORDS", "ASIDE-WORDS", "ANSWER-WORDS"]
    assert "SKILL-WORDS" in record.words("src/subagent.py:1")
    assert record.words("rates.py:1").startswith("/goal GOAL-WORDS")
    record.check(["rates.py:1"], ".claude/projects")


@pytest.mark.long
def test_claude_codes_dialogs_and_plans_are_read(lab):
    record = RecordedWindow(lab, ClaudeCode)
    agent, work = record.agent, lab.bob.work
    agent.env.update(agent.OFFLINE_CLASSIFIER)
    record.model.aside_answer = "<severity>0</severity>"
    merge(agent.settings, {"showClearContextOnPlanAccept": True})
    cell = {"cell_type": "code", "id": "c1", "metadata": {}, "outputs": [], "source": ["a = 1"]}
    (work / "plot.ipynb").write_text(json.dumps({"cells": [cell], "metadata": {}, "nbformat": 4, "nbformat_minor": 5}))
    record.open()

    record.prompt("FIRST-WORDS").start(agent.write(work / "rates.py", "rates = load_exchange_rates()\n"))
    record.expect("Do you want")
    record.press("Tab", "tell Claude")
    record.prompt("APPROVAL-WORDS").start(agent.shell("touch other"))
    record.expect("Do you want to proceed")
    record.window.keys("Up")
    assert until(lambda: re.search(r"❯ \d. No", record.window.screen)), record.window.screen
    record.press("Tab", "tell Claude")
    record.finish(record.prompt("REJECTION-WORDS"))

    turn = record.prompt("/plan PLAN-WORDS ask for a histogram of all the prices in this shop.")
    plan_file = re.search(r"/\S+/plans/\S+\.md", turn.text)[0]
    turn = turn.call("Write", {"file_path": plan_file, "content": PLAN})
    call_deferred(turn, "ExitPlanMode").start(("ExitPlanMode", {}))
    record.expect("Tell Claude what to change")
    record.press("4", "❯ 4.")
    turn = record.prompt("CHANGE-WORDS").call("Write", {"file_path": plan_file, "content": PLAN + " Changed."})
    turn.start(("ExitPlanMode", {}))
    record.expect("❯ 1. Yes, clear context")
    record.press("4", "❯ 4.")
    record.typed.append("FEEDBACK-WORDS")
    record.window.keys("-l", "FEEDBACK-WORDS")
    record.expect("FEEDBACK-WORDS")
    for number in (3, 2, 1):
        record.press("Up", f"❯ {number}.")
    record.choose("Would you like to proceed?")

    turn = call_deferred(record.next("FEEDBACK-WORDS").call(*agent.read(work / "plot.ipynb")), "NotebookEdit")
    edit = {"notebook_path": str(work / "plot.ipynb"), "cell_id": "c1", "new_source": "plot_histogram(prices)\nshow()"}
    record.finish(turn.call("NotebookEdit", edit))

    lines = (work / "plot.ipynb").read_text().splitlines()
    place = f"plot.ipynb:{next(number for number, line in enumerate(lines, 1) if 'plot_histogram' in line)}"
    assert re.findall(r"[A-Z]+-WORDS", record.words(place)) == ["PLAN-WORDS", "CHANGE-WORDS", "FEEDBACK-WORDS"]
    assert "PLAN-TEXT" in record.words(place, "--full", speaker="agent")
    record.check([place], ".claude/projects")


def apply_patch(name, moved=""):
    change = f"{moved}@@\n-{name} = call(timeout=30)\n+{name} = call(timeout=90)"
    patch = f"*** Begin Patch\n*** Update File: src/{name}.py\n{change}\n*** End Patch"
    return "functions.exec", f"text(await tools.apply_patch({json.dumps(patch)}))"


@pytest.mark.long
def test_codexs_prompts_commands_and_edits_are_read(lab):
    record = RecordedWindow(lab, Codex)
    agent, work = record.agent, lab.bob.work
    record.open("--dangerously-bypass-approvals-and-sandbox")

    record.paste()
    turn = record.prompt(" REQUEST-WORDS ask for a longer timeout in every part of this shop.")
    record.type("ASIDE-WORDS")
    record.expect("↳ ASIDE-WORDS")
    # Codex may drop the model's next call in favour of the person's words.
    turn = turn.call(*agent.shell("true"))
    turn = turn.call("functions.exec", 'await tools.exec_command({cmd: "sed -i s/30/90/ sed.py", workdir: "src"})')
    turn = turn.call(*apply_patch("patch")).call(*apply_patch("moved", "*** Move to: renamed.py\n"))
    turn = turn.call("functions.request_user_input_async", {"questions": [{"title": "Which?"}]})
    record.expect("to answer")
    record.press("S-Left", "Type your answer")
    record.type("ANSWER-WORDS")
    assert until(lambda: "Type your answer" not in record.window.screen)
    turn = turn.call(*agent.shell("true"))
    turn.start(("collaboration.spawn_agent", {"task_name": "edit", "message": "SUBAGENT-PROMPT"}))
    main, subagent = sorted([record.model.next(), record.model.next()], key=lambda turn: "SUBAGENT-PROMPT" in turn.new)
    subagent.call(*apply_patch("subagent")).say("Edited.")
    record.finish(main)

    record.type("!echo SHELL-WORDS")
    record.expect("You ran")
    record.finish(record.prompt("RETRACTED-WORDS"))
    record.press("Escape", "esc again")
    record.press("Escape", "rewind")
    record.press("Enter", "reverted")
    record.window.keys("C-u")
    record.prompt("/review REVIEW-WORDS").say("No findings.")
    record.expect("review finished")
    record.type("/goal GOAL-WORDS")
    record.model.next()
    record.press("Escape", "interrupted")
    record.window.type("/goal clear")
    # Codex 0.183 leaves it to the model to create the goal.
    assert until(lambda: re.search("cleared|No goal", record.window.screen)), record.window.screen

    turn = record.prompt("/plan PLAN-WORDS ask for a file with all the rates of this shop.")
    turn.say(f"<proposed_plan>\n{PLAN}\n</proposed_plan>")
    record.expect("clear context and implement")
    record.window.keys("2")
    record.finish(record.next("approved plan").call(*agent.write(work / "rates.py", "rates = load_exchange_rates()")))
    record.window.type("/fork")
    record.expect("forked conversation run")
    record.window.keys("Enter")
    assert until(lambda: "forked conversation run" not in record.window.screen)
    turn = record.prompt("FORK-WORDS ask for one more file, with all the fees of this shop.")
    record.finish(turn.call(*agent.write(work / "fees.py", "fees = load_payment_fees()")))
    shell(lab.bob, "git add .; git commit -qm 'Raise the timeouts'")

    for path in ("src/sed.py", "src/patch.py", "renamed.py", "src/subagent.py"):
        assert re.findall(r"[A-Z]+-WORDS", record.words(f"{path}:1")) == [
            "REQUEST-WORDS",
            "ASIDE-WORDS",
            "ANSWER-WORDS",
        ]
    assert record.words("rates.py:1").startswith("PLAN-WORDS")
    record.check(["fees.py:1"], ".codex/sessions")
