"""The online consistency check of one group, which verifies each replica's stored rows and compares the replicas."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from argosy.node.base.coroutine import Coro, Gather, Send, Sleep
from argosy.node.protocol.messages import GroupNotFound
from argosy.node.protocol.scrub_messages import CompareReplicas, CompareReplicasResponse, VerifyRows, VerifyRowsResponse

VERIFY_TIMEOUT_SECONDS = 5.0  # for one node to answer one request
VERIFY_ATTEMPTS = 2
VERIFY_PAUSE_SECONDS = 0.01  # This is about as long as a request takes, so a check uses half of a core at most.

CallLeader = Callable[[Any], Coro[Any]]  # Sends a request to the group's leader, and returns the reply or None.


@dataclass(slots=True)
class GroupCheckResult:
    """The outcome of checking one group.

    `corrupt` and `unchecked` map nodes to the reason. `diverged` lists the nodes whose rows differ from a majority's,
    and `inconsistent` those that differ from each other without a majority. `compared` is True if a majority agrees.
    """

    rows: int = 0
    corrupt: dict[int, str] = field(default_factory=dict)
    unchecked: dict[int, str] = field(default_factory=dict)
    diverged: tuple[int, ...] = ()
    inconsistent: tuple[int, ...] = ()
    compared: bool = False

    @property
    def damaged(self) -> bool:
        """Whether damage was found."""
        return bool(self.corrupt or self.diverged or self.inconsistent)


def check_group(group_id: int, nodes: Sequence[int], call_leader: CallLeader) -> Coro[GroupCheckResult]:
    """Check the replicas of a group on the given nodes.

    The comparison is skipped if a replica is corrupt, because its node is about to restart.
    """
    result = GroupCheckResult()
    yield from Gather(tuple([_verify_replica(group_id, node, result) for node in nodes]))
    if result.corrupt:
        return result
    comparison = yield from call_leader(CompareReplicas())
    if type(comparison) is not CompareReplicasResponse:
        for node in nodes:
            result.unchecked.setdefault(node, "no leader compared the replicas")
        return result
    result.compared = bool(comparison.agreeing)
    if result.compared:
        result.diverged = comparison.differing
    else:
        result.inconsistent = comparison.differing
    for node in nodes:
        if node not in comparison.agreeing and node not in comparison.differing:
            result.unchecked.setdefault(node, "its replica could not be compared with a majority")
    return result


def _verify_replica(group_id: int, node: int, result: GroupCheckResult) -> Coro[None]:
    start: bytes | None = b""
    rows = failures = 0
    while start is not None:
        reply = yield Send(node, group_id, 0, VerifyRows(start), VERIFY_TIMEOUT_SECONDS)
        if type(reply) is VerifyRowsResponse:
            start, rows, failures = reply.resume, rows + reply.rows, 0
            if reply.problem:
                result.corrupt[node] = reply.problem
        elif type(reply) is GroupNotFound:
            result.unchecked[node] = "it holds no rows of this range at the moment"
            return
        elif (failures := failures + 1) == VERIFY_ATTEMPTS:
            result.unchecked[node] = "it did not respond"
            return
        if start is not None:
            yield Sleep(VERIFY_PAUSE_SECONDS)
    result.rows = max(result.rows, rows)
