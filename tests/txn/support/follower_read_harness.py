"""The stage of the scripts about reads nearby: ranges with a follower that lags, and what waits on the follower's node.

Owns what tests/txn/nearby/*.txt say beside the verbs of tests/txn/support/script_harness.py, of which it takes those that are needed.
The waiting is the real one of node/replica/follower_reads.py, over a host that only writes down. Read next: tests/txn/support/script_harness.py.
"""

from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Coro, CoroutineRunner, Send
from argosy.node.protocol.messages import NotLeader, ReadIndexGrant
from argosy.node.protocol.state_machine import Answer, GrantReadIndex, Request, StopGroup, Wait
from argosy.node.raft.messages import ProbeLeader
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
    "split", "merge", "begin", "read", "near", "scan", "put", "prewrite", "end", "permit", "apply", "follow", "elect",
    "collect", "wait",
)  # fmt: skip


class FakeFollower:
    """The follower's replica, as its node sees it."""

    restoring, is_follower = False, True

    def __init__(self, lagging_range: "LaggingRange") -> None:
        self.group_id, self.machine, self.range = lagging_range.group_id, lagging_range.follower, lagging_range
        self.raft = SimpleNamespace(applied=lagging_range.applied, leader=1, term=1)

    def node_of(self, replica_id: int) -> int:
        return replica_id

    def not_leader_reply(self) -> NotLeader:
        return NotLeader(self.group_id, 1)


class LaggingRange(ReplicaPair):
    """One range: what its leader has applied, and what of it the follower has not."""

    applied = 1

    def __init__(self, harness: "FollowerReadHarness", *rest: Any) -> None:
        super().__init__(harness, *rest)
        self.follower_replica = FakeFollower(self)
        self.unapplied: list[tuple[bytes, Any]] = []
        self.present = True  # on the follower's node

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
        self.harness.record_prewrite(request.message, applied.reply)
        return f"r{self.group_id} ⇨ {format_request(request.message)}: {format_reply(applied.reply)}{wakes}"

    def apply_on_follower(self) -> Iterator[str]:
        """The follower applies one entry, and answers what waited for it."""
        body, reply = self.unapplied.pop(0)
        applied = self.follower.apply(body, None)
        assert applied.reply == reply
        for effect in applied.effects:
            if not isinstance(effect, StopGroup):
                next(each for each in self.harness.ranges if each.group_id == effect.group_id).present = True
        self.follower_replica.raft.applied += 1
        yield f"r{self.group_id}' ⇨ {self.follower_replica.raft.applied}"
        self.harness.following.on_ready_handled(self.follower_replica)
        yield from self.harness.drain_output()
        if not self.unapplied:
            assert self.leader.encode_state() == self.follower.encode_state()


