"""Follower reads: the scripts in tests/txn/golden/follower_reads/, and random schedules with a lagging follower.

A follower's answer must equal the leader's answer at that timestamp, regardless of later writes and leader changes.
"""

import inspect
import textwrap
from pathlib import Path
from random import Random
from typing import Any

import pytest

from argosy.node.protocol.state_machine import Request
from argosy.node.replica import follower_reads
from argosy.node.replica.follower_reads import READS_PER_BATCH_MAX, FollowerReads
from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.protocol import replies
from argosy.txn.requests.follower_read import FollowerQuery, FollowerReadIndex
from argosy.txn.requests.read import ReadRequest
from tests.golden import run_script, scripts
from tests.txn.snapshot_reads_support import finish
from tests.txn.support.follower_read_harness import FollowerReadHarness
from tests.txn.support.script_harness import parse_key

TXNS, KEYS = ["T1", "T2", "T3", "T4"], ["b", "d", "n", "p"]
SCRIPTS = 300
VERBS = (
    "get", "get", "get", "autocommit", "autocommit", "stale", "stale", "stale", "scan", "scan", "put", "put", "put",
    "prewrite", "prewrite", "end", "end", "apply", "apply", "catch_up", "catch_up", "grant", "grant", "grant", "elect",
    "split", "merge",
)  # fmt: skip


class RecordingHarness(FollowerReadHarness):
    """A harness that records the values that follower reads return."""

    def __init__(self) -> None:
        super().__init__()
        self.values_read: dict[tuple[bytes, int], set[bytes | None]] = {}
        self.count = 0

    def observe_follower_reply(self, request: Request, reply: Any) -> None:
        query = request.message.query
        if type(reply) is replies.ReadResponse:
            for key, value in zip(query.keys, reply.values, strict=True):
                self.values_read.setdefault((key, reply.read_ts), set()).add(value)
        elif type(reply) is replies.ScanResponse:
            rows = dict(reply.rows)
            for key in map(parse_key, KEYS):
                if query.start <= key < (query.end if reply.resume_key is None else reply.resume_key):
                    self.values_read.setdefault((key, reply.read_ts), set()).add(rows.get(key))


def run_step(harness: RecordingHarness, step: tuple[Any, ...]) -> None:
    harness.count += 1
    value = f"={harness.count}"
    match step:
        case (("get" | "scan"), name, *_) if harness.txns[name].writes:
            pass
        case "stale", age, key:
            list(harness.on_get(f"@{max(1, harness.last_ts - age)}.65535", key, "stale_route"))
        case "get", name, key:
            list(harness.on_get(name, key, "stale_route"))
        case "autocommit", key:
            list(harness.on_get("-", key, "stale_route"))
        case "put", key:
            list(harness.on_put(f"P{harness.count}", key + value))
        case "prewrite", name, one, other:
            if not harness.txns[name].writes:
                list(harness.on_prewrite(name, *sorted({one + value, other + value})))
        case "end", name, how:
            finish(harness, harness.txns[name], how)
        case ("elect",):
            list(harness.on_apply())
            list(harness.on_elect())
        case "split", key:
            if harness.range_for(parse_key(key)).leader.start != parse_key(key):
                list(harness.on_apply())
                list(harness.on_split(key))
        case ("merge",):
            starts = [each.leader.start for each in harness.ranges if each.leader.start != parse_key("")]
            if starts:
                list(harness.on_apply())
                list(harness.on_catch_up())
                list(harness.on_merge(starts[0].removeprefix(USER_SPACE).decode()))
        case verb, *words:
            list(getattr(harness, f"on_{verb}")(*words))


def wrong_reads(script: list[tuple[Any, ...]]) -> list[Any]:
    """Run a schedule, and return the follower reads that differ from the leader's final answers."""
    harness = RecordingHarness()
    for name in TXNS:
        list(harness.on_begin(name))
    for step in script:
        run_step(harness, step)
    list(harness.on_apply())
    own_writes = {(key, txn.start_ts) for txn in harness.txns.values() for key in txn.writes}
    wrong = []
    for (key, read_ts), observed in harness.values_read.items():
        line = next(harness.on_read(f"@{read_ts >> 16}.{read_ts & 0xFFFF}", key.removeprefix(USER_SPACE).decode()))
        values = {"-" if value is None else value.decode() for value in observed}
        if (
            (key, read_ts) not in own_writes
            and "parks" not in line
            and values != {line.split(": ")[1].split(" at ")[0]}
        ):
            wrong.append((key, read_ts, values, line))
    return wrong


@pytest.mark.parametrize("path", scripts(Path(__file__).parent / "follower_reads"), ids=lambda path: path.stem)
def test_followers_serve_reads_only_when_it_is_safe(path: Path, rewrite: bool) -> None:
    run_script(path, FollowerReadHarness().verbs, rewrite)


def random_step(rng: Random) -> tuple[Any, ...]:
    """Return a random step of a schedule."""
    verb = rng.choice(VERBS)
    match verb:
        case "get":
            return verb, rng.choice(TXNS), rng.choice(KEYS)
        case "put" | "autocommit":
            return verb, rng.choice(KEYS)
        case "stale":
            return verb, rng.randint(0, 6), rng.choice(KEYS)
        case "scan":
            return verb, rng.choice(TXNS), rng.choice(["a-c", "a-f", "n-z"])
        case "prewrite":
            return verb, rng.choice(TXNS), *rng.sample(KEYS, 2)
        case "end":
            return verb, rng.choice(TXNS), rng.choice(["implicit", "abort"])
        case "apply" | "catch_up":
            return verb, rng.choice(["1", "2"])
        case "split":
            return verb, rng.choice(["c", "o"])
    return (verb,)


