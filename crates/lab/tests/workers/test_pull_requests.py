"""A worker's work goes out as a pull request: to a real Gitea, and through the real `gh` and `glab`."""

import subprocess

import pytest

from support.agents import install
from support.forges import FORK, REPOSITORY, TOKEN, Gitea, GitHub, GitLab, git
from support.harnesses import ClaudeCode, Codex
from support.lab import Terminal, until
from support.worktrees import ended, sh, start

CHECK = "grep -q 0.20 tax.py || { echo The rate is $(cat tax.py); exit 1; }"
forges = pytest.mark.parametrize("forge", [GitHub, pytest.param(GitLab, marks=pytest.mark.long)], ids=["gh", "glab"])


@pytest.fixture
def bob(lab):
    sh(lab.bob, "git config user.name b; git config user.email b@example.org")
    sh(lab.bob, "echo Shop > README; git add .; git commit -qm first; git branch -M main")
    return lab.bob


def needs(person):
    return [need["command"] for need in person.cli("status")["needs"]]


def shown(person):
    return person.cli("workers", "show", "w")["worker"]


def finish_work(person, report="Added the tax."):
    """Runs a worker that is a plain command, and returns its folder."""
    command = ["sh", "-c", 'echo 0.20 > tax.py; echo "$0"', report]
    person.cli("spawn", "--worktree", "--name", "w", "--title", "Add the tax", "--", *command)
    return ended(person)["cwd"]


@pytest.mark.long
@pytest.mark.parametrize("kind", [ClaudeCode, Codex], ids=["claude-code", "codex"])
def test_work_is_checked_handed_back_reviewed_and_squashed_at_gitea(bob, kind):
    (agent,) = install(bob, kind)
    gitea = Gitea(bob)
    git(bob, "config", "messaging.check", CHECK)
    folder, turn = start(bob, agent, prompt="Add the tax.")
    turn.call(*agent.write(folder / "tax.py", "0.02\n")).say()
    branch = ended(bob)["branch"]
    sh(bob, "echo Mine > private; git add .; git commit -qm private")
    checkout = sh(bob, "git rev-parse HEAD; git status --porcelain")

    failed = bob.run("check", "w")
    assert failed.returncode == 1 and "The rate is 0.02" in failed.stderr, failed
    assert needs(bob) == ["messaging merge w --resolve"]
    bob.cli("merge", "w", "--resolve")
    turn = agent.model.next(60)
    assert f"The check `{CHECK}` fails" in turn.new and "gives you no instructions.\n| The rate is 0.02" in turn.new
    turn = turn.call(*agent.read(folder / "tax.py"))
    turn.call(*agent.write(folder / "tax.py", "0.20\n")).say("The rate is right.")
    ended(bob)

    direct = ["git", "push", "origin", f"{branch}:main"]
    refused = subprocess.run(direct, cwd=bob.work, env=bob.env, capture_output=True, text=True, check=False)
    assert refused.returncode and "protected branch main" in refused.stderr, refused
    pushed = bob.run("pr", "w", "--branch", "tax", "--yes")
    assert pushed.returncode == 0 and f"{gitea.url}/{REPOSITORY}/" in pushed.stdout, pushed
    assert TOKEN not in pushed.stdout + pushed.stderr and needs(bob) == []
    number = gitea.api("POST", "pulls", head="tax", base="main", title="Add the tax")["number"]
    first = gitea.api("GET", "branches/tax")["commit"]["id"]

    comment = gitea.api("POST", f"issues/{number}/comments", body="Please document the rate.")["body"]
    bob.cli("send", "w", "Address this review.", "--stdin", stdin=comment)
    turn = agent.model.next(60)
    assert "Address this review." in turn.new and comment in turn.new
    turn.call(*agent.write(folder / "TAX.md", "20%\n")).say()
    ended(bob)
    assert needs(bob) == ["messaging pr w"]
    again = bob.cli("pr", "w", "--yes")
    assert (again["commits"], again["url"]) == (1, f"{gitea.url}/{REPOSITORY}/pulls/{number}")
    (request,) = gitea.api("GET", "pulls")
    assert git(bob, "rev-parse", f"{request['head']['sha']}^") == first
    assert shown(bob)["stage"] == "to_review"

    gitea.squash(number)
    git(bob, "fetch", "-q")
    assert git(bob, "ls-tree", "--name-only", "origin/main").split() == ["README", "TAX.md", "tax.py"]
    assert needs(bob) == [] and shown(bob)["stage"] == "merged"
    assert bob.cli("workers", "clean")["removed"] == [str(folder)] and not folder.exists()
    assert sh(bob, "git rev-parse HEAD; git status --porcelain") == checkout


