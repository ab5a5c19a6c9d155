"""The helpers that test_cluster.py shares with other tests."""

import threading

import argosy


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
                except (argosy.OutcomeUnknown, argosy.Unavailable):
                    continue
                self.acknowledged = self.sent
                self.progress.set()


def wait_for_progress(writers: list[Writer]) -> None:
    for each in writers:
        each.progress.clear()
    for each in writers:
        assert each.progress.wait(30.0), f"the writer of {each.key!r} makes no progress"
