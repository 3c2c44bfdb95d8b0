"""Piped input: logs as CI systems write them, and texts past a limit."""

import gzip
import re
import subprocess

import pytest

from support.lab import BIN, until


def fake_codex(person) -> None:
    """Puts a program on PATH that ends at once as a Codex worker that can be continued."""
    program = person.home / "bin/codex"
    program.parent.mkdir()
    program.write_text("""#!/bin/sh\necho '{"type":"thread.started","thread_id":"t"}'\n""")
    program.chmod(0o755)
    person.env["PATH"] += f":{program.parent}"


@pytest.mark.long
def test_advice_past_a_limit_names_only_flags_that_its_command_has(lab):
    bob = lab.bob
    fake_codex(bob)
    bob.cli("spawn", "codex", "--name", "w", "Go.", "--wait")
    assert until(lambda: "100,000" in bob.run("send", "w", "-", stdin="x" * 200_000).stderr)
    assert "For a finished worker" in bob.run("send", "w", "-", stdin="x" * 200_000).stderr

    for command, arguments, limit in [
        ("send", "alice/cli -", 520_000),
        ("send", "alice/cli Text --stdin", 520_000),
        ("send", "alice -", 8_000),
        ("ask", "alice/cli Text --stdin", 520_000),
        ("task send", "alice/cli Text --stdin", 520_000),
        ("dm", "alice -", 8_000),
        ("spawn", "codex -", 100_000),
        ("spawn", "codex Text --stdin", 100_000),
        ("contact request", "carol@example.org -", 500),
    ]:
        for size in (limit + 10_000, 600_000, 9_000_000):
            refused = bob.run(*command.split(), *arguments.split(), stdin="x" * size)
            assert refused.returncode, (command, size)
            advice = refused.stderr.split("Next: ")[1]
            other = re.search(r"`messaging (\w+)", advice)
            help_text = bob.run(*(other[1] if other else command).split(), "--help").stdout
            flags = re.findall(r"--\w+", advice)
            assert all(re.search(rf"^ +(-\w, )?{flag} ", help_text, re.MULTILINE) for flag in flags), (
                command,
                size,
                advice,
            )


def received(person, data: bytes, *arguments: str) -> tuple[str | None, str]:
    """Pipes bytes to the person's own terminal. Returns the text that arrived, if any, and standard error."""
    command = [BIN / "messaging", "send", "me/cli", "--as", "ci", *arguments]
    sent = subprocess.run(command, input=data, capture_output=True, env=person.env, check=False, timeout=60)
    if sent.returncode:
        return None, sent.stderr.decode()
    return person.cli("read", "last")["message"]["parts"][0]["text"], sent.stderr.decode()


def test_a_log_arrives_as_its_text_or_is_refused_with_the_cause(lab):
    last = "Ошибка — „Größe“ ✓\r\n1 failed\r\n"
    log = "a test passed\r\n" * 3 + last
    for data in (log.encode(), *(f"\ufeff{log}".encode(name) for name in ("utf-8", "utf-16-le", "utf-16-be"))):
        assert received(lab.bob, data, "--stdin")[0] == log, data

    for argument in ("--stdin", "-"):
        for data, cause in [(gzip.compress(log.encode()), "gzip"), (log.encode("utf-16-le"), "byte-order mark")]:
            text, errors = received(lab.bob, data, argument)
            assert text is None and cause in errors, (cause, argument)

        text, errors = received(lab.bob, b"ok\ncaf\xe9 closed\n", argument)
        assert text == "ok\ncaf\ufffd closed\n" and "line 2" in errors and "iconv" in errors


def test_colours_are_dropped_by_the_flag_and_kept_by_the_dash(lab):
    line = "\x1b[33mwarning\x1b[0m: 1%\r\x1b[Kdone\n"
    assert received(lab.bob, line.encode(), "-")[0] == line
    # Only the plain text has to fit into a message.
    assert received(lab.bob, line.encode() * 30_000, "--stdin")[0] == "done\n" * 30_000
