"""The helpers that test_tls.py shares with other tests."""

from click.testing import CliRunner

from argosy.cli import main


def cert(*arguments: str, code: int = 0) -> str:
    result = CliRunner().invoke(main, ["cert", *arguments])
    assert result.exit_code == code, result.output
    return result.output
