"""Merges with real transactions (rules M3 and M4): the scripts in tests/txn/golden/merges/, and further cases."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from argosy.ranges.state.merge import AbortMerge, CommitMerge, PrepareMerge, PrepareMergeResponse, RollbackMerge
from tests.golden import Verb, run_script, scripts
from tests.txn.support.script_harness import ScriptHarness, parse_key

VERBS = (
    "split", "begin", "read", "write", "resend", "apply", "elect", "rows",
    "prepare_merge", "commit_merge", "abort_merge", "rollback_merge",
)  # fmt: skip


class MergeHarness(ScriptHarness):
    """A harness with two ranges that meet at m. The merge verbs take a merge id."""

    def __init__(self) -> None:
        super().__init__()
        self.last_reply: Any = None
        self.frozen: Any = None
        self.do("split m")
        self.left, self.right = self.ranges

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name: verb for name, verb in super().verbs.items() if name in VERBS}

    def observe_reply(self, message: Any, reply: Any) -> None:
        self.last_reply = reply
        if type(reply) is PrepareMergeResponse:
            self.frozen = reply
        super().observe_reply(message, reply)

    def do(self, *lines: str) -> list[str]:
        output: list[str] = []
        for line in lines:
            verb, *words = line.split()
            output += getattr(self, f"on_{verb}")(*words)
        return output

    def merge(self) -> None:
        self.do("prepare_merge 1", "apply", "commit_merge 1", "apply")
        assert len(self.ranges) == 1, self.last_reply

    def on_prepare_merge(self, merge: str) -> Iterator[str]:
        """Send PrepareMerge to the right range, which freezes it."""
        yield self.right.send(PrepareMerge(int(merge), self.left.group_id))

    def on_commit_merge(self, merge: str) -> Iterator[str]:
        """Send CommitMerge to the left range, with the state from the last PrepareMergeResponse."""
        frozen = self.frozen
        yield self.left.send(
            CommitMerge(int(merge), frozen.right, frozen.min_start_ts, frozen.safe_point, frozen.size, 0)
        )

    def on_abort_merge(self, merge: str) -> Iterator[str]:
        """Send AbortMerge to the left range."""
        yield self.left.send(AbortMerge(int(merge)))

    def on_rollback_merge(self, merge: str) -> Iterator[str]:
        """Send RollbackMerge to the right range, which unfreezes it."""
        yield self.right.send(RollbackMerge(int(merge)))


@pytest.mark.parametrize("path", scripts(Path(__file__).parent / "merges"), ids=lambda path: path.stem)
def test_transactions_stay_correct_across_a_merge(path: Path, rewrite: bool) -> None:
    run_script(path, MergeHarness().verbs, rewrite)


def test_no_write_commits_below_a_read_served_before_the_merge():
    """The read was recorded only in the timestamp cache of the right range's leader, which the merge discards."""
    harness = MergeHarness()
    harness.do("begin T1", "begin T2", "read T2 z")
    harness.merge()
    harness.do("begin T3")
    (output, applied) = harness.do("write T1 z=1", "apply")
    commit_ts = harness.last_reply.commit_ts
    assert commit_ts > harness.txns["T2"].start_ts, (output, applied)
    assert commit_ts < harness.txns["T3"].start_ts
    assert harness.do("read T2 z") == ["r1 → ReadRequest: - at 12"]
    assert harness.do("read T3 z") == ["r1 → ReadRequest: 1 at 14"]


def test_rows_of_both_sides_survive_a_merge():
    harness = MergeHarness()
    harness.do("put P1 a=1", "put P2 z=2", "apply", "begin T1", "prewrite T1 b=3 y=4", "apply")
    harness.do("begin T2", "end T2 rollback x", "apply")
    rows = harness.do("rows")
    harness.merge()
    assert harness.do("rows") == rows
    assert harness.do("query T1 y")[0].startswith("r1 → QueryIntent T1: intent at ")
    harness.do("end T1 implicit", "apply", "end T1 resolve", "apply", "begin T3")
    assert [line.split()[3] for line in harness.do("read T3 a b y z")] == ["1", "3", "4", "2"]
    assert "TxnAborted" in harness.do("write T2 x=5", "apply")[-1], "a rollback record moves with its key"


def test_write_applied_after_the_freeze_is_rejected():
    """A version that is missing under the merged range's version can never appear later (rule M4)."""
    harness = MergeHarness()
    harness.do("begin T1", "write T1 z=1")
    right = harness.range_for(parse_key("z"))
    late, right.log = right.log, []
    harness.do("prepare_merge 1", "apply")
    right.log = late
    assert "EpochNotMatch" in harness.do("apply")[0]
    assert "EpochNotMatch" in harness.do("resend T1 stale_route")[0]
    harness.do("commit_merge 1", "apply")
    assert harness.do("query T1 z") == ["r1 → QueryIntent T1: missing"]
    assert "EpochNotMatch" in harness.do("resend T1 stale_route")[0]


def test_write_applied_before_the_freeze_is_found_after_the_merge():
    harness = MergeHarness()
    harness.do("begin T1", "write T1 z=1", "apply")
    harness.merge()
    assert harness.do("query T1 z")[0].startswith("r1 → QueryIntent T1: version at ")


def test_frozen_range_rejects_reads_and_writes():
    harness = MergeHarness()
    harness.do("begin T1 T2", "prepare_merge 1", "apply")
    assert harness.do("read T1 z", "write T2 z=1") == [
        "r2 → ReadRequest: RangeNotReady",
        "r2 → OnePhaseCommit T2: RangeNotReady",
    ]


def test_merged_range_keeps_the_higher_min_start_ts():
    """A transaction that one side had already rejected as too old cannot write on either side (rule F5)."""
    harness = MergeHarness()
    harness.do("begin T1", "begin T2")
    right = harness.range_for(parse_key("z"))
    for each in (right.leader, right.follower):
        each.raise_min_start_ts(harness.txns["T1"].start_ts)
    harness.merge()
    assert "StartTsTooOld" in harness.do("write T1 a=1", "apply")[-1]
    assert "Committed" in harness.do("write T2 z=1", "apply")[-1]
