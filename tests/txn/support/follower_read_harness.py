"""The harness for the scripts in tests/txn/golden/follower_reads/: ranges with a lagging follower.

It adds its own verbs to some of ScriptHarness. It runs the real FollowerReads (node/replica/follower_reads.py),
and acts as a fake store that records the output. In the output, r1 is the leader of range 1 and r1' is its follower.
"""

from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Coro, CoroutineRunner, Send
from argosy.node.protocol.messages import NotLeader, ReadIndexGrant
from argosy.node.protocol.state_machine import Answer, GrantReadIndex, Request, StopGroup, Wait
from argosy.node.raft.messages import ProbeLeader
from argosy.node.raft.rows import decode_row
from argosy.node.replica.follower_reads import READ_INDEX_TIMEOUT_SECONDS, FollowerReads
from argosy.node.replica.proposal_batch import split_outcomes
from argosy.node.replica.reply_budget import ReplyBudget
from argosy.ranges.state.merge import CommitMerge, PrepareMerge
from argosy.ranges.state.state_machine import RangeState
from argosy.txn.requests.follower_read import FollowerQuery, FollowerReadIndex
from argosy.txn.requests.read import ReadRequest, ScanRequest
from tests.golden import Verb
from tests.txn.support.script_harness import (
    ReplicaPair,
    ScriptHarness,
    format_key,
    format_reply,
    format_request,
    format_token,
    format_ts,
    parse_key,
    parse_ts,
)

VERBS = (
    "split", "merge", "begin", "read", "get", "scan", "put", "prewrite", "end", "grant", "apply", "catch_up", "elect",
    "gc", "wait",
)  # fmt: skip


class FakeFollower:
    """A fake of the follower's Replica."""

    restoring, is_follower, replica_id = False, True, 2

    def __init__(self, lagging_range: "LaggingRange") -> None:
        self.group_id, self.machine, self.range = lagging_range.group_id, lagging_range.follower, lagging_range
        self.raft = SimpleNamespace(applied=lagging_range.applied, commit_awaited=0, leader=1, term=1)

    def node_of(self, replica_id: int) -> int:
        return replica_id

    def not_leader_reply(self) -> NotLeader:
        return NotLeader(self.group_id, 1)


class LaggingRange(ReplicaPair):
    """A range whose follower applies the leader's entries only on demand."""

    applied = 1

    def __init__(self, harness: "FollowerReadHarness", *rest: Any) -> None:
        super().__init__(harness, *rest)
        self.follower_replica = FakeFollower(self)
        self.unapplied: list[tuple[bytes, Any]] = []
        self.present = True  # whether the replica exists on the follower's node

    def apply(self) -> str:
        body, request = self.log.pop(0)
        applied = self.leader.apply(body, request)
        self.applied += 1
        self.unapplied.append((body, applied.reply))
        for effect in applied.effects:
            if isinstance(effect, StopGroup):
                self.harness.ranges = [each for each in self.harness.ranges if each.group_id != effect.group_id]
            else:
                right = LaggingRange(self.harness, effect.group_id, effect.machine_state, self.views)
                right.present = False
                self.harness.ranges.append(right)
                right.elect()
        wakes = "".join(f", wakes {format_token(token)}" for token in applied.wake_tokens)
        ((request, applied),) = split_outcomes(request, applied)
        self.harness.observe_reply(request.message, applied.reply)
        return f"r{self.group_id} ⇨ {format_request(request.message)}: {format_reply(applied.reply)}{wakes}"

    def apply_on_follower(self) -> Iterator[str]:
        """Apply one entry on the follower, and serve the reads that waited for it."""
        body, reply = self.unapplied.pop(0)
        applied = self.follower.apply(body, None)
        assert applied.reply == reply
        for effect in applied.effects:
            if not isinstance(effect, StopGroup):
                next(each for each in self.harness.ranges if each.group_id == effect.group_id).present = True
        self.follower_replica.raft.applied += 1
        yield f"r{self.group_id}' ⇨ {self.follower_replica.raft.applied}"
        self.harness.follower_reads.on_advanced(self.follower_replica)
        yield from self.harness.drain_output()
        if not self.unapplied:
            assert self.leader.encode_state() == self.follower.encode_state()