def script(number: int) -> list[tuple[Any, ...]]:
    rng = Random(number)
    return [random_step(rng) for _ in range(rng.randint(5, 50))]


def test_follower_reads_match_the_leader_in_random_schedules() -> None:
    for number in range(SCRIPTS):
        assert not wrong_reads(script(number)), f"script {number}"


RULES = {
    "wait for the read index": (FollowerReads, "_try_serve_grant", "replica.raft.applied < grant.index or ", ""),
    "R2 for stale reads": (FollowerReadIndex, "read", "leader_state.raise_low_water_mark(self.closed_ts)", "pass"),
    "R2 for a key": (FollowerReadIndex, "read", "leader_state.record_read(key, read_ts)", "pass"),
    "R2 for a span": (FollowerReadIndex, "read", "leader_state.record_span_read(first, last, read_ts)", "pass"),
    "R1": (FollowerReadIndex, "read", "if blocked is not None:", "if False:"),
    "read_ts at most closed_ts": (FollowerQuery, "try_answer", "read_ts > machine.closed_ts", "not machine.closed_ts"),
}


def disable_rule(monkeypatch: pytest.MonkeyPatch, owner: Any, name: str, line: str, replacement: str) -> None:
    """Disable a rule by replacing a piece of a method's source."""
    source = textwrap.dedent(inspect.getsource(getattr(owner, name)))
    assert line in source, f"{owner.__name__}.{name} no longer contains {line!r}"
    names = dict(inspect.getmodule(owner).__dict__)
    exec("from __future__ import annotations\n" + source.replace(line, replacement), names)
    monkeypatch.setattr(owner, name, names[name])


@pytest.mark.extended
@pytest.mark.parametrize("rule", RULES)
def test_schedules_detect_each_disabled_rule(monkeypatch, rule):
    disable_rule(monkeypatch, *RULES[rule])
    for number in range(10 * SCRIPTS):
        if wrong_reads(script(number)):
            return
    pytest.fail(f"no schedule detected the disabled rule: {rule}")


def test_no_read_is_served_during_a_snapshot_restore() -> None:
    harness = FollowerReadHarness()
    list(harness.on_put("P1", "x=1"))
    list(harness.on_apply())
    replica = harness.ranges[0].follower_replica
    assert list(harness.on_get("-", "x")) == ["r1' requests a read index for x at 11"]
    replica.restoring = True
    assert list(harness.on_get("-", "x")) == ["r1' → ReadRequest: NotLeader"]
    assert list(harness.on_grant())[1:] == ["r1' waits for the read index, probes the leader"]
    assert list(harness.on_catch_up()) == ["r1' ⇨ 2"]
    replica.restoring = False
    harness.follower_reads.on_advanced(replica)
    assert list(harness.drain_output()) == ["r1' → ReadRequest: 1 at 11"]


def test_reads_are_batched_per_grant_and_all_answered() -> None:
    harness = FollowerReadHarness()
    list(harness.on_begin("T1"))
    count = READS_PER_BATCH_MAX + 5
    for number in range(count):
        harness._follower_read(
            ReadRequest((parse_key(f"k{number}"),), harness.txns["T1"].start_ts), parse_key("k"), False, False
        )
    assert len(list(harness.drain_output())) == 2
    lines = list(harness.on_grant())
    assert lines[:2] == ["r1 grants read index 1"] * 2
    assert lines[2:] == ["r1' → ReadRequest: - at 10"] * count
    assert not harness.follower_reads.awaiting_apply


def test_concurrent_long_reads_are_spread_over_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    """The scan budget of a step applies both to reads that share a grant and to reads that need no grant."""
    monkeypatch.setattr(follower_reads, "KEYS_SCANNED_PER_STEP", 1)
    harness = FollowerReadHarness()
    list(harness.on_begin("T1"))
    for _ in range(3):
        assert list(harness.on_scan("T1", "a-c")) == ["r1' requests a read index for a-c at 10"]
    assert list(harness.on_get("T1", "a")) == ["r1' requests a read index for a at 10"]
    assert list(harness.on_grant())[4:] == ["r1' → ScanRequest: no rows at 10", "r1' → ReadRequest: - at 10"]
    assert len(harness.postponed) == 2
    assert list(harness.on_scan("@9", "a-c")) == [] and len(harness.postponed) == 3


def test_read_takes_the_normal_path_on_a_leader_or_without_one() -> None:
    harness = FollowerReadHarness()
    replica, handled = harness.ranges[0].follower_replica, []
    replica.handle_request = handled.append
    replica.is_follower = False
    assert list(harness.on_get("-", "x")) == [] and len(handled) == 1
    replica.is_follower, replica.raft.leader = True, 0  # Without a leader, the replica must unquiesce and report that.
    assert list(harness.on_get("-", "x")) == [] and len(handled) == 2


def test_closed_timestamp_read_is_served_without_a_leader() -> None:
    harness = FollowerReadHarness()
    list(harness.on_put("P1", "x=1"))
    list(harness.on_apply())
    list(harness.on_catch_up())
    list(harness.on_get("@10", "x"))
    assert list(harness.on_grant())[1:] == ["r1' → ReadRequest: 1 at 10"]
    harness.ranges[0].follower_replica.raft.leader = 0
    assert list(harness.on_get("@10", "x")) == ["r1' → ReadRequest: 1 at 10"]