class FollowerReadHarness(ScriptHarness):
    """As the stage, with a node that only follows."""

    def __init__(self) -> None:
        super().__init__()
        self.ranges = [LaggingRange(self, 1, RangeState(parse_key(""), parse_key("") + b"\xff").pack(), self.views)]
        self.ranges[0].become_leader()
        self.read_index_requests: list[tuple[int, Send]] = []
        self.lines: list[str] = []
        self.now, self.keys_scanned = 0.0, 0
        self.postponed: list[Request] = []
        self.reply_budget = ReplyBudget()
        self.flows = CoroutineRunner(self._send)
        self.replicas = SimpleNamespace(contains=lambda group: group.range.present)
        self.following: Any = FollowerReads(self)  # type: ignore[arg-type]
        self.starting: list[Coro[Any]] = []
        self.merges = 0

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name: self._verb(getattr(self, f"on_{name}")) for name in VERBS}

    # -- the follower's host ---------------------------------------------------------------------------------------

    def start_task(self, coroutine: Coro[Any]) -> None:
        self.starting.append(coroutine)

    def reply(self, request: Request, reply: Any) -> None:
        reply = decode(encode(reply))
        self.record_reply(request, reply)
        self.lines.append(f"r{request.group_id}' → {format_request(request.message.query)}: {format_reply(reply)}")

    def record_reply(self, request: Request, reply: Any) -> None:
        """For whoever watches."""

    def try_defer(self, request: Request) -> bool:
        if request.message.is_long:
            self.postponed.append(request)
        return request.message.is_long

    def send_raft(self, replica: FakeFollower, target: int, message: Any) -> None:
        assert (target, message) == (1, ProbeLeader(1))
        self.lines.append(f"r{replica.group_id}' waits, and asks who leads")

    def _send(self, request_id: int, instruction: Send) -> None:
        self.read_index_requests.append((request_id, instruction))
        asked: FollowerReadIndex = decode(encode(instruction.message))
        words = [f"{format_key(key)} at {format_ts(read_ts)}" for key, read_ts in asked.keys]
        words += [
            f"{format_key(start)}-{format_key(end)} at {format_ts(read_ts)}" for start, end, read_ts in asked.spans
        ]
        words += [f"quiet at {format_ts(asked.closed_ts)}"] if asked.closed_ts else []
        self.lines.append(f"r{instruction.group_id}' asks for {', '.join(words)}")

    def drain_output(self) -> Iterator[str]:
        """What the follower's node has done since; the flows of a step run when all that came has been taken."""
        while self.starting:
            self.flows.start(self.starting.pop(0))
        lines, self.lines = self.lines, []
        yield from lines

    # -- verbs -----------------------------------------------------------------------------------------------------

    def _follower_read(self, query: Any, key: bytes, stale_read: bool, stale_route: bool) -> None:
        where = self.range_for(key)
        if stale_route:  # routed as the follower would, if it still has a range there
            spans = ((each, each.follower.start, each.follower.end) for each in self.ranges)
            where = next((each for each, start, end in spans if start <= key < end), where)
        request_ts = 0 if query.read_ts else self.next_ts()
        span = (where.follower if stale_route else where.leader).range_version
        request = Request(0, 1, where.group_id, span, b"", FollowerQuery(query, stale_read), self.now, request_ts)
        self.following.handle_read(where.follower_replica, request)

    def on_near(self, name: str, *words: str) -> Iterator[str]:
        """`near T1 x` at its S, `near - x` a one-shot, `near @12 x` in the past; `late` by an older route."""
        stale_route, keys = "late" in words, [parse_key(word) for word in words if word != "late"]
        read_ts = 0 if name == "-" else parse_ts(name[1:]) if name[0] == "@" else self.txns[name].start_ts
        for key in keys:
            self._follower_read(ReadRequest((key,), read_ts), key, name[0] == "@", stale_route)
        yield from self.drain_output()

    def on_scan(self, name: str, span: str, *options: str) -> Iterator[str]:
        """`scan T1 a-f limit=2 reverse`, nearby."""
        start, end = map(parse_key, span.split("-"))
        limit = next((int(word[6:]) for word in options if word.startswith("limit=")), 0)
        read_ts = parse_ts(name[1:]) if name[0] == "@" else self.txns[name].start_ts
        self._follower_read(
            ScanRequest(start, end, read_ts, limit, 0, "reverse" in options), start, name[0] == "@", False
        )
        yield from self.drain_output()

    def on_permit(self) -> Iterator[str]:
        """Every question comes to its leader; one that has to wait stays."""
        requests, self.read_index_requests = self.read_index_requests, []
        for request_id, instruction in requests:
            where = next((each for each in self.ranges if each.group_id == instruction.group_id), None)
            if where is None:
                yield f"r{instruction.group_id} is no more"
                continue
            request = Request(0, 1, instruction.group_id, instruction.range_version, b"", instruction.message, self.now)
            outcome = where.leader.read(request, self.now)
            if type(outcome) is GrantReadIndex:
                yield f"r{instruction.group_id} permits from {where.applied} on"
                self.flows.on_reply(request_id, ReadIndexGrant(where.applied))
            elif type(outcome) is Wait:
                yield f"r{instruction.group_id} parks it on {format_token(outcome.token)}"
                self.read_index_requests.append((request_id, instruction))
            else:
                assert type(outcome) is Answer
                yield f"r{instruction.group_id} answers {format_reply(outcome.reply)}"
                self.flows.on_reply(request_id, outcome.reply)
        yield from self.drain_output()

    def on_follow(self, *counts: str) -> Iterator[str]:
        """The follower applies all that its leader has applied, or so many entries of each range."""
        for each in list(self.ranges):
            if each.present:  # a right side comes with the follower's own split
                for _ in range(min(int(counts[0]), len(each.unapplied)) if counts else len(each.unapplied)):
                    yield from each.apply_on_follower()

    def on_merge(self, key: str) -> Iterator[str]:
        """The range that begins at the key freezes, the follower has it whole, and its left neighbour absorbs it."""
        right = self.range_for(parse_key(key))
        left = next(each for each in self.ranges if each.leader.end == right.leader.start)
        self.merges += 1
        yield right.send(PrepareMerge(self.merges, left.group_id))
        frozen = self.prepare_merge_response(right)
        yield right.apply()
        yield from self.on_follow()
        configuration = left.leader.configuration.version
        bounds = frozen.closed, frozen.safe, frozen.size
        yield left.send(CommitMerge(self.merges, right.leader.descriptor, *bounds, configuration))
        yield left.apply()

    def prepare_merge_response(self, where: ReplicaPair) -> Any:
        """`Frozen`, of the range as it will be."""
        machine = where.leader
        return SimpleNamespace(closed=machine.min_start_ts, safe=machine.safe_point, size=machine.size)

    def on_wait(self) -> Iterator[str]:
        """Longer than a replica waits for its leader."""
        self.now += READ_INDEX_TIMEOUT_SECONDS
        self.flows.step(self.now)
        yield from self.drain_output()
