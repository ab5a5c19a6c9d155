"""Tests of command output: closed pipes, colors, and warnings from lower layers in a node's log."""

import json
import logging
import os
import pty
import subprocess
import sys
from contextlib import suppress

import pytest

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import free_ports
from argosy.gateway.base.log import node_log
from tests.argosy.runtime.remote_support import address_of

COMMAND = (sys.executable, "-m", "argosy")
ENVIRONMENT = {name: value for name, value in os.environ.items() if name not in ("PYTHONUNBUFFERED", "NO_COLOR")}
SECONDS = 60.0


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("data"), listen="127.0.0.1:0") as db:
        yield ENVIRONMENT | {"ARGOSY_ADDRESS": address_of(db)}


@pytest.fixture
def closed_pipe():
    reader, writer = os.pipe()
    os.close(reader)
    yield writer
    os.close(writer)


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize(
    "words",
    [("ranges", "--json"), ("ranges",), ("status", "--json"), ("--help",), ("sql", "-c", "SELECT 1")],
    ids=" ".join,
)
def test_closed_pipe_ends_a_command_silently(environment, closed_pipe, words):
    result = subprocess.run([*COMMAND, *words], env=environment, stdout=closed_pipe, stderr=subprocess.PIPE)
    assert (result.returncode, result.stderr) == (1, b"")


def test_failed_flush_to_a_full_device_is_reported(environment):
    with open("/dev/full", "wb") as full:
        result = subprocess.run([*COMMAND, "ranges", "--json"], env=environment, stdout=full, stderr=subprocess.PIPE)
    assert (result.returncode, result.stderr) == (
        1,
        b"Error: the output could not be written: No space left on device\n",
    )


@pytest.mark.long
def test_node_serves_when_its_log_pipe_is_closed(tmp_path, closed_pipe):
    def answers():
        assert node.poll() is None
        with argosy.connect(address) as db:
            return db.get("absent", True)

    address = f"127.0.0.1:{free_ports(1)[0]}"
    command = [*COMMAND, "start", "--data", tmp_path, "--listen", address]
    with subprocess.Popen(command, env=ENVIRONMENT, stderr=closed_pipe) as node:
        try:
            wait_for("the node to answer", answers)
        finally:
            node.terminate()
        assert node.wait(SECONDS) == 0


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize(
    ("variables", "colored"),
    [({}, True), ({"NO_COLOR": ""}, True), ({"NO_COLOR": "1"}, False), ({"TERM": "dumb"}, False)],
)
def test_terminal_log_has_colors_unless_disabled(tmp_path, variables, colored):
    reader, terminal = pty.openpty()
    command = [*COMMAND, "start", "--data", tmp_path, "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, env=ENVIRONMENT | {"TERM": "xterm"} | variables, stderr=terminal) as node:
        os.close(terminal)
        output = b""
        with suppress(OSError):
            while b"serving" not in output:
                output += os.read(reader, 4096)
        node.kill()
    os.close(reader)
    assert b"serving" in output
    assert (b"\x1b[" in output) == colored


@pytest.mark.parametrize("as_json", [False, True])
def test_warnings_from_lower_layers_appear_in_the_node_log(capsys, as_json):
    with node_log(as_json):
        logging.getLogger("argosy").warning("discarded %d bytes of 100%%\nin %s", 7, "\x1b[31m")
    logging.getLogger("argosy").warning("after the node has stopped")
    (line,) = capsys.readouterr().err.splitlines()
    event = r"discarded 7 bytes of 100%\nin \x1b[31m"
    if as_json:
        assert json.loads(line).items() >= {"event": event, "level": "warning"}.items()
    else:
        assert event in line
        assert "[warning" in line
