"""Merges beside the real tools of a repository: hook managers, git-crypt, jj, and a disk that ignores case."""

import os
import pathlib
import subprocess
import sys

import pytest

from support.harnesses import conda
from support.lab import SUPPORT, until
from support.servers import HOOK_PACKAGES, node_modules
from support.worktrees import sh

# Refuses a file with BAD in it. Otherwise it removes spaces, and exits with $FIXED if it found any.
LINT = """#!/bin/sh
if grep BAD "$@"; then exit 1; fi
if grep -q ' ' "$@"; then sed -i 's/ //g' "$@"; exit $FIXED; fi
"""
PRE_COMMIT = """repos:
- repo: local
  hooks:
  - {id: lint, name: lint, entry: env FIXED=1 ./lint, language: system, files: txt$}
"""
LEFTHOOK = """pre-commit:
  commands:
    lint: {glob: "*.txt", run: "FIXED=0 ./lint {staged_files}", stage_fixed: true}
"""
MANAGERS = {
    "pre-commit": (".pre-commit-config.yaml", PRE_COMMIT, f"{sys.executable} -m pre_commit install"),
    "husky": (
        "package.json",
        '{"lint-staged": {"*.txt": "env FIXED=0 ./lint"}}',
        "node_modules/.bin/husky; echo lint-staged > .husky/pre-commit",
    ),
    "lefthook": ("lefthook.yml", LEFTHOOK, "node_modules/.bin/lefthook install"),
}


@pytest.fixture
def bob(lab):
    sh(lab.bob, "git config --global user.name b; git config --global user.email b@example.org")
    return lab.bob


def work(person, name, script):
    return person.cli("spawn", "--worktree", "--wait", "--name", name, "--", "sh", "-ec", script)


def state(person):
    return sh(person, "git rev-parse HEAD; git status --porcelain; git stash list; cat .git/config .git/hooks/*")


@pytest.mark.long
@pytest.mark.parametrize("manager", MANAGERS)
def test_a_hook_manager_refuses_fixes_and_passes_a_merge(bob, manager):
    file, text, install = MANAGERS[manager]
    (bob.work / file).write_text(text)
    (bob.work / "lint").write_text(LINT)
    (bob.work / "node_modules").symlink_to(node_modules(HOOK_PACKAGES))
    sh(bob, f"chmod +x lint; echo node_modules > .gitignore; {install}; echo 1 > mine.txt")
    sh(bob, "git add .; git commit -qm first; echo 'B A D' >> mine.txt; git add mine.txt; echo BAD >> mine.txt")
    before = state(bob)

    work(bob, "bad", "echo BAD > bad.txt")
    refused = bob.run("merge", "bad", "--yes")
    assert refused.returncode == 1 and "BAD" in refused.stderr and "messaging.setup" in refused.stderr
    assert state(bob) == before

    work(bob, "untidy", "echo 'a b' > one.txt; git add .; git commit -nqm One; echo 'c d' > two.txt")
    assert "Your hooks changed one.txt, two.txt." in bob.cli("merge", "untidy", "--yes")["warnings"]

    work(bob, "good", "echo ef > three.txt")
    assert bob.cli("merge", "good", "--yes")["created"] == 1
    assert sh(bob, "cat one.txt two.txt three.txt mine.txt") == "ab\ncd\nef\n1\nB A D\nBAD\n"
    assert state(bob).split("\n", 1)[1] == before.split("\n", 1)[1]


@pytest.mark.long
def test_a_setup_that_installs_pre_commit_leaves_the_persons_hook_alone(bob):
    (bob.work / ".pre-commit-config.yaml").write_text(PRE_COMMIT)
    (bob.work / "lint").write_text(LINT)
    sh(bob, f"chmod +x lint; echo .venv > .gitignore; {sys.executable} -m pre_commit install")
    sh(bob, "git add .; git commit -qm first")
    packages = pathlib.Path(pytest.__file__).parents[1]
    environment = (
        f"{sys.executable} -m venv --without-pip .venv; echo {packages} > $(echo .venv/lib/*/site-packages)/lab.pth"
    )
    subprocess.run(
        ["git", "config", "messaging.setup", f"{environment}; .venv/bin/python -m pre_commit install"],
        cwd=bob.work,
        check=True,
    )

    work(bob, "w", "echo 'a b' > one.txt")
    bob.cli("merge", "w", "--yes")
    bob.cli("workers", "clean", "w")

    assert sh(bob, "cat one.txt; echo mine > two.txt; git add .; git commit -qm mine 2> /dev/null") == "ab\n"


