"""Reviewing a worker on the phone page, in real Chromium."""

import json
import os
import pathlib

import pytest

from support.agents import install
from support.browser import Browser
from support.harnesses import ClaudeCode
from support.phone import new_token, post
from support.worktrees import sh

BEFORE = "def total(items):\n    net = sum(items)\n    return net\n"
AFTER = "TAX = 0.20\n\ndef total(items):\n    net = sum(items)\n    return round(net * (1 + TAX), 2)\n"
REPORT = "Totals now include **20% tax**.\n\n- `total()` rounds to cents\n- The tests pass"
TESTS = "python3 -B price.py"


@pytest.fixture
def bob(lab):
    (lab.bob.work / "price.py").write_text(BEFORE)
    sh(lab.bob, "git config user.name b; git config user.email b@example.org")
    sh(lab.bob, "git add .; git commit -qm first; git branch -M main")
    return lab.bob


def folder(person, name):
    return pathlib.Path(person.cli("workers", "show", name)["worker"]["cwd"])


def script(path, body):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


@pytest.mark.long
def test_the_page_alone_allows_tests_asks_for_a_change_resolves_and_merges(lab, bob):
    (agent,) = install(bob, ClaudeCode)
    umask = os.umask(0o027)
    bob.cli("web", "start")
    os.umask(umask)
    phone = Browser(lab)
    phone.pair(bob)
    bob.cli("spawn", "--harness", agent.name, "--worktree", "--name", "tax", "Add sales tax")
    price = folder(bob, "tax") / "price.py"

    def edit(prompt, rate):
        turn = agent.model.next(60)
        assert prompt in turn.new
        return turn.call(*agent.read(price)).call(*agent.write(price, AFTER.replace("20", rate)))

    edit("Add sales tax", "20").start(agent.shell(TESTS))
    phone.shows(TESTS)
    assert "~/" in phone.text and "Unpair" not in phone.text
    phone.tap("Always")
    phone.tap("Always")
    agent.model.next().say(REPORT)
    phone.shows("to review")
    assert "messaging workers" not in phone.text
    phone.tap("Review", "link")
    phone.shows("TAX = 0.20")
    assert phone.run("return page.locator('.text :is(strong, li code)').allInnerTexts()") == ["20% tax", "total()"]
    phone.check("review")

    phone.tap("Ask for a change")
    phone.type("Your message", "Make it 15%.")
    phone.tap("Ask for a change")
    turn = edit("Make it 15%.", "15").call(*agent.shell(TESTS))
    turn.say("3. [Docs](/elsewhere) ![x](/icon.png) <img src=/icon.png> &#x202e;")
    phone.shows("Docs (/elsewhere) ![x](/icon.png) <img src=/icon.png> &#x202e;")
    assert phone.run("return page.locator('.text :is(a, img)').count()") == 0

    sh(bob, "sed -i 's/return net/return +net/' price.py; git commit -qm second price.py")
    phone.tap("Review", "link")
    phone.tap("Merge")
    phone.shows("Hand the conflict back to tax.")
    phone.tap("Resolve")
    edit("price.py", "15").say("The conflict is gone.")
    phone.shows("The conflict is gone.")
    phone.tap("Review", "link")

    # Only the PATH of `web start` has this program.
    script(bob.home / "bin/shop-lint", "echo 'A line is too long'; exit 1")
    script(bob.work / ".git/hooks/pre-commit", "shop-lint")
    before = sh(bob, "git rev-parse HEAD; git status --porcelain")
    phone.tap("Merge")
    phone.shows("Your git hooks run")
    phone.tap("Merge")
    phone.shows("nothing was merged: A line is too long")
    phone.check("refused")
    assert sh(bob, "git rev-parse HEAD; git status --porcelain") == before

    script(bob.home / "bin/shop-lint", "true")
    phone.tap("Merge")
    commit = sh(bob, f"git -C {price.parent} rev-parse HEAD")
    phone.shows(f"Commit {commit[:10]}, for main.")
    phone.check("merge")
    phone.tap("Merge")
    phone.shows("Merged 1 commit into main.")
    phone.shows("Nothing needs you.")
    assert sh(bob, "git show main:price.py") == AFTER.replace("20", "15")
    assert sh(bob, "stat -c %a price.py") == "640\n" and not price.exists()


