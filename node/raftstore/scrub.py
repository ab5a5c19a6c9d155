"""The background scrub of a node, and the services behind `argosy check`.

The scrub has two independent parts. Each node verifies its own stored rows against their checksums and digests. Each
leader also compares the replicas of its groups, which finds damage that passes every local check, such as a wrong
value that was written with a right checksum. It appends a checkpoint entry, and each replica computes the digest of
its rows when it applies that entry, so all digests describe the same log index even while writes go on.

A replica that differs from a majority is quarantined. If there is no majority, the group is only reported.
"""

from collections.abc import Callable
from typing import Any, Final, cast

from argosy.node.base.coroutine import Coro, Gather, Send, Sleep
from argosy.node.base.errors import CorruptionError
from argosy.node.protocol.events import DigestComputed
from argosy.node.protocol.messages import Busy, Done, GroupNotFound
from argosy.node.protocol.scrub_messages import (
    CompareReplicas,
    CompareReplicasResponse,
    DigestResponse,
    GetDigest,
    ReportComparison,
    VerifyRows,
    VerifyRowsResponse,
)
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.membership import all_members
from argosy.node.raft.messages import Checkpoint, Configuration, Member
from argosy.node.raft.quorum import has_quorum
from argosy.node.replica.replica import Replica
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.state.digests import SEGMENT_BYTES_MAX, SEGMENT_ROWS_MAX
lazy from argosy.node.base.footprint import Footprint, ScanWindow
lazy from argosy.node.raftstore.store import Store

FIRST_PASS_SECONDS: Final = 5.0  # The delay between a node's start and its first pass over its rows.
FIRST_PASS_POLL_SECONDS: Final = 0.05
SEGMENTS_PER_STEP: Final = 4  # With the pause below, the background pass takes about 1% of a core.
SHORTAGE_PAUSE_SECONDS: Final = 5.0  # A step that has run out of memory is repeated after this time.
STEP_PAUSE_SECONDS: Final = 0.5
COMPARISONS_PER_PERIOD: Final = 720  # The limit per node. Each comparison makes every replica commit its state.
SEGMENTS_PER_REQUEST: Final = 16
DIGEST_TIMEOUT_SECONDS: Final = 3.0  # The time for a replica to apply the checkpoint entry and commit it.
DIGEST_POLL_SECONDS: Final = 0.02
DIGESTS_KEPT_MAX: Final = 64
PROBLEM_CHARACTERS_MAX: Final = 512

MemberDigests = dict[Member, tuple[int, ...]]


