"""Helpers for the tests of real nodes."""

import subprocess
import threading

import argosy
from argosy.bench.harness.cluster import START_SECONDS_MAX
from argosy.bench.harness.launcher import ARGOSY


def refused_start(data: object, listen: str = "127.0.0.1:0") -> str:
    """Start a node that must fail without a traceback, and return the last line of its output."""
    command = [*ARGOSY, "start", f"--data={data}", f"--listen={listen}"]
    result = subprocess.run(command, capture_output=True, text=True, timeout=START_SECONDS_MAX, check=False)
    assert result.returncode == 1 and "Traceback" not in result.stderr, result.stderr
    return result.stderr.splitlines()[-1]


class Writer(threading.Thread):
    """A thread that writes rising numbers to its own key. `acknowledged` is the last value that was acknowledged."""

    def __init__(self, address: str, name: bytes) -> None:
        super().__init__()
        self.address, self.key = address, name
        self.acknowledged = self.sent = 0
        self.stop = threading.Event()
        self.progress = threading.Event()

    def run(self) -> None:
        with argosy.connect(self.address) as db:
            while not self.stop.is_set():
                self.sent += 1
                try:
                    db.put(self.key, b"%d" % self.sent)
                except argosy.OutcomeUnknown, argosy.Unavailable:
                    continue
                self.acknowledged = self.sent
                self.progress.set()


def wait_for_progress(writers: list[Writer]) -> None:
    for each in writers:
        each.progress.clear()
    for each in writers:
        assert each.progress.wait(30.0), f"the writer of {each.key!r} makes no progress"
