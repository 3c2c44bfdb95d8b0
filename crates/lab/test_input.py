"""Piped input: logs as CI systems write them, and texts past a limit."""

import re

from lab import until


def fake_codex(person) -> None:
    """Puts a program on PATH that ends at once as a Codex worker that can be continued."""
    program = person.home / "bin/codex"
    program.parent.mkdir()
    program.write_text("""#!/bin/sh\necho '{"type":"thread.started","thread_id":"t"}'\n""")
    program.chmod(0o755)
    person.env["PATH"] += f":{program.parent}"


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
