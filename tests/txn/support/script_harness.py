"""The harness for the scripts in tests/txn/golden/: ranges with two replicas, an oracle, and scripted transactions.

Each `on_` method implements one verb. Every entry is applied on the leader and on a follower that has no request
object, and their replies, rows and replica states must agree. In the output, ← marks a proposal, ⇨ an applied entry and
→ an immediate reply. The script format is described in tests/golden.py.
"""

from collections.abc import Callable, Iterator
from struct import Struct
from typing import Any

from argosy.node.base.codec import encode
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Answer, Proposal, Request, StopGroup, Wait
from argosy.node.replica.proposal_batch import build_entries, split_outcomes
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import USER_SPACE, VERSION_KIND, decode_key, version_commit_ts
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.base.timestamp import LOGICAL_BITS, LOGICAL_MAX, TIMESTAMP_STEP
from argosy.ranges.state.split import Split, SplitResponse
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine
from argosy.ranges.state.version_rows import (
    VERSION_TXN_ID,
    VERSION_VALUE,
)
from argosy.txn.protocol import replies
from argosy.txn.requests.gc import CollectGarbage, RaiseMinStartTs, RaiseSafePoint
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import CheckTxnStatus, QueryIntent, ReadRequest, Refresh, ScanIntents, ScanRequest
from argosy.txn.requests.resolve import PutTxnRecord, ResolveIntents, RollbackKey
from argosy.txn.requests.write import OnePhaseCommit, Prewrite
from tests.golden import Verb
from tests.ranges.support.fakes import FakeView, no_resolver

ENTRY_HEADER = Struct(">QQII")
FIRST_TIMESTAMP = 10


def format_txn_id(txn_id: bytes) -> str:
    return txn_id.rstrip(b".").decode()


def parse_txn_id(name: str) -> bytes:
    return name.encode().ljust(16, b".")


def parse_key(text: str) -> bytes:
    return USER_SPACE + text.encode()


def format_key(key: bytes) -> str:
    return key[1:].replace(b"\0", b"+").decode()


def format_ts(timestamp: int) -> str:
    physical, logical = timestamp >> LOGICAL_BITS, timestamp & LOGICAL_MAX
    return f"{physical}.{logical}" if logical else str(physical)


def parse_ts(text: str) -> int:
    physical, _, logical = text.partition(".")
    return (int(physical) << LOGICAL_BITS) + int(logical or 0)


class ScriptTxn:
    """A transaction: its start_ts, its read and write sets, and the timestamps that its prewrites returned."""

    def __init__(self, name: str, start_ts: int) -> None:
        self.name, self.txn_id, self.start_ts, self.min_commit_ts = name, parse_txn_id(name), start_ts, start_ts
        self.reads: list[bytes] = []
        self.spans: list[tuple[bytes, bytes]] = []
        self.writes: dict[bytes, bytes | None] = {}
        self.key_commit_ts: dict[bytes, int] = {}
        self.sent: list[Any] = []

    @property
    def primary(self) -> bytes:
        return min(self.writes)

    @property
    def commit_ts(self) -> int:
        return max(self.key_commit_ts.values())

    @property
    def reads_in_write_set(self) -> bool:
        return not self.spans and all(key in self.writes for key in self.reads)


