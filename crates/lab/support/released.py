"""Switches a person between a released version's programs and today's."""

import os
import pathlib

if "MESSAGING_RELEASED" not in os.environ:
    raise RuntimeError("These tests need the released programs. Run `.ci/run released`, which builds them.")
RELEASED = pathlib.Path(os.environ["MESSAGING_RELEASED"])


def switch(person, programs):
    """Runs the person's further commands from another folder."""
    person.programs = programs
    person.env["PATH"] = f"{programs}:{person.env['PATH']}"
