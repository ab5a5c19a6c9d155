"""The helpers that test_keys.py shares with other tests."""

from click.testing import CliRunner

from argosy.cli import main


def run(*arguments, stdin=None, status=0):
    result = CliRunner().invoke(main, arguments, input=stdin, catch_exceptions=False)
    assert result.exit_code == status, result.output
    return result
