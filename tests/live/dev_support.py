"""The helpers that test_dev.py shares with other tests."""

import os
import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from argosy.bench.harness.cluster import wait_for

SECONDS = 90.0


class Dev:
    """An `argosy dev` process in its own process group, as in a terminal. Its temporary files go into `folder`."""

    def __init__(self, folder, *options):
        folder.mkdir()
        self.folder, self.log = folder, folder.with_suffix(".log")
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "argosy", "dev", "--port", "0", *options],
                env=os.environ | {"TMPDIR": str(folder)}, stdout=log, stderr=log, process_group=0,
            )  # fmt: skip

    def expect(self, pattern):
        def search():
            ended, text = self.process.poll() is not None, self.log.read_text()
            found = re.search(pattern, text)
            assert found or not ended, text
            return found

        return wait_for(pattern, search, SECONDS)

    def ready(self):
        """Wait for the instructions, and return the addresses and the process ids in them."""
        self.expect(r"(?s)The cluster is ready.*Press Ctrl-C")
        pids = [int(each) for each in re.findall(r"pid (\d+)", self.log.read_text())]
        return self.expect(r'argosy.connect\("(.*)"\)')[1], pids

    def stop(self, number):
        os.killpg(self.process.pid, number)
        return self.process.wait(SECONDS)


def is_alive(pid):
    with suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    return False