class ReplicaPair:
    """One range: the state machines of a leader and a follower, and the entries that are proposed but not applied."""

    def __init__(
        self, harness: "ScriptHarness", group_id: int, machine_state: bytes, views: tuple[FakeView, FakeView]
    ) -> None:
        self.harness, self.group_id, self.views = harness, group_id, views
        self.leader, self.follower = (
            RangeStateMachine(group_id, view, machine_state, no_resolver, harness.get_timestamp) for view in views
        )
        self.log: list[tuple[bytes, Request]] = []

    def become_leader(self) -> None:
        """Become the leader without an initial low-water mark (rule L2), because nothing has been read yet."""
        self.leader.on_become_leader(1)
        self.leader.active_leader_state.writes_enabled = True

    def elect(self) -> None:
        self.leader.on_step_down()
        self.leader.on_become_leader(1)
        for task in self.leader.background_tasks(0.0):
            assert list(task) == [], "the oracle must answer immediately"

    def send(self, message: Any, now: float = 0.0, range_version: int | None = None) -> str:
        request_ts = self.harness.next_ts() if message.needs_timestamp else 0
        version = self.leader.range_version if range_version is None else range_version
        request = Request(0, 1, self.group_id, version, encode(message), message, 0.0, request_ts)
        outcome = (self.leader.admit if message.kind == "command" else self.leader.read)(request, now)
        if type(outcome) is Proposal:
            self.log += build_entries([(outcome, request)])
            return f"r{self.group_id} ← {format_request(message)}{format_commit_ts(*self.log[-1])}"
        if type(outcome) is Wait:
            return f"r{self.group_id} parks {format_request(message)} on {format_token(outcome.token)}"
        assert type(outcome) is Answer, outcome
        self.harness.observe_reply(message, outcome.reply)
        return f"r{self.group_id} → {format_request(message)}: {format_reply(outcome.reply)}"

    def apply(self) -> str:
        body, request = self.log.pop(0)
        applied, follower_applied = self.leader.apply(body, request), self.follower.apply(body, None)
        assert applied.reply == follower_applied.reply and applied.effects == follower_applied.effects
        assert (self.leader.encode_state(), self.views[0].values) == (
            self.follower.encode_state(),
            self.views[1].values,
        )
        effects, wakes = applied.effects, applied.wake_tokens
        ((request, applied),) = split_outcomes(request, applied)
        self.harness.observe_reply(request.message, applied.reply)
        for effect in effects:
            if isinstance(effect, StopGroup):
                self.harness.ranges = [each for each in self.harness.ranges if each.group_id != effect.group_id]
                continue
            self.harness.ranges.append(ReplicaPair(self.harness, effect.group_id, effect.machine_state, self.views))
            self.harness.ranges[-1].elect()
        wait = f", parks on {format_token(applied.wait.token)}" if applied.wait else ""
        wakes = "".join(f", wakes {format_token(token)}" for token in wakes)
        return f"r{self.group_id} ⇨ {format_request(request.message)}: {format_reply(applied.reply)}{wait}{wakes}"


def format_request(message: Any) -> str:
    name = message.txn_ids[:TXN_ID_BYTES] if type(message) is ResolveIntents else getattr(message, "txn_id", None)
    return type(message).__name__ + ("" if name is None else f" {format_txn_id(name)}")


def format_commit_ts(body: bytes, request: Request) -> str:
    commit_ts, _, _, count = ENTRY_HEADER.unpack_from(body)
    commits = Struct(f">{count}Q").unpack_from(body, ENTRY_HEADER.size) if count else (commit_ts,)
    if request.batch:
        commits = request.message.key_commit_ts
    return "" if not any(commits) else f" commit_ts={' '.join(map(format_ts, commits))}"


def format_token(token: Any) -> str:
    kind, subject, *rest = token
    if kind == "txn_record":
        return f"txn record of {format_txn_id(subject)}"
    return f"{kind} {format_key(subject)}" + (f" of {format_txn_id(rest[0])}" if rest else "")


def format_value(value: bytes | None) -> str:
    return "-" if value is None else value.decode()


def format_intent(intent: Intent | None) -> str:
    return "no intent" if intent is None else f"intent {format_key(intent.key)} of {format_txn_id(intent.txn_id)}"


def format_span(descriptor: RangeDescriptor) -> str:
    start, end = format_key(descriptor.start), "" if descriptor.end[1:] == b"\xff" else format_key(descriptor.end)
    return f"r{descriptor.group_id} is {start}-{end} v{descriptor.range_version}"