class Scrubber:
    """Verifies the rows of one node, and compares the replicas of the groups that it leads."""

    def __init__(self, store: "Store") -> None:
        self._store = store
        self._digests: dict[tuple[int, int], tuple[int, ...]] = {}  # The latest digests, by group and log index.
        self._inconsistent: set[int] = set()

    def services(self) -> dict[type, Callable[[Request], Coro[Any]]]:
        """Return the handler of each request."""
        return {
            VerifyRows: lambda request: _as_coroutine(self._verify_rows, request),
            GetDigest: lambda request: _as_coroutine(self._get_digest, request),
            ReportComparison: lambda request: _as_coroutine(self._handle_result, request),
            CompareReplicas: lambda request: self.compare(request.group_id),
        }

    def inconsistent_groups(self) -> list[int]:
        """Return the groups of this node whose replicas differed without a majority at the last comparison."""
        self._inconsistent.intersection_update(self._store.replicas.by_group if self._inconsistent else ())
        return sorted(self._inconsistent)

    # -- background tasks ----------------------------------------------------------------------------------------

    def verify_forever(self) -> Coro[None]:
        """Verify all stored rows shortly after the start, and again after each period."""
        period = self._store.settings.scrub_seconds
        state = self._store.state
        if not state.is_verifying():
            yield Sleep(min(FIRST_PASS_SECONDS, period))
        key = b""
        try:
            while state.is_warming():
                key = state.advance_first_pass()
                yield Sleep(FIRST_PASS_POLL_SECONDS)
            while True:
                yield from self._verify_slowly(key)
                key = b""
                yield Sleep(period)
        except CorruptionError:
            return  # The state store stops the node.

    def _verify_slowly(self, key: bytes) -> Coro[None]:
        """Verify the rows from a key on, in small steps that do not wait for the disk in the event loop."""
        store = self._store
        while key < KEYS_END:
            window = ScanWindow(
                key, KEYS_END, SEGMENTS_PER_STEP * SEGMENT_ROWS_MAX, SEGMENTS_PER_STEP * SEGMENT_BYTES_MAX
            )
            yield from store.page_waits.until_cached(Footprint(windows=(window,)))
            try:
                key, _ = store.state.verify(key, KEYS_END, SEGMENTS_PER_STEP)
            except MemoryError:
                yield Sleep(SHORTAGE_PAUSE_SECONDS)
            yield Sleep(STEP_PAUSE_SECONDS)

    def compare_forever(self) -> Coro[None]:
        """After each period, compare the replicas of every group that this node leads."""
        period, replicas = self._store.settings.scrub_seconds, self._store.replicas.by_group
        while True:
            yield Sleep(period)
            for group_id in [group_id for group_id, each in replicas.items() if each.leader_term]:
                if group_id in replicas and len(replicas[group_id].raft.configuration.voters) > 1:
                    yield from self.compare(group_id)
                    yield Sleep(period / COMPARISONS_PER_PERIOD)

    # -- the leader's side ---------------------------------------------------------------------------------------

    def compare(self, group_id: int) -> Coro[Any]:
        """Compare the replicas of a group that this node leads, and send each one the result."""
        store = self._store
        replica = store.replicas.by_group.get(group_id)
        if replica is None:
            return GroupNotFound(group_id)
        store.schedule(replica)
        if not replica.leader_term or replica.is_follower:
            return replica.not_leader_reply()
        if not replica.raft.accepts_proposals or store.write_stall_reason():
            return Busy(store.write_stall_reason())
        replica.raft.step(Checkpoint())
        configuration, index = replica.raft.configuration, replica.raft.log.last_index
        members = all_members(configuration)
        results = yield from Gather(tuple([self._fetch_digest(group_id, each, index) for each in members]))
        digests = {each: digest for each, digest in zip(members, results, strict=True) if digest}
        comparison = compare_digests(configuration, digests)
        if comparison.agreeing or comparison.differing:
            yield from Gather(tuple([_send_result(group_id, each, comparison) for each in digests]))
        return comparison

    def _fetch_digest(self, group_id: int, member: Member, index: int) -> Coro[tuple[int, ...]]:
        """Poll a member for its digest. Returns an empty one if it has none in time."""
        store = self._store
        deadline = store.now + DIGEST_TIMEOUT_SECONDS
        while store.now < deadline and (
            member.node == store.identity.node or member.node in store.outbox.connection_by_node
        ):
            yield Sleep(DIGEST_POLL_SECONDS)
            reply = yield Send(member.node, group_id, 0, GetDigest(member.replica_id, index), DIGEST_TIMEOUT_SECONDS)
            if type(reply) is not DigestResponse:
                break
            if reply.digest:
                return reply.digest
        return ()

    # -- every replica's side ------------------------------------------------------------------------------------

    def on_digest(self, event: DigestComputed) -> None:
        """Keep a digest for the leader to fetch."""
        self._digests[event.group_id, event.applied] = event.digest
        if len(self._digests) > DIGESTS_KEPT_MAX:
            del self._digests[next(iter(self._digests))]

    def _target_replica(self, request: Request) -> Replica | None:
        replica = self._store.replicas.by_group.get(request.group_id)
        return (
            replica
            if replica is not None
            and replica.replica_id == cast(GetDigest | ReportComparison, request.message).replica_id
            else None
        )

    def _get_digest(self, request: Request) -> Any:
        if self._target_replica(request) is None:
            return GroupNotFound(request.group_id)
        return DigestResponse(self._digests.get((request.group_id, cast(GetDigest, request.message).index), ()))

    def _handle_result(self, request: Request) -> Any:
        result = cast(ReportComparison, request.message)
        if self._target_replica(request) is None:
            return GroupNotFound(request.group_id)
        if result.inconsistent:
            self._inconsistent.add(request.group_id)
        else:
            self._inconsistent.discard(request.group_id)
        if result.diverged:
            self._store.state.mark_diverged(request.group_id, result.replica_id)
        return Done()

    def _verify_rows(self, request: Request) -> Any:
        replica = self._store.replicas.by_group.get(request.group_id)
        if replica is None or replica.machine is None:
            return GroupNotFound(request.group_id)
        first, last = replica.machine.span()
        try:
            end, rows = self._store.state.verify(
                max(first, cast(VerifyRows, request.message).start), last, SEGMENTS_PER_REQUEST
            )
        except CorruptionError as error:
            return VerifyRowsResponse(0, None, error.problem[:PROBLEM_CHARACTERS_MAX])
        return VerifyRowsResponse(rows, end if end < last else None)


def compare_digests(configuration: Configuration, digests: MemberDigests) -> CompareReplicasResponse:
    """Decide which members agree, given the digests of those that answered."""
    missing = _sorted_nodes([each for each in all_members(configuration) if each not in digests])
    distinct = sorted(set(digests.values()))
    for digest in distinct:
        same = [each for each in digests if digests[each] == digest]
        if has_quorum(configuration, same.__contains__):
            return CompareReplicasResponse(
                _sorted_nodes(same), _sorted_nodes([each for each in digests if each not in same]), missing
            )
    return CompareReplicasResponse((), _sorted_nodes(list(digests)) if len(distinct) > 1 else (), missing)


def _sorted_nodes(subset: list[Member]) -> tuple[int, ...]:
    return tuple(sorted([each.node for each in subset]))


def _send_result(group_id: int, member: Member, comparison: CompareReplicasResponse) -> Send:
    decided = bool(comparison.agreeing)
    result = ReportComparison(member.replica_id, decided and member.node in comparison.differing, not decided)
    return Send(member.node, group_id, 0, result, DIGEST_TIMEOUT_SECONDS)


def _as_coroutine(handler: Callable[[Request], Any], request: Request) -> Coro[Any]:
    """Run a handler that never waits as a coroutine."""
    return handler(request)
    yield
