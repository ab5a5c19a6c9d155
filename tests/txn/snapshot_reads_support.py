"""The helpers that test_snapshot_reads.py shares with other tests."""

from argosy.txn.protocol import replies
from tests.txn.support.script_harness import ScriptHarness, ScriptTxn, parse_key

TXNS, KEYS = ["T1", "T2", "T3", "T4"], ["b", "d", "n", "p"]


class RecordingHarness(ScriptHarness):
    """A harness that records the result of every read, and notes any that changes."""

    def __init__(self) -> None:
        super().__init__()
        self.values_read: dict[tuple[bytes, int], bytes | None] = {}
        self.scanned: dict[tuple[bytes, bytes, int], tuple[tuple[bytes, bytes], ...]] = {}
        self.count = 0
        self.changed: list[object] = []

    def observe_reply(self, message: object, reply: object) -> None:
        super().observe_reply(message, reply)
        if type(reply) is replies.ReadResponse:
            ((key, value),) = zip(message.keys, reply.values, strict=True)
            self._record(self.values_read, (key, reply.read_ts), value)
        elif type(reply) is replies.ScanResponse:
            self._record(self.scanned, (message.start, message.end, reply.read_ts), tuple(sorted(reply.rows)))
            inside = [parse_key(text) for text in KEYS if message.start <= parse_key(text) < message.end]
            for key in inside:
                self._record(self.values_read, (key, reply.read_ts), dict(reply.rows).get(key))

    def _record(self, results: dict, read: tuple, result: object) -> None:
        if results.setdefault(read, result) != result:
            self.changed.append((read, results[read], result))


def finish(harness: RecordingHarness, txn: ScriptTxn, how: str) -> None:
    """Commit or abort a transaction whose keys are all prewritten, and resolve its intents."""
    list(harness.on_apply())
    if txn.writes and set(txn.key_commit_ts) == set(txn.writes):
        list(harness.on_end(txn.name, how))
        list(harness.on_end(txn.name, "remove" if how == "abort" else "resolve"))
        txn.key_commit_ts.clear()  # Finish each transaction only once.
