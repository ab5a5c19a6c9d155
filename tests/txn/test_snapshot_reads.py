"""The result of a served read never changes, regardless of later writes and leader changes (rules R1 to R4, L2).

The reader's own writes are the exception. A transaction may commit at its own start_ts, and it reads nothing after it
has sent its writes.
"""

from hypothesis import given, settings
from hypothesis import strategies as st

from argosy.ranges.base.keys import USER_SPACE
from tests.txn.snapshot_reads_support import KEYS, TXNS, RecordingHarness, finish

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
