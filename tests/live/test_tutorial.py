"""Follows docs/guide/tutorial.md, with its Python blocks and commands in order, on real processes."""

import os
import re
import shlex
import signal
import subprocess
import sys
import time

from tests.docs.examples_support import PAGES
from tests.live.dev_support import SECONDS, Dev

BLOCK = re.compile(r"^```(python|sh)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
ADDRESSES = re.compile(r"127\.0\.0\.1:4480(,127\.0\.0\.1:448\d)*")


def run_command(line):
    """Run a command. The status is asked for until it is healthy, because a busy machine can hold up any node."""
    command = [sys.executable, "-m", *shlex.split(line)]
    deadline = time.monotonic() + SECONDS
    while True:
        process = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=SECONDS)
        if line != "argosy status" or process.returncode == 0 or time.monotonic() > deadline:
            return process


def test_tutorial(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    namespace, dev, addresses, pids, output = {}, None, "", [], ""
    try:
        for language, block in BLOCK.findall(PAGES["docs/guide/tutorial.md"]):
            block = ADDRESSES.sub(addresses, block)
            if language == "python":
                exec(block, namespace)
            elif block == "argosy dev\n":
                dev = Dev(tmp_path / "dev")
                addresses, pids = dev.ready()
                monkeypatch.setenv("ARGOSY_ADDRESS", addresses)
            elif block == "kill -9 PID\n":
                os.kill(pids[0], signal.SIGKILL)
            else:
                for line in block.splitlines():
                    process = run_command(line)
                    assert process.returncode == 0, f"{line}\n{process.stdout}"
                    output += process.stdout
        assert "free/A6" in output and "Ada" in output
        dev.expect("Node 1 was killed by SIGKILL")
    finally:
        if dev:
            dev.stop(signal.SIGINT)
