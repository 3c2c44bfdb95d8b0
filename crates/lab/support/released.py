"""Switches a person between a released version's programs and today's."""

import os
import pathlib

RELEASED = pathlib.Path(os.environ["MESSAGING_RELEASED"])


def switch(person, programs):
    """Runs the person's further commands from another folder."""
    person.programs = programs
    person.env["PATH"] = f"{programs}:{person.env['PATH']}"