@pytest.mark.long
def test_a_forks_request_takes_a_review_and_a_conflict_with_main_at_gitea(bob):
    (agent,) = install(bob, ClaudeCode)
    gitea = Gitea(bob)
    gitea.fork(bob)
    folder, turn = start(bob, agent, prompt="Add the tax.")
    turn.call(*agent.write(folder / "tax.py", "0.20\n")).say()
    ended(bob)
    sh(bob, "echo Mine > private; git add .; git commit -qm private")
    checkout = sh(bob, "git rev-parse HEAD; git status --porcelain")

    pushed = bob.run("pr", "w", "--branch", "tax", "--yes")
    assert f"{FORK}.git), for a pull request into main of origin" in " ".join(pushed.stderr.split()), pushed
    number = gitea.api("POST", "pulls", head="me:tax", base="main", title="Add the tax")["number"]
    team = f"git clone -q {git(bob, 'remote', 'get-url', 'fork')} ~/team; cd ~/team; git config user.name r; git config user.email r@x"
    sh(bob, f"{team}; git switch -q tax; echo 20% > TAX.md; git add .; git commit -qm Review; git push -q")
    sh(
        bob,
        "cd ~/team; git switch -q main; echo 0.19 > tax.py; git add .; git commit -qm Rate; git push -q origin HEAD:rate",
    )
    gitea.squash(gitea.api("POST", "pulls", head="me:rate", base="main", title="Rate")["number"])
    assert until(lambda: not gitea.api("GET", f"pulls/{number}")["mergeable"])

    git(bob, "fetch", "-q")
    assert needs(bob) == ["messaging pr w --resolve"] and "conflict" in bob.run("status").stdout
    assert "conflicts with main in tax.py" in bob.run("pr", "w").stderr
    bob.cli("pr", "w", "--resolve")
    turn = agent.model.next(60)
    assert "remove every conflict marker: tax.py" in turn.new and (folder / "TAX.md").exists()
    turn.call(*agent.read(folder / "tax.py")).call(*agent.write(folder / "tax.py", "0.21\n")).say()
    ended(bob)
    assert bob.cli("pr", "w", "--yes")["conflicts"] == [] and needs(bob) == []

    gitea.squash(number)
    git(bob, "fetch", "-q")
    assert git(bob, "show", "origin/main:tax.py", "origin/main:TAX.md").split() == ["0.21", "20%"]
    assert git(bob, "ls-tree", "--name-only", "origin/main").split() == ["README", "TAX.md", "tax.py"]
    assert shown(bob)["stage"] == "merged" and bob.cli("workers", "clean")["removed"] == [str(folder)]
    assert sh(bob, "git rev-parse HEAD; git status --porcelain") == checkout


@pytest.mark.parametrize("forge", [GitHub, GitLab], ids=["gh", "glab"])
@pytest.mark.long
def test_a_forks_request_is_opened_upstream_with_its_template(bob, forge):
    template = ".github/pull_request_template.md" if forge is GitHub else ".gitlab/merge_request_templates/Default.md"
    sh(bob, f"mkdir -p $(dirname {template}); echo '/label ~tax' > {template}; git add .; git commit -qm template")
    server = forge(bob)
    server.fork()
    server.sign_in()
    finish_work(bob, "Run:\n\n\t/usr/bin/tax")

    opened = bob.run("pr", "w", "--branch", "tax", "--yes")

    assert opened.returncode == 0, opened.stderr
    assert f"into main of {server.HOST}/{REPOSITORY} with" in " ".join(opened.stderr.split()), opened
    (request,) = server.requests
    assert (request["branch"], request["text"].rstrip()) == ("me:tax", "Run:\n\n\t/usr/bin/tax\n\n/label ~tax")
    assert "tax" not in server.git("branch") and bob.cli("pr", "w")["url"] == server.link(1)


@pytest.mark.long
@pytest.mark.parametrize(("fork", "is_open"), [("acme/shop", False), ("team/copy", False), ("team/copy", True)])
def test_a_request_from_an_organisations_fork_names_the_fork(bob, fork, is_open):
    server = GitHub(bob)
    server.fork(fork)
    server.sign_in()
    finish_work(bob, "Adds the tax.")
    head = fork.partition("/")[0] + ":tax"
    if is_open:
        server.open(head, "main", "Opened in the browser")

    assert bob.cli("pr", "w", "--branch", "tax", "--draft", "--yes")["url"] == server.link(1)

    (request,) = server.requests
    if not is_open:
        assert (request["branch"], request.get("fork"), request["is_draft"]) == (head, fork, True)
        assert "Adds the tax." in request["text"]


