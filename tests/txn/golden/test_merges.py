"""M3 and M4 with real transactions: the scripts of tests/txn/merges/, what crosses a merge, and what does not slip."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from argosy.ranges.state.merge import AbortMerge, CommitMerge, PrepareMerge, PrepareMergeResponse, RollbackMerge
from tests.golden import Verb, run_script, scripts
from tests.txn.support.script_harness import ScriptHarness, parse_key

VERBS = ("split", "begin", "read", "write", "again", "apply", "elect", "rows", "freeze", "absorb", "forgo", "thaw")


class Joining(ScriptHarness):
    """Two ranges that meet at m, and merges of them, each by its id."""

    def __init__(self) -> None:
        super().__init__()
        self.last: Any = None
        self.frozen: Any = None
        self.do("split m")
        self.left, self.right = self.ranges

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name: verb for name, verb in super().verbs.items() if name in VERBS}

    def record_prewrite(self, message: Any, reply: Any) -> None:
        self.last = reply
        if type(reply) is PrepareMergeResponse:
            self.frozen = reply
        super().record_prewrite(message, reply)

    def do(self, *lines: str) -> list[str]:
        said: list[str] = []
        for line in lines:
            verb, *words = line.split()
            said += getattr(self, f"on_{verb}")(*words)
        return said

    def merge(self) -> None:
        self.do("freeze 1", "apply", "absorb 1", "apply")
        assert len(self.ranges) == 1, self.last

    def on_freeze(self, merge: str) -> Iterator[str]:
        """To the right side."""
        yield self.right.send(PrepareMerge(int(merge), self.left.group_id))

    def on_absorb(self, merge: str) -> Iterator[str]:
        """To the left side, with what the last `Frozen` said."""
        frozen = self.frozen
        yield self.left.send(
            CommitMerge(int(merge), frozen.right, frozen.min_start_ts, frozen.safe_point, frozen.size, 0)
        )

    def on_forgo(self, merge: str) -> Iterator[str]:
        """To the left side."""
        yield self.left.send(AbortMerge(int(merge)))

    def on_thaw(self, merge: str) -> Iterator[str]:
        """To the right side."""
        yield self.right.send(RollbackMerge(int(merge)))


@pytest.mark.parametrize("path", scripts(Path(__file__).parent / "merges"), ids=lambda path: path.stem)
def test_script(path: Path, rewrite: bool) -> None:
    run_script(path, Joining().verbs, rewrite)


def test_no_write_slips_below_a_read_that_the_right_served():
    """The read's floor was in the memory of the right's leader, which is no more (traps 13)."""
    stage = Joining()
    stage.do("begin T1", "begin T2", "read T2 z")
    stage.merge()
    stage.do("begin T3")
    (said, applied) = stage.do("write T1 z=1", "apply")
    commit = stage.last.commit_ts
    assert commit > stage.txns["T2"].start_ts, (said, applied)
    assert commit < stage.txns["T3"].start_ts
    assert stage.do("read T2 z") == ["r1 → Read: - at 12"]
    assert stage.do("read T3 z") == ["r1 → Read: 1 at 14"]


def test_what_lay_on_either_side_is_found_after_a_merge():
    stage = Joining()
    stage.do("put P1 a=1", "put P2 z=2", "apply", "begin T1", "prewrite T1 b=3 y=4", "apply")
    stage.do("begin T2", "end T2 bar x", "apply")
    rows = stage.do("rows")
    stage.merge()
    assert stage.do("rows") == rows
    assert stage.do("ask T1 y")[0].startswith("r1 → Attempt T1: intent at ")
    stage.do("end T1 implicit", "apply", "end T1 settle", "apply", "begin T3")
    assert [line.split()[3] for line in stage.do("read T3 a b y z")] == ["1", "3", "4", "2"]
    assert "Aborted" in stage.do("write T2 x=5", "apply")[-1], "a bar goes with its key"


def test_a_write_that_was_sent_before_the_freeze_is_never_applied():
    """M4: asked under the merged range's span version, its absence is final."""
    stage = Joining()
    stage.do("begin T1", "write T1 z=1")
    right = stage.range_for(parse_key("z"))
    late, right.log = right.log, []
    stage.do("freeze 1", "apply")
    right.log = late
    assert "EpochNotMatch" in stage.do("apply")[0]
    assert "EpochNotMatch" in stage.do("again T1 routed")[0]
    stage.do("absorb 1", "apply")
    assert stage.do("ask T1 z") == ["r1 → Attempt T1: missing"]
    assert "EpochNotMatch" in stage.do("again T1 routed")[0]


def test_a_write_that_was_applied_before_the_freeze_is_found_after_the_merge():
    stage = Joining()
    stage.do("begin T1", "write T1 z=1", "apply")
    stage.merge()
    assert stage.do("ask T1 z")[0].startswith("r1 → Attempt T1: version at ")


def test_a_frozen_range_answers_nobody():
    stage = Joining()
    stage.do("begin T1 T2", "freeze 1", "apply")
    assert stage.do("read T1 z", "write T2 z=1") == ["r2 → Read: NotYet", "r2 → Write T2: NotYet"]


def test_an_attempt_that_one_side_had_closed_out_writes_on_neither():
    """F5: a merged range keeps the larger of both."""
    stage = Joining()
    stage.do("begin T1", "begin T2")
    right = stage.range_for(parse_key("z"))
    for each in (right.leader, right.follower):
        each.raise_min_start_ts(stage.txns["T1"].start_ts)
    stage.merge()
    assert "StartTsTooOld" in stage.do("write T1 a=1", "apply")[-1]
    assert "Committed" in stage.do("write T2 z=1", "apply")[-1]
