"""The helpers that test_repl.py shares with other tests."""

from prompt_toolkit.input import create_pipe_input
from prompt_toolkit.output import DummyOutput

from argosy.sql.shell import repl


def type_input(shell, text):
    """Type `text` at the prompt, and return everything written to standard output and standard error so far."""
    with create_pipe_input() as keys:
        keys.send_text(text)
        repl.run(shell, "welcome", input=keys, output=DummyOutput())
    return shell.screen.out.getvalue(), shell.screen.err.getvalue()