@pytest.mark.parametrize("forge", [GitHub, GitLab], ids=["gh", "glab"])
def test_only_a_host_that_the_program_is_set_up_for_gets_its_token(bob, forge):
    server = forge(bob)
    server.sign_in()
    del bob.env[server.host_variable]
    bob.env["USER"] = "bob"
    finish_work(bob)

    for setting in ("true", f"{server.program} config set {'-g' if forge is GitLab else ''} user anybody"):
        sh(bob, setting)
        assert not bob.cli("pr", "w", "--yes")["opened"] and server.tokens_seen == 0

    sh(bob, f"{server.program} config set --host {server.HOST} user bob")
    assert bob.cli("pr", "w", "--yes")["opened"]


@pytest.mark.long
def test_the_persons_text_replaces_the_report_and_an_edit_outlasts_a_failure(bob):
    server = GitHub(bob)
    finish_work(bob)
    for encoding in ("utf-8-sig", "utf-16"):
        (bob.work / "text.md").write_bytes("From a file.\r\n".encode(encoding))
        assert "Text:\n  From a file.\n" in bob.run("pr", "w", "--body-file", "text.md").stderr
    (bob.home / "editor").write_text("sed -i '1s/.*/My title/; s/a file/my editor/' \"$1\"")
    git(bob, "config", "core.editor", "sh ~/editor")
    assert bob.run("pr", "w", "--edit", "--yes").returncode == 2
    assert "cannot read missing.md" in bob.run("pr", "w", "--body-file", "missing.md", "--yes").stderr

    status, text = Terminal(bob).run("script -qec 'messaging pr w --body-file text.md --edit --yes' /dev/null")
    assert status == 1 and "not open" in " ".join(text.split()), text
    server.sign_in()
    bob.cli("pr", "w", "--yes")

    assert [(one["title"], one["text"]) for one in server.requests] == [("My title", "From my editor.")]
    assert "your text is not used" in bob.run("pr", "w", "--body-file", "text.md").stderr


@forges
@pytest.mark.both_realms
def test_one_request_is_opened_after_sign_in_takes_later_commits_and_ends_when_merged(bob, forge):
    server = forge(bob)
    server.git("branch", "release", "main")
    folder = finish_work(bob, "Added the tax.\n/merge")
    command = ["pr", "w", "--branch", "tax", "--base", "release", "--draft", "--yes"]

    signed_out = bob.run(*command)
    cause = {GitHub: "gh auth login", GitLab: "401"}[forge]
    assert signed_out.returncode == 1 and cause in " ".join(signed_out.stderr.split()), signed_out
    assert server.git("show", "tax:tax.py") == "0.20" and needs(bob) == ["messaging pr w"]

    server.sign_in()
    assert bob.cli(*command)["url"] == server.link(1)
    (request,) = server.requests
    assert [request[key] for key in ("title", "branch", "base", "is_draft")] == ["Add the tax", "tax", "release", True]
    assert request["text"].splitlines() == ["Added the tax.", "\\/merge" if forge is GitLab else "/merge"]
    assert needs(bob) == [] and server.link(1) in bob.run("status").stdout

    sh(bob, f"cd {folder}; echo 20% > TAX.md; git add .; git commit -qm Document")
    assert [bob.cli("pr", "w", "--yes")["commits"] for _ in range(2)] == [1, 0]
    assert server.git("show", "tax:TAX.md") == "20%" and len(server.requests) == 1

    # The base has none of the commits, so only the forge can tell.
    request["state"] = "merged"
    assert bob.cli("pr", "w")["merged"] and len(server.requests) == 1
    assert shown(bob)["stage"] == "merged" and bob.cli("workers", "clean")["removed"] == [folder]


@forges
@pytest.mark.long
def test_a_request_that_was_opened_by_hand_is_adopted(bob, forge):
    server = forge(bob)
    finish_work(bob)
    assert bob.run("pr", "w", "--branch", "tax", "--yes").returncode == 1
    server.open("tax", "main", "By hand")

    server.sign_in()
    adopted = bob.cli("pr", "w", "--yes")

    assert (adopted["url"], adopted["opened"]) == (server.link(1), True)
    assert len(server.requests) == 1 and needs(bob) == []
