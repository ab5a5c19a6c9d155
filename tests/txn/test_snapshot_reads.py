"""The result of a served read never changes, regardless of later writes and leader changes (rules R1 to R4, L2).

The reader's own writes are the exception. A transaction may commit at its own start_ts, and it reads nothing after it
has sent its writes.
"""

from hypothesis import given, settings
from hypothesis import strategies as st

from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.protocol import replies
from tests.txn.support.script_harness import ScriptHarness, ScriptTxn, parse_key

TXNS, KEYS = ["T1", "T2", "T3", "T4"], ["b", "d", "n", "p"]
txns, keys = st.sampled_from(TXNS), st.sampled_from(KEYS)
steps = st.one_of(
    st.tuples(st.just("read"), txns, keys),
    st.tuples(st.just("scan"), txns, st.sampled_from(["a-c", "a-f", "m-z"]), st.sampled_from(["forward", "reverse"])),
    st.tuples(st.just("put"), keys),
    st.tuples(st.just("write"), txns, keys),
    st.tuples(st.just("prewrite"), txns, keys, keys),
    st.tuples(st.just("end"), txns, st.sampled_from(["implicit", "abort"])),
    st.tuples(st.just("apply"), st.sampled_from(["1", "2"])),
    st.tuples(st.just("elect")),
)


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


def run_step(harness: RecordingHarness, step: tuple[str, ...]) -> None:
    harness.count += 1
    value = f"={harness.count}"
    match step:
        case (("read" | "scan"), name, *_) if harness.txns[name].writes:
            pass
        case "put", key:
            list(harness.on_put(f"P{harness.count}", key + value))
        case "write", name, key:
            if not harness.txns[name].writes:
                list(harness.on_write(name, key + value))
        case "prewrite", name, one, other:
            if not harness.txns[name].writes:
                list(harness.on_prewrite(name, *sorted({one + value, other + value})))
        case "end", name, how:
            finish(harness, harness.txns[name], how)
        case ("elect",):
            list(harness.on_apply())
            list(harness.on_elect())
        case verb, *words:
            list(getattr(harness, f"on_{verb}")(*words))


def finish(harness: RecordingHarness, txn: ScriptTxn, how: str) -> None:
    """Commit or abort a transaction whose keys are all prewritten, and resolve its intents."""
    list(harness.on_apply())
    if txn.writes and set(txn.key_commit_ts) == set(txn.writes):
        list(harness.on_end(txn.name, how))
        list(harness.on_end(txn.name, "remove" if how == "abort" else "resolve"))
        txn.key_commit_ts.clear()  # Finish each transaction only once.


@settings(max_examples=100, deadline=None)
@given(st.lists(steps, max_size=30))
def test_served_read_never_changes(script: list[tuple[str, ...]]) -> None:
    harness = RecordingHarness()
    list(harness.on_split("m"))
    for name in TXNS:
        list(harness.on_begin(name))
    for step in script:
        run_step(harness, step)
    list(harness.on_apply())
    own_writes = {(key, txn.start_ts) for txn in harness.txns.values() for key in txn.writes}
    for key, read_ts in [each for each in harness.values_read if each not in own_writes]:
        list(harness.on_read(f"@{read_ts >> 16}.{read_ts & 0xFFFF}", key.removeprefix(USER_SPACE).decode()))
    assert not harness.changed
