"""Checks one group of a running cluster: verifies the stored rows of each replica, and compares the replicas."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from node.flow import Flow, Gather, Send, Sleep
from node.messages import NoGroup
from node.scrub_messages import CompareReplicas, Comparison, RowsVerified, VerifyRows

VERIFY_SECONDS = 5.0  # for one node to answer one request
VERIFY_TRIES = 2
VERIFY_PAUSE_SECONDS = 0.01  # This is about as long as a request takes, so a check uses half of a core at most.

AskLeader = Callable[[Any], Flow[Any]]  # It sends a request to the group's leader, and returns the reply or None.


@dataclass(slots=True)
class Findings:
    """The outcome of checking one group.

    `corrupt` and `unchecked` map nodes to the reason. `diverged` are the nodes whose rows differ from a majority's, and
    `inconsistent` those that differ from each other without a majority. `compared` says that a majority agrees.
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


def check_group(group: int, nodes: Sequence[int], ask_leader: AskLeader) -> Flow[Findings]:
    """Check the replicas of a group on the given nodes.

    The comparison is left out once a replica is corrupt, because its node is about to restart.
    """
    found = Findings()
    yield from Gather(tuple([_verify(group, node, found) for node in nodes]))
    if found.corrupt:
        return found
    comparison = yield from ask_leader(CompareReplicas())
    if type(comparison) is not Comparison:
        for node in nodes:
            found.unchecked.setdefault(node, "no leader compared the replicas")
        return found
    found.compared = bool(comparison.agreeing)
    if found.compared:
        found.diverged = comparison.differing
    else:
        found.inconsistent = comparison.differing
    for node in nodes:
        if node not in comparison.agreeing and node not in comparison.differing:
            found.unchecked.setdefault(node, "its replica could not be compared with a majority")
    return found


def _verify(group: int, node: int, found: Findings) -> Flow[None]:
    start: bytes | None = b""
    rows = failures = 0
    while start is not None:
        reply = yield Send(node, group, 0, VerifyRows(start), VERIFY_SECONDS)
        if type(reply) is RowsVerified:
            start, rows, failures = reply.resume, rows + reply.rows, 0
            if reply.problem:
                found.corrupt[node] = reply.problem
        elif type(reply) is NoGroup:
            found.unchecked[node] = "it holds no rows of this range at the moment"
            return
        elif (failures := failures + 1) == VERIFY_TRIES:
            found.unchecked[node] = "it did not respond"
            return
        if start is not None:
            yield Sleep(VERIFY_PAUSE_SECONDS)
    found.rows = max(found.rows, rows)
