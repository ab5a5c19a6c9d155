"""Tests of the options that name a cluster, and of shell completion."""

import os
import shlex
import socket
import subprocess
import sys

import pytest
from click.testing import CliRunner

import argosy
from argosy.cli import main
from tests.argosy.runtime.remote_support import address_of

NOT_CLIENTS = {"init", "start", "dev", "recover", "cert", "bench", "demo", "compact", "backup list", "backup verify"}


def client_commands(group, words=()):
    """Yield the words and the command of everything that contacts a cluster, also inside groups."""
    for name, command in sorted(getattr(group, "commands", {}).items()):
        if " ".join((*words, name)) not in NOT_CLIENTS:
            if command.params or not hasattr(command, "commands"):
                yield pytest.param((*words, name), command, id=" ".join((*words, name)))
            else:
                yield from client_commands(command, (*words, name))


@pytest.fixture
def refusing_address():
    with socket.socket() as unlistening:
        unlistening.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{unlistening.getsockname()[1]}"


@pytest.mark.parametrize(("path", "command"), list(client_commands(main)))
def test_every_client_command_accepts_an_address_and_a_directory(path, command):
    assert {"--connect", "--data"} <= {each for option in command.params for each in option.opts}
    assert "--connect" in CliRunner().invoke(main, [*path, "--help"]).output.split()


@pytest.mark.parametrize("words", [("nodes",), ("check",), ("scan",), ("sql", "-c", "SELECT 1")], ids=" ".join)
def test_the_option_overrides_the_environment(tmp_path, refusing_address, words):
    with argosy.open(tmp_path, listen="127.0.0.1:0") as db:
        assert CliRunner(env={"ARGOSY_ADDRESS": address_of(db)}).invoke(main, words).exit_code == 0
        runner = CliRunner(env={"ARGOSY_ADDRESS": refusing_address})
        assert runner.invoke(main, [*words, "--connect", address_of(db)]).exit_code == 0
        (line,) = runner.invoke(main, words).output.splitlines()
        assert refusing_address in line
        assert "`argosy dev`" in line


@pytest.mark.parametrize("command", ["status", "scan", "sql"])
def test_data_conflicts_with_an_address(tmp_path, refusing_address, command):
    result = CliRunner().invoke(main, [command, "--data", str(tmp_path), "--connect", refusing_address])
    assert result.exit_code == 2
    assert "use either a data directory or a cluster" in result.output


def complete(shell, line):
    words = line.split(" ")
    current = words[-1] if shell == "fish" else str(len(words) - 1)
    environment = {"_ARGOSY_COMPLETE": f"{shell}_complete", "COMP_WORDS": line, "COMP_CWORD": current}
    return CliRunner(env=environment).invoke(main, [], prog_name="argosy", catch_exceptions=False).output


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_completion_offers_commands_and_their_options(shell):
    source = CliRunner(env={"_ARGOSY_COMPLETE": f"{shell}_source"}).invoke(main, [], prog_name="argosy").stdout
    assert f"_ARGOSY_COMPLETE={shell}_complete" in source
    assert "decommission" in complete(shell, "argosy de")
    assert "status" not in complete(shell, "argosy de")
    assert "--version" in complete(shell, "argosy --")
    assert "client" in complete(shell, "argosy cert c")
    for command in ("scan", "sql", "status"):
        offered = complete(shell, f"argosy {command} --")
        assert "--connect" in offered


def test_bash_completes_command_names_without_importing_the_commands(tmp_path):
    program = tmp_path / "argosy"
    program.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -X importtime -m argosy "$@"\n')
    program.chmod(0o700)
    script = """eval "$(_ARGOSY_COMPLETE=bash_source argosy)"
COMP_WORDS=(argosy de) COMP_CWORD=1
_argosy_completion argosy
echo "${COMPREPLY[@]}"
"""
    environment = os.environ | {"PATH": f"{tmp_path}{os.pathsep}{os.environ['PATH']}"}
    result = subprocess.run(["bash", "-c", script], env=environment, capture_output=True, text=True, check=True)
    assert result.stdout == "decommission delete demo dev\n"
    assert "click" in result.stderr
    assert "argosy.cli.support.options" not in result.stderr
