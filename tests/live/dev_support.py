"""The helpers that test_dev.py shares with other tests."""

import os
from contextlib import suppress
from pathlib import Path

from argosy.bench.harness.launcher import ARGOSY, LoggedProcess

SECONDS = 90.0


class Dev(LoggedProcess):
    """An `argosy dev` process in its own process group, as in a terminal. Its temporary files go into `folder`."""

    def __init__(self, folder, *options):
        folder.mkdir()
        self.folder = folder
        command = [*ARGOSY, "dev", "--port", "0", *options]
        super().__init__(command, folder.with_suffix(".log"), env=os.environ | {"TMPDIR": str(folder)}, process_group=0)

    def ready(self):
        """Wait for the instructions, and return the addresses and the process ids in them."""
        self.expect(r"(?s)The cluster is ready.*Press Ctrl-C")
        return self.expect(r'argosy.connect\("(.*)"\)')[0], [int(each) for each in self.expect(r"pid (\d+)")]

    def stop(self, number):
        os.killpg(self.pid, number)
        return self.wait(SECONDS)


def is_alive(pid):
    with suppress(FileNotFoundError, ProcessLookupError):
        # The main thread can be a zombie while another one still holds the files and their locks.
        status = Path(f"/proc/{pid}/status").read_text()
        return "\nState:\tZ" not in status or "\nThreads:\t1\n" not in status
    return False