@pytest.mark.long
def test_the_page_shows_a_failed_check_and_pushes_after_its_question(lab, bob):
    link = "https://forge.example/team/shop/pull/new/tax"
    sh(bob, "git clone -q --bare . ~/shop.git; git remote add origin ~/shop.git")
    script(bob.home / "shop.git/hooks/post-receive", f"echo {link}")
    sh(bob, "git config messaging.check 'echo The rate is $(cat tax); grep -q 0.20 tax'")
    bob.cli("web", "start")
    bob.cli("spawn", "--worktree", "--name", "tax", "--wait", "--", "sh", "-c", "echo 0.02 > tax")
    phone = Browser(lab)
    phone.pair(bob)

    phone.tap("Review", "link")
    phone.tap("Check")
    phone.shows("The check failed")
    assert "The rate is 0.02" in phone.text
    phone.check("failed-check")

    sh(bob, f"cd {folder(bob, 'tax')}; echo 0.20 > tax; git commit -qam 'Fix the rate'")
    phone.run("await page.reload()")
    phone.shows("out of date")
    phone.tap("Pull request")
    phone.shows("Push 2 commits to the branch tax-")
    phone.check("push")
    assert sh(bob, "git -C ~/shop.git branch --list 'tax-*'") == ""
    phone.tap("Push")
    phone.shows(link)
    assert sh(bob, "cd ~/shop.git; git show $(git branch --list 'tax-*'):tax") == "0.20\n"
    phone.shows("Nothing needs you.")


def test_the_page_merges_and_discards_only_what_it_showed_whole(bob):
    bob.cli("web", "start")
    token = new_token(bob)
    bob.cli("spawn", "--worktree", "--name", "w", "--", "sh", "-c", "echo 1 > new")
    task = bob.cli("workers", "wait", "w")["workers"][0]["task"]
    work = folder(bob, "w")

    def act(action):
        return json.loads(post("act", {"action": action, "text": "More.", "key": "k"}, token)[1])

    def shown():
        return json.loads(post("state", {"open": {"review": task}}, token)[1])["detail"]

    for change in (f"echo 2 > {work}/new", f"git -C {work} commit -qm e --allow-empty", "git switch -qc other"):
        discard, plan = (button["action"] for button in shown()["verdicts"])
        merge = act(plan)["ask"]["action"]
        sh(bob, change)
        for action in (discard, plan, merge):
            assert "has changed since it was shown" in act(action)["error"], change
    assert "has changed" in act({"review": [task, {"discard": None}]})["error"]
    assert "error" in act({"review": [task, "change"]})

    revision = shown()["verdicts"][0]["action"]["review"][1]["discard"]
    revision["range"][1] = sh(bob, f"cd {work}; seq 200000 > new; git add new; git write-tree").strip()
    assert shown()["verdicts"] == [] and "cut at 1 MB" in shown()["head"]["warnings"][0]
    for verdict in ({"discard": revision}, {"planMerge": revision}, {"merge": [revision, ["", ""]]}):
        assert "cut at 1 MB" in act({"review": [task, verdict]})["error"]

    (work / "new").write_text("3\n")
    assert act(shown()["verdicts"][0]["action"]) == {"done": "Discarded."}
    assert not work.exists() and not (bob.work / "new").exists()


