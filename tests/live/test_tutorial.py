"""Follows docs/guide/tutorial.md, with its Python blocks in this process and its commands in one Bash."""

import os
import re
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.launcher import WAIT_SECONDS_MAX
from argosy.bench.harness.processes import free_ports
from argosy.node.base.child_process import without_start_variables
from tests.docs.examples_support import PAGES

# A block's language and code, and the output that directly follows it.
BLOCK = re.compile(r"^```(python|sh)\n(.*?)^```$(?:\n\n```text\n(.*?)^```$)?", re.MULTILINE | re.DOTALL)
PORT = re.compile(r"(?<=127\.0\.0\.1:)\d+")
# The parts of an output that depend on timing or the machine, such as the leaders and the number of ranges.
VARYING = re.compile(
    r"^([│┏┡└]|warning:).*\n|led by node \d|node \d leads.*|\d+ ranges?( with \d+ replicas)?|serve \d+|\d+ of \d+"
    r"|[\d.]+ s ago| +",
    re.MULTILINE,
)
END = "the commands have ended with status"


def run(bash, commands):
    """Paste commands into the shell. Returns their output, and the exit status of the last one."""
    print(f"{commands}echo {END} $?", file=bash.stdin, flush=True)
    output = ""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not (line := bash.stdout.readline()).startswith(END):
        assert time.monotonic() < deadline, f"the commands do not end:\n{output}"
        assert line, f"the shell has exited:\n{output}"
        output += line
    return output, int(line.removeprefix(END))


def repeat_until_shown(bash, commands, shown):
    """Repeat commands, as the reader does, until their output ends like the page's."""
    outputs = []

    def is_shown():
        outputs.append(run(bash, commands)[0])
        return VARYING.sub("", outputs[-1]).endswith(VARYING.sub("", shown))

    try:
        wait_for(f"the output\n{shown}", is_shown, pause=0.5)
    finally:
        print(outputs[-1])


@pytest.mark.long
def test_tutorial(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    # One split and one move are enough, and the pause is for the reader.
    page = PAGES["docs/guide/tutorial.md"].replace("range(120)", "range(40)").replace("time.sleep(0.1)", "pass")
    ports = sorted(set(PORT.findall(page)))
    free = dict(zip(ports, free_ports(len(ports)), strict=True))
    page = PORT.sub(lambda port: str(free[port[0]]), page)
    environment = without_start_variables() | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    namespace, printed = {}, ""
    with subprocess.Popen(["bash"], env=environment, text=True, process_group=0, **pipes) as bash:
        try:
            for language, code, shown in BLOCK.findall(page):
                if language == "python":
                    exec(code, namespace)
                elif shown:
                    repeat_until_shown(bash, code, shown)
                else:
                    output, status = run(bash, code)
                    assert status == 0, f"{code}\n{output}"
                    printed += output
            assert "free/A6" in printed and "Ada" in printed
        finally:
            with suppress(ProcessLookupError):
                os.killpg(bash.pid, signal.SIGKILL)
