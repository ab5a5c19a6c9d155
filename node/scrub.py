"""The background scrub of a node, and the services behind `argosy check`.

The scrub has two independent parts. Each node verifies its own stored rows against their checksums and digests. Each
leader also compares the replicas of its groups, which finds damage that passes every local check, such as a wrong
value that was written with a right checksum. It appends a checkpoint entry, and each replica computes the digest of
its rows when it applies that entry, so all digests describe the same log index even while writes go on.

A replica that differs from a majority is quarantined. If there is no majority, the group is only reported.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, cast

from node.btree import KEYS_END
from node.errors import CorruptionError
from node.flow import Flow, Gather, Send, Sleep
from node.group import Group
from node.machine import Request
from node.messages import Busy, Done, NoGroup
from node.ports import Digested
from node.raft.membership import members
from node.raft.messages import Checkpoint, Configuration, Member
from node.raft.quorum import agreed
from node.scrub_messages import (
    CompareReplicas,
    Comparison,
    ComparisonResult,
    DigestResponse,
    GetDigest,
    RowsVerified,
    VerifyRows,
)

if TYPE_CHECKING:
    from node.host import Host

FIRST_PASS_SECONDS: Final = 5.0  # from the start of a node to its first pass over its rows
SEGMENTS_PER_STEP: Final = 4  # of the background pass, which takes about 1 % of a core with the pause below
STEP_PAUSE_SECONDS: Final = 0.5
COMPARISONS_PER_PERIOD: Final = 720  # at most, per node, because each one makes every replica commit its state
SEGMENTS_PER_REQUEST: Final = 16
DIGEST_SECONDS: Final = 3.0  # for a replica to apply the checkpoint and commit it
DIGEST_POLL_SECONDS: Final = 0.02
DIGESTS_KEPT_MAX: Final = 64
PROBLEM_CHARACTERS_MAX: Final = 512

Digests = dict[Member, tuple[int, ...]]


class Scrubber:
    """Verifies the rows of one node, and compares the replicas of the groups that it leads."""

    def __init__(self, host: "Host") -> None:
        self._host = host
        self._digests: dict[tuple[int, int], tuple[int, ...]] = {}  # the latest ones, by group and index
        self._inconsistent: set[int] = set()

    def services(self) -> dict[type, Callable[[Request], Flow[Any]]]:
        """Return the handler of each request."""
        return {
            VerifyRows: lambda request: _at_once(self._verify_rows, request),
            GetDigest: lambda request: _at_once(self._get_digest, request),
            ComparisonResult: lambda request: _at_once(self._take_result, request),
            CompareReplicas: lambda request: self.compare(request.group),
        }

    def inconsistent(self) -> list[int]:
        """Return the groups of this node whose replicas differed without a majority at the last comparison."""
        self._inconsistent.intersection_update(self._host.replicas.groups if self._inconsistent else ())
        return sorted(self._inconsistent)

    # -- background tasks ----------------------------------------------------------------------------------------

    def verify_forever(self) -> Flow[None]:
        """Verify all stored rows shortly after the start, and again after each period."""
        period = self._host.settings.scrub_seconds
        yield Sleep(min(FIRST_PASS_SECONDS, period))
        while True:
            key = b""
            while key < KEYS_END:
                try:
                    key, _ = self._host.state.verify(key, KEYS_END, SEGMENTS_PER_STEP)
                except CorruptionError:
                    return  # The state store stops the node.
                yield Sleep(STEP_PAUSE_SECONDS)
            yield Sleep(period)

    def compare_forever(self) -> Flow[None]:
        """After each period, compare the replicas of every group that this node leads."""
        period, groups = self._host.settings.scrub_seconds, self._host.replicas.groups
        while True:
            yield Sleep(period)
            for number in [number for number, each in groups.items() if each.leading]:
                if number in groups and len(groups[number].raft.configuration.voters) > 1:
                    yield from self.compare(number)
                    yield Sleep(period / COMPARISONS_PER_PERIOD)

    # -- the leader's side ---------------------------------------------------------------------------------------

    def compare(self, number: int) -> Flow[Any]:
        """Compare the replicas of a group that this node leads, and send each one the result."""
        host = self._host
        group = host.replicas.groups.get(number)
        if group is None:
            return NoGroup(number)
        host.touch(group)
        if not group.leading or group.follows:
            return group.not_leader()
        if not group.raft.accepts_proposals or host.short():
            return Busy(host.short())
        group.raft.step(Checkpoint())
        configuration, index = group.raft.configuration, group.raft.log.last_index
        everyone = members(configuration)
        answers = yield from Gather(tuple([self._fetch(number, each, index) for each in everyone]))
        digests = {each: digest for each, digest in zip(everyone, answers, strict=True) if digest}
        found = judge(configuration, digests)
        if found.agreeing or found.differing:
            yield from Gather(tuple([_result(number, each, found) for each in digests]))
        return found

    def _fetch(self, number: int, member: Member, index: int) -> Flow[tuple[int, ...]]:
        """Poll a member for its digest. Returns an empty one if it has none in time."""
        host = self._host
        until = host.now + DIGEST_SECONDS
        while host.now < until and (member.node == host.identity.node or member.node in host.outbox.link_of):
            yield Sleep(DIGEST_POLL_SECONDS)
            reply = yield Send(member.node, number, 0, GetDigest(member.replica, index), DIGEST_SECONDS)
            if type(reply) is not DigestResponse:
                break
            if reply.digest:
                return reply.digest
        return ()

    # -- every replica's side ------------------------------------------------------------------------------------

    def digested(self, event: Digested) -> None:
        """Keep a digest for the leader to fetch."""
        self._digests[event.group, event.applied] = event.digest
        if len(self._digests) > DIGESTS_KEPT_MAX:
            del self._digests[next(iter(self._digests))]

    def _replica(self, request: Request) -> Group | None:
        group = self._host.replicas.groups.get(request.group)
        return (
            group
            if group is not None and group.replica == cast(GetDigest | ComparisonResult, request.message).replica
            else None
        )

    def _get_digest(self, request: Request) -> Any:
        if self._replica(request) is None:
            return NoGroup(request.group)
        return DigestResponse(self._digests.get((request.group, cast(GetDigest, request.message).index), ()))

    def _take_result(self, request: Request) -> Any:
        result = cast(ComparisonResult, request.message)
        if self._replica(request) is None:
            return NoGroup(request.group)
        if result.inconsistent:
            self._inconsistent.add(request.group)
        else:
            self._inconsistent.discard(request.group)
        if result.diverged:
            self._host.state.condemn(request.group, result.replica)
        return Done()

    def _verify_rows(self, request: Request) -> Any:
        group = self._host.replicas.groups.get(request.group)
        if group is None or group.machine is None:
            return NoGroup(request.group)
        first, last = group.machine.span()
        try:
            end, rows = self._host.state.verify(
                max(first, cast(VerifyRows, request.message).start), last, SEGMENTS_PER_REQUEST
            )
        except CorruptionError as error:
            return RowsVerified(0, None, error.problem[:PROBLEM_CHARACTERS_MAX])
        return RowsVerified(rows, end if end < last else None)


def judge(configuration: Configuration, digests: Digests) -> Comparison:
    """Decide which members agree, given the digests of those that answered."""
    missing = _nodes([each for each in members(configuration) if each not in digests])
    distinct = sorted(set(digests.values()))
    for digest in distinct:
        same = [each for each in digests if digests[each] == digest]
        if agreed(configuration, same.__contains__):
            return Comparison(_nodes(same), _nodes([each for each in digests if each not in same]), missing)
    return Comparison((), _nodes(list(digests)) if len(distinct) > 1 else (), missing)


def _nodes(some: list[Member]) -> tuple[int, ...]:
    return tuple(sorted([each.node for each in some]))


def _result(number: int, member: Member, found: Comparison) -> Send:
    decided = bool(found.agreeing)
    result = ComparisonResult(member.replica, decided and member.node in found.differing, not decided)
    return Send(member.node, number, 0, result, DIGEST_SECONDS)


def _at_once(handler: Callable[[Request], Any], request: Request) -> Flow[Any]:
    """Run a handler that never waits as a coroutine."""
    return handler(request)
    yield