def test_the_page_merges_no_credential_and_keeps_an_ignored_result(bob):
    bob.cli("web", "start")
    token = new_token(bob)
    sh(bob, "echo '*.csv' >> .git/info/exclude")

    def act(action):
        return json.loads(post("act", {"action": action, "text": "", "key": "k"}, token)[1])

    def review(name, script):
        bob.cli("spawn", "--worktree", "--name", name, "--", "sh", "-c", script)
        task = bob.cli("workers", "wait", name)["workers"][0]["task"]
        return json.loads(post("state", {"open": {"review": task}}, token)[1])["detail"]

    shown = review("leak", "printf 'ghp_%s%s' aB3dE5fG7hJ9kL1mN2 pQ4rS6tU8vW0xY2zA4 > leak")
    assert "credential to leak. Merge it in a terminal" in act(shown["verdicts"][-1]["action"])["error"]
    assert not (bob.work / "leak").exists()

    shown = review("w", "echo 1 > new; echo rows > results.csv")
    work = folder(bob, "w")
    assert "results.csv" in shown["head"]["warnings"][0]
    assert "The worktree was kept" in act(act(shown["verdicts"][-1]["action"])["ask"]["action"])["done"]
    assert (bob.work / "new").exists() and (work / "results.csv").read_text() == "rows\n"


def test_a_failed_command_is_shown_as_failed_and_as_printed_and_is_not_asked_to_resolve(bob):
    bob.cli("web", "start")
    token = new_token(bob)
    bob.cli("spawn", "--worktree", "--name", "w", "--", "sh", "-c", "echo 1 > new; echo '*half*'; exit 3")
    task = bob.cli("workers", "wait", "w")["workers"][0]["task"]
    sh(bob, "echo 2 > new; git add new; git commit -qm mine")

    shown = json.loads(post("state", {"open": {"review": task}}, token)[1])["detail"]
    assert "unfinished" in shown["head"]["warnings"][0] and "*half*" in shown["head"]["texts"][0][1]
    merge = {"action": shown["verdicts"][-1]["action"], "text": "", "key": "k"}
    assert "cannot be continued" in json.loads(post("act", merge, token)[1])["error"]
    assert (folder(bob, "w") / "new").read_text() == "1\n"


def test_the_page_does_not_merge_work_that_changes_a_hook(bob):
    script(bob.work / "hooks/pre-commit", "true")
    sh(bob, "git add .; git commit -qm hook; git config core.hooksPath hooks")
    bob.cli("web", "start")
    token = new_token(bob)
    bob.cli("spawn", "--worktree", "--name", "w", "--", "sh", "-c", "echo 'touch ~/ran' >> hooks/pre-commit")
    task = bob.cli("workers", "wait", "w")["workers"][0]["task"]
    _, merge = json.loads(post("state", {"open": {"review": task}}, token)[1])["detail"]["verdicts"]

    answer = json.loads(post("act", {"action": merge["action"], "text": "", "key": "k"}, token)[1])

    assert "merge it in a terminal" in answer["error"] and not (bob.home / "ran").exists()


@pytest.mark.long
def test_a_large_diff_starts_as_a_list_of_folded_files(lab, bob):
    bob.cli("web", "start")
    phone = Browser(lab)
    phone.pair(bob)
    large = "mkdir rates; for n in $(seq 10 49); do seq -f 'RATE_%g = 20' 160 > rates/region$n.py; done"
    work = {"tax": large, "labels": "echo label > form.html; echo label > cart.html"}
    for name, command in work.items():
        bob.cli("spawn", "--worktree", "--name", name, "--wait", "--", "sh", "-c", f"{command}; echo Added the {name}.")

    phone.tap("Agents", "link")
    phone.shows("40 files")
    phone.check("workers")
    phone.run("await page.getByRole('link', {name: /^tax/}).click()")
    phone.shows("rates/region49.py")
    assert "+6400" in phone.text and "RATE_160" not in phone.text
    assert phone.run("return page.evaluate(() => main.scrollHeight)") < 3_000
    phone.check("large")

    phone.run("await page.getByText('rates/region49.py').click()")
    phone.shows("RATE_160")
    assert phone.run("return page.locator('.line.added').count()") == 160

    phone.tap("Agents", "link")
    phone.run("await page.getByRole('link', {name: /^labels/}).click()")
    phone.shows("form.html")
    assert phone.run("return page.locator('.rows button strong').allInnerTexts()") == ["cart.html", "form.html"]
    assert phone.run("return page.locator('details[open]').count()") == 2
    phone.check("small")