def test_git_crypt_keeps_a_secret_encrypted_through_the_hooks(bob):
    sh(bob, "git-crypt init 2>&1; echo 'secret* filter=git-crypt' > .gitattributes; echo one > secret")
    sh(bob, "git add .; git commit -qm first; printf '#!/bin/sh\\ngrep two secret\\n' > .git/hooks/pre-commit")
    sh(bob, "chmod +x .git/hooks/pre-commit")

    work(bob, "w", "echo two >> secret")
    bob.cli("merge", "w", "--yes")
    assert sh(bob, "cat secret; git status --porcelain") == "one\ntwo\n"

    work(bob, "leak", "rm .gitattributes; echo three >> secret")
    assert sh(bob, "git grep -al three $(git rev-list --all) || true") == ""


def test_jj_gets_a_branch_and_abandons_nothing(bob):
    bob.env["PATH"] += f":{conda('jj', 'jujutsu').parent}"
    bob.env |= {"JJ_USER": "b", "JJ_EMAIL": "b@example.org"}
    sh(bob, "jj git init --colocate; echo one > a; jj commit -m mine; echo draft > b")

    work(bob, "idle", "true")
    sh(bob, "jj status")
    cleaned = bob.run("workers", "clean", "idle")
    assert "removed" in cleaned.stdout
    sh(bob, "jj status; " + cleaned.stderr.split("`")[1])

    work(bob, "w", "echo two > a")
    sh(bob, "jj status")
    sh(bob, bob.cli("merge", "w")["rebase"])
    bob.cli("workers", "clean", "w")

    assert sh(bob, "cat a b; jj log --no-graph -r ::@ -T description") == "two\ndraft\nUpdate a\nmine\n"


@pytest.fixture
def caseless(bob):
    """Moves Bob's checkout to a disk that ignores case."""
    stored, mount = bob.home / "stored", bob.home / "disk"
    stored.mkdir()
    mount.mkdir()
    disk = subprocess.Popen([sys.executable, SUPPORT / "caseless_disk.py", stored, mount])
    try:
        assert until(lambda: os.path.ismount(mount) or disk.poll() is not None) and disk.poll() is None
        bob.work = mount / "shop"
        bob.work.mkdir()
        sh(bob, "git init -q --template=; mkdir Comp .git/hooks; echo a > Comp/a; echo b > Comp/b; echo m > Main.md")
        assert sh(bob, "git add .; git commit -qm first; git config core.ignoreCase") == "true\n"
        yield bob
    finally:
        subprocess.run(["umount", "--lazy", mount], check=False)


@pytest.mark.long
def test_a_disk_that_ignores_case_refuses_fixes_and_passes_a_rename(caseless):
    bob = caseless

    def hook(script):
        (bob.work / ".git/hooks/pre-commit").write_text(f"#!/bin/sh\n{script}\n")
        sh(bob, "chmod +x .git/hooks/pre-commit")

    # A Mac's `mv` takes one step.
    work(bob, "w", "mv Comp x; mv x comp; mv Main.md x; mv x main.md")
    hook("false")
    assert bob.run("merge", "w", "--yes").returncode == 1
    assert sh(bob, "ls . Comp; git status --porcelain") == ".:\nComp\nMain.md\n\nComp:\na\nb\n"

    hook("f=$(ls m*); grep -q fixed $f || { echo fixed > $f; false; }")
    bob.cli("merge", "w", "--yes")
    assert sh(bob, "git ls-files; git status --porcelain") == "comp/a\ncomp/b\nmain.md\n"
    assert sh(bob, "ls; cat comp/* main.md") == "comp\nmain.md\na\nb\nfixed\n"
    assert len(bob.cli("workers", "clean")["removed"]) == 1