class FollowerReadHarness(ScriptHarness):
    """A ScriptHarness with a second node that holds only followers."""

    def __init__(self) -> None:
        super().__init__()
        self.ranges = [LaggingRange(self, 1, RangeState(parse_key(""), parse_key("") + b"\xff").pack(), self.views)]
        self.ranges[0].become_leader()
        self.read_index_requests: list[tuple[int, Send]] = []
        self.lines: list[str] = []
        self.now, self.keys_scanned = 0.0, 0
        self.avoided_until = 0.0
        self.postponed: list[Request] = []
        self.reply_budget = ReplyBudget()
        self.coroutines = CoroutineRunner(self._send)
        self.replicas = SimpleNamespace(contains=lambda group: group.range.present)
        self.follower_reads: Any = FollowerReads(self)  # type: ignore[arg-type]
        self.starting: list[Coro[Any]] = []
        self.merges = 0

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name: self._verb(getattr(self, f"on_{name}")) for name in VERBS}

    # -- The follower's store ----------------------------------------------------------------------------------------

    def start_task(self, coroutine: Coro[Any]) -> None:
        self.starting.append(coroutine)

    def reply(self, request: Request, reply: Any) -> None:
        reply = decode(encode(reply))
        self.observe_follower_reply(request, reply)
        self.lines.append(f"r{request.group_id}' → {format_request(request.message.query)}: {format_reply(reply)}")

    def observe_follower_reply(self, request: Request, reply: Any) -> None:
        """Observe a reply of the follower. Subclasses override this."""

    def try_defer(self, request: Request) -> bool:
        if request.message.is_long:
            self.postponed.append(request)
        return request.message.is_long

    def send_raft(self, outgoing: Any) -> None:
        ((replica, (row,)),) = outgoing
        assert (row[3], decode_row(row)) == (1, ProbeLeader(1))
        self.lines.append(f"r{replica.group_id}' waits for the read index, probes the leader")

    def _send(self, request_id: int, instruction: Send) -> None:
        self.read_index_requests.append((request_id, instruction))
        message: FollowerReadIndex = decode(encode(instruction.message))
        words = [f"{format_key(key)} at {format_ts(read_ts)}" for key, read_ts in message.keys]
        words += [
            f"{format_key(start)}-{format_key(end)} at {format_ts(read_ts)}" for start, end, read_ts in message.spans
        ]
        words += [f"closed timestamp {format_ts(message.closed_ts)}"] if message.closed_ts else []
        self.lines.append(f"r{instruction.group_id}' requests a read index for {', '.join(words)}")

    def drain_output(self) -> Iterator[str]:
        """Start the queued tasks, as a store does at the end of a step, and yield the follower's new output."""
        while self.starting:
            self.coroutines.start(self.starting.pop(0))
        lines, self.lines = self.lines, []
        yield from lines

    # -- Verbs -------------------------------------------------------------------------------------------------------

    def _follower_read(self, query: Any, key: bytes, stale_read: bool, stale_route: bool) -> None:
        pair = self.range_for(key)
        if stale_route:  # Route by the follower's descriptors, if one of them still covers the key.
            spans = ((each, each.follower.start, each.follower.end) for each in self.ranges)
            pair = next((each for each, start, end in spans if start <= key < end), pair)
        request_ts = 0 if query.read_ts else self.next_ts()
        range_version = (pair.follower if stale_route else pair.leader).range_version
        request = Request(
            0, 1, pair.group_id, range_version, b"", FollowerQuery(query, stale_read), self.now, request_ts
        )
        self.follower_reads.handle_read(pair.follower_replica, request)

    def on_get(self, name: str, *words: str) -> Iterator[str]:
        """Read on the follower: `get T1 x` at start_ts, `get - x` as an autocommit get, `get @12 x` as a stale read.

        With `stale_route`, the request carries the follower's range version instead of the leader's.
        """
        stale_route, keys = "stale_route" in words, [parse_key(word) for word in words if word != "stale_route"]
        read_ts = 0 if name == "-" else parse_ts(name[1:]) if name[0] == "@" else self.txns[name].start_ts
        for key in keys:
            self._follower_read(ReadRequest((key,), read_ts), key, name[0] == "@", stale_route)
        yield from self.drain_output()

    def on_scan(self, name: str, span: str, *options: str) -> Iterator[str]:
        """Scan on the follower: `scan T1 a-f limit=2 reverse`."""
        start, end = map(parse_key, span.split("-"))
        limit = next((int(word[6:]) for word in options if word.startswith("limit=")), 0)
        read_ts = parse_ts(name[1:]) if name[0] == "@" else self.txns[name].start_ts
        self._follower_read(
            ScanRequest(start, end, read_ts, limit, 0, "reverse" in options), start, name[0] == "@", False
        )
        yield from self.drain_output()

    def on_grant(self) -> Iterator[str]:
        """Deliver all read index requests to their leaders. A request that must wait stays queued."""
        requests, self.read_index_requests = self.read_index_requests, []
        for request_id, instruction in requests:
            pair = next((each for each in self.ranges if each.group_id == instruction.group_id), None)
            if pair is None:
                yield f"r{instruction.group_id} no longer exists"
                continue
            request = Request(0, 1, instruction.group_id, instruction.range_version, b"", instruction.message, self.now)
            outcome = pair.leader.read(request, self.now)
            if type(outcome) is GrantReadIndex:
                yield f"r{instruction.group_id} grants read index {pair.applied}"
                self.coroutines.on_reply(request_id, ReadIndexGrant(pair.applied))
            elif type(outcome) is Wait:
                yield f"r{instruction.group_id} parks the read index request on {format_token(outcome.token)}"
                self.read_index_requests.append((request_id, instruction))
            else:
                assert type(outcome) is Answer
                yield f"r{instruction.group_id} answers {format_reply(outcome.reply)}"
                self.coroutines.on_reply(request_id, outcome.reply)
        yield from self.drain_output()

    def on_catch_up(self, *counts: str) -> Iterator[str]:
        """Let each follower apply all entries that its leader has applied, or only the given number."""
        for each in list(self.ranges):
            if each.present:  # The right side of a split exists only once the follower has applied the split.
                for _ in range(min(int(counts[0]), len(each.unapplied)) if counts else len(each.unapplied)):
                    yield from each.apply_on_follower()

    def on_merge(self, key: str) -> Iterator[str]:
        """Freeze the range that starts at `key`, let the followers catch up, and merge it into its left neighbor."""
        right = self.range_for(parse_key(key))
        left = next(each for each in self.ranges if each.leader.end == right.leader.start)
        self.merges += 1
        yield right.send(PrepareMerge(self.merges, left.group_id))
        frozen = self.prepare_merge_response(right)
        yield right.apply()
        yield from self.on_catch_up()
        configuration = left.leader.configuration.version
        bounds = frozen.min_start_ts, frozen.safe_point, frozen.size
        yield left.send(CommitMerge(self.merges, right.leader.descriptor, *bounds, configuration))
        yield left.apply()

    def prepare_merge_response(self, pair: ReplicaPair) -> Any:
        """Return the fields of the PrepareMergeResponse that the range will send."""
        machine = pair.leader
        return SimpleNamespace(min_start_ts=machine.min_start_ts, safe_point=machine.safe_point, size=machine.size)

    def on_wait(self) -> Iterator[str]:
        """Advance the time until the follower stops waiting for its leader."""
        self.now += READ_INDEX_TIMEOUT_SECONDS
        self.coroutines.step(self.now)
        yield from self.drain_output()
