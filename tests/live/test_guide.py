"""Runs the `console` blocks of the manual in order, each page in its own directory and on free ports.

A command follows `$ `, and one that ends with ` &` starts a node. The lines below a command must be among those of its
output, where `...` stands for the rest of a line. A command must succeed unless the page shows an error.
"""

import re
import shlex
import shutil
import socket
import subprocess
import sys
from contextlib import ExitStack
from functools import partial
from itertools import pairwise

import pytest
from click.testing import CliRunner

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from tests.docs.examples_support import CONSOLE_BLOCK, PAGES, pages_with

ADDRESS = re.compile(r"127\.0\.0\.1:\d+")
DEFAULT_ADDRESS = "127.0.0.1:4480"
REPEATABLE = ("argosy status", "curl ", "etcdctl ")  # These wait for a state that a cluster reaches by itself.
SECONDS = 90.0


def accepts(address):
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def start_node(line, stack):
    words = shlex.split(line)
    process = stack.enter_context(subprocess.Popen([sys.executable, "-m", *words]))
    stack.callback(process.kill)
    options = dict(pairwise(words))
    wait_for(line, lambda: accepts(options["--listen"]), SECONDS)
    if "--join" not in options:  # The node listens before it has created its cluster.
        wait_for(line, lambda: behaves_as_shown(f"argosy status --data {options['--data']}", []), SECONDS, pause=0.2)


def run(line):
    """Return the exit status and the output of a command. Argosy's own commands run in this process, to save time."""
    program, *arguments = shlex.split(line)
    if program == "argosy":
        result = CliRunner().invoke(main, arguments, catch_exceptions=False)
        return result.exit_code, result.output
    if shutil.which(program) is None:
        pytest.skip(f"{program} is not on the PATH")
    process = subprocess.run([program, *arguments], capture_output=True, text=True, timeout=SECONDS)
    return process.returncode, process.stdout + process.stderr


def behaves_as_shown(line, shown):
    status, output = run(line)
    print(f"$ {line}\n{output}")
    patterns = [re.escape(each).replace(re.escape("..."), ".*") for each in shown]
    has_lines = all(re.search(f"^{each}$", output, re.MULTILINE) for each in patterns)
    return has_lines and (status != 0) == any(each.startswith("Error") for each in shown)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("page", pages_with(CONSOLE_BLOCK))
def test_commands(page, tmp_path, monkeypatch):
    script = "".join(CONSOLE_BLOCK.findall(PAGES[page]))
    documented = {DEFAULT_ADDRESS, *ADDRESS.findall(script)}
    addresses = {each: f"127.0.0.1:{port}" for each, port in zip(documented, free_ports(len(documented)), strict=True)}
    script = ADDRESS.sub(lambda match: addresses[match[0]], script)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ARGOSY_ADDRESS", addresses[DEFAULT_ADDRESS])
    with ExitStack() as stack:
        for step in re.split(r"^\$ ", script, flags=re.MULTILINE)[1:]:
            line, *shown = step.splitlines()
            if line.endswith(" &"):
                start_node(line.removesuffix(" &"), stack)
            elif line.startswith(REPEATABLE):
                wait_for(line, partial(behaves_as_shown, line, shown), SECONDS, pause=0.5)
            else:
                assert behaves_as_shown(line, shown), line