def format_reply(reply: Any) -> str:
    match reply:
        case replies.ReadResponse(read_ts, values):
            return f"{' '.join(map(format_value, values))} at {format_ts(read_ts)}"
        case replies.ScanResponse(read_ts, rows, resume_key):
            pairs = " ".join(f"{format_key(key)}={format_value(value)}" for key, value in rows) or "no rows"
            return f"{pairs} at {format_ts(read_ts)}" + (
                "" if resume_key is None else f", more from {format_key(resume_key)}"
            )
        case replies.Locked(intent):
            return f"Locked by {format_intent(intent)}"
        case replies.ReadConflict(key):
            return f"ReadConflict {format_key(key)}"
        case replies.Committed(commit_ts) | replies.RollbackRefused(commit_ts):
            return f"{type(reply).__name__} {format_ts(commit_ts)}"
        case replies.StartTsTooOld(request_ts):
            return "StartTsTooOld" + (f" {format_ts(request_ts)}" if request_ts else "")
        case replies.BelowSafePoint(safe_point):
            return f"BelowSafePoint {format_ts(safe_point)}"
        case replies.TxnRecordResponse(commit_ts):
            return f"committed {format_ts(commit_ts)}" if commit_ts else "aborted"
        case replies.TxnStatusResponse(commit_ts, intent):
            status = (
                "no txn record"
                if commit_ts is None
                else f"committed {format_ts(commit_ts)}"
                if commit_ts
                else "aborted"
            )
            return f"{status}, {format_intent(intent)}"
        case replies.QueryIntentResponse(commit_ts, intent):
            return f"{'intent' if intent else 'version'} at {format_ts(commit_ts)}" if commit_ts else "missing"
        case replies.PrewriteResponse(commits):
            return f"PrewriteResponse {' '.join(map(format_ts, commits))}"
        case replies.ScanIntentsResponse(intents, _):
            return ", ".join(map(format_intent, intents)) or "no intents"
        case EpochNotMatch(descriptors):
            return f"EpochNotMatch, {', '.join(map(format_span, descriptors))}"
        case SplitResponse(left, right):
            return f"SplitResponse {format_span(left)}, {format_span(right)}"
        case replies.GcResponse(_, removed):
            return f"GcResponse {removed}"
        case Refused(reason):
            return f"Refused, {reason}"
    return type(reply).__name__


class ScriptHarness:
    """The interpreter of a script's commands. Each verb yields its output lines."""

    def __init__(self) -> None:
        self.last_ts = FIRST_TIMESTAMP - 1
        self.txns: dict[str, ScriptTxn] = {}
        self.views = (FakeView(), FakeView())
        self.ranges = [ReplicaPair(self, 1, RangeState(parse_key(""), USER_SPACE + b"\xff").pack(), self.views)]
        self.ranges[0].become_leader()

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name[3:]: self._verb(getattr(self, name)) for name in dir(type(self)) if name.startswith("on_")}

    def _verb(self, method: Callable[..., Iterator[str]]) -> Verb:
        return lambda command: method(*command.words, *map("=".join, command.options.items()))

    # -- Environment -------------------------------------------------------------------------------------------------

    def next_ts(self) -> int:
        self.last_ts += 1
        return self.last_ts * TIMESTAMP_STEP

    def get_timestamp(self, count: int) -> Coro[int | None]:
        first, self.last_ts = self.next_ts(), self.last_ts + count - 1
        return first
        yield

    def observe_reply(self, message: Any, reply: Any) -> None:
        if type(reply) is replies.PrewriteResponse:
            keys = (key for key, _, _ in message.writes)
            self.txns[format_txn_id(message.txn_id)].key_commit_ts.update(zip(keys, reply.key_commit_ts, strict=True))

    def range_for(self, key: bytes) -> ReplicaPair:
        return next(each for each in self.ranges if each.leader.start <= key < each.leader.end)

    def get_txn(self, name: str) -> ScriptTxn:
        return self.txns.setdefault(name, ScriptTxn(name, 0))

    def send(self, txn: ScriptTxn, key: bytes, message: Any, now: float = 0.0) -> str:
        pair = self.range_for(key)
        txn.sent.append((key, message, pair.leader.range_version))
        return pair.send(message, now)

    def add_writes(self, txn: ScriptTxn, words: tuple[str, ...]) -> None:
        pairs = [word.split("=") for word in words]
        txn.writes.update({parse_key(key): None if value == "-" else value.encode() for key, value in pairs})

    # -- Verbs -------------------------------------------------------------------------------------------------------

    def on_split(self, *keys: str) -> Iterator[str]:
        """Split at the given keys: `split m`. With `only=propose`, the entry is not applied yet."""
        for key in keys:
            if key != "only=propose":
                yield self.range_for(parse_key(key)).send(Split(parse_key(key), len(self.ranges) + 1))
        if "only=propose" not in keys:
            yield from self.on_apply()

    def on_begin(self, *names: str) -> Iterator[str]:
        """Begin the named transactions, each with a fresh start_ts."""
        for name in names:
            self.txns[name] = ScriptTxn(name, self.next_ts())
            yield f"{name} start_ts={format_ts(self.txns[name].start_ts)}"

    def on_read(self, name: str, *keys: str) -> Iterator[str]:
        """Read keys: `read T1 x y` at start_ts, `read @12.3 x` at that timestamp, `read - x` as an autocommit get."""
        read_ts = 0 if name == "-" else parse_ts(name[1:]) if name[0] == "@" else self.txns[name].start_ts
        for key in map(parse_key, keys):
            if name in self.txns:
                self.txns[name].reads.append(key)
            yield self.range_for(key).send(ReadRequest((key,), read_ts))

    def on_scan(self, name: str, span: str, *options: str) -> Iterator[str]:
        """Scan a span: `scan T1 a-f limit=2 reverse`."""
        start, end = map(parse_key, span.split("-"))
        limit = next((int(word[6:]) for word in options if word.startswith("limit=")), 0)
        txn = self.txns[name]
        txn.spans.append((start, end))
        pair = self.range_for(start)
        yield pair.send(ScanRequest(start, end, txn.start_ts, limit, 0, "reverse" in options))

    def on_put(self, name: str, word: str, created_ts: str = "created_ts=1") -> Iterator[str]:
        """Send an autocommit put, `put P1 x=1 created_ts=12`, or delete, `put P1 x=-`."""
        txn = self.get_txn(name)
        self.add_writes(txn, (word,))
        ((key, value),) = txn.writes.items()
        txn.start_ts = parse_ts(created_ts.removeprefix("created_ts="))
        yield self.send(txn, key, Put(txn.txn_id, txn.start_ts, key, value))

    def on_write(self, name: str, *words: str) -> Iterator[str]:
        """Send a one-phase commit with the reads so far: `write T1 x=1 y=-`. `fresh` takes a new min_commit_ts."""
        txn = self.txns[name]
        if "fresh" in words:
            txn.min_commit_ts = self.next_ts()
        self.add_writes(txn, tuple(word for word in words if word != "fresh"))
        reads, spans, writes = tuple(txn.reads), tuple(txn.spans), tuple(sorted(txn.writes.items()))
        message = OnePhaseCommit(txn.txn_id, txn.start_ts, txn.start_ts, txn.min_commit_ts, reads, spans, writes)
        yield self.send(txn, txn.primary, message)

    def on_prewrite(self, name: str, *words: str) -> Iterator[str]:
        """Send one prewrite per range: `prewrite T1 x=1 y=2`. `only=x` sends only the one for the range of x."""
        txn = self.txns[name]
        if "fresh" in words:
            txn.min_commit_ts = self.next_ts()
        only = next((self.range_for(parse_key(word[5:])) for word in words if word.startswith("only=")), None)
        self.add_writes(txn, tuple(word for word in words if word != "fresh" and not word.startswith("only=")))
        for pair in self.ranges:
            keys = [key for key in sorted(txn.writes) if self.range_for(key) is pair]
            if keys and only in (None, pair):
                writes = tuple((key, txn.writes[key], key in txn.reads) for key in keys)
                write_keys = tuple(sorted(txn.writes)) if txn.primary in keys else ()
                message = Prewrite(
                    txn.txn_id,
                    txn.start_ts,
                    txn.start_ts,
                    txn.min_commit_ts,
                    writes,
                    txn.primary,
                    write_keys,
                    txn.reads_in_write_set,
                )
                yield self.send(txn, keys[0], message)

    def on_refresh(self, name: str, *options: str) -> Iterator[str]:
        """Refresh the reads outside the write set at commit_ts. `late` sends it after the wait-die grace period."""
        txn = self.txns[name]
        now = 1.0 if "late" in options else 0.0
        for pair in self.ranges:
            reads = tuple(key for key in txn.reads if self.range_for(key) is pair and key not in txn.writes)
            spans = tuple(span for span in txn.spans if self.range_for(span[0]) is pair)
            if reads or spans:
                yield pair.send(Refresh(txn.txn_id, txn.start_ts, txn.start_ts, txn.commit_ts, reads, spans), now)

    def on_end(self, name: str, how: str, key: str = "") -> Iterator[str]:
        """Send a request that ends a transaction.

        - `end T1 commit|implicit|abort` writes the transaction record.
        - `end T1 rollback x` writes a rollback record on x.
        - `end T1 resolve|remove [x]` commits or removes all intents, or only the one on x.
        """
        txn = self.txns[name]
        if how == "rollback":
            target = parse_key(key)
            yield self.send(
                txn,
                target,
                RollbackKey(target, txn.txn_id, txn.start_ts, len(txn.writes) > 1 and target == txn.primary),
            )
        elif how in ("resolve", "remove"):
            for each in [parse_key(key)] if key else sorted(txn.writes, reverse=True):
                commit_ts = txn.commit_ts if how == "resolve" else 0
                yield self.send(txn, each, ResolveIntents((each,), txn.txn_id, (commit_ts,), txn.start_ts))
        else:
            commit_ts = 0 if how == "abort" else txn.commit_ts
            message = PutTxnRecord(txn.primary, txn.txn_id, txn.start_ts, commit_ts, how == "commit")
            yield self.send(txn, txn.primary, message)

    def on_query(self, name: str, *keys: str) -> Iterator[str]:
        """Send CheckTxnStatus (`query T1`), QueryIntent (`query T1 x`) or ScanIntents (`query intents 12`)."""
        if name == "intents":
            yield from (each.send(ScanIntents(b"", 100, parse_ts(keys[0]))) for each in self.ranges)
            return
        txn = self.txns[name]
        if not keys:
            yield self.range_for(txn.primary).send(CheckTxnStatus(txn.primary, txn.txn_id, txn.start_ts, 0.0))
        for key in map(parse_key, keys):
            yield self.range_for(key).send(QueryIntent(key, txn.txn_id, txn.start_ts))

    def on_resend(self, name: str, *options: str) -> Iterator[str]:
        """Resend the transaction's last message.

        `stale_route` keeps the original range version, and `late` sends it after the wait-die grace period.
        """
        key, message, range_version = self.txns[name].sent[-1]
        yield self.range_for(key).send(
            message, 1.0 if "late" in options else 0.0, range_version if "stale_route" in options else None
        )

    def on_apply(self, *counts: str) -> Iterator[str]:
        """Apply all proposed entries of each range, or only the given number."""
        for each in self.ranges:
            for _ in range(min(int(counts[0]), len(each.log)) if counts else len(each.log)):
                yield each.apply()

    def on_elect(self) -> Iterator[str]:
        """Elect a new leader for each range, with a fresh low-water mark (rule L2). The logs must be applied."""
        for each in self.ranges:
            assert not each.log, "apply all entries before an election (rule L1)"
            each.elect()
            yield f"r{each.group_id} elected with low-water mark {format_ts(self.last_ts * TIMESTAMP_STEP)}"

    def on_gc(self, how: str, until: str = "0") -> Iterator[str]:
        """Run a step of a GC pass on every range: `gc min_start_ts 12`, `gc safe_point 12` or `gc collect`."""
        ts = parse_ts(until)
        commands = {
            "min_start_ts": RaiseMinStartTs(ts),
            "safe_point": RaiseSafePoint(ts),
            "collect": CollectGarbage(b"", 100),
        }
        for each in self.ranges:
            yield each.send(commands[how])

    def on_rows(self) -> Iterator[str]:
        """Print all rows of all ranges."""
        for prefix, suffix, row in self.views[0].scan(b"", b"\xff"):
            key = format_key(decode_key(prefix))
            if suffix[0] == VERSION_KIND:
                value = "-" if row[0] else row[VERSION_VALUE].decode()
                yield f"{key}@{format_ts(version_commit_ts(suffix))}={value} by {format_txn_id(row[VERSION_TXN_ID])}"
            else:
                kind = {b"\x01": "intent", b"\x02\x01": "txn record", b"\x02\x02": "rollback record"}[suffix[:2]]
                yield f"{key} {kind} {format_txn_id(row[:16] if kind == 'intent' else suffix[2:])}"
