"""What lies before a replica: its requests by what they wait for, and what is to be applied.

Owns the containers, which are there only while one of them holds something: ten thousand sleeping groups have ten
each, and an empty set takes 216 bytes. Does not own what moves requests between them (node/replica/replica.py).
"""

from collections.abc import Hashable, Sequence
from typing import Any

from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import Entry
from argosy.node.replica.proposal_batch import AdmittedRequest


class PendingRequests:
    """Made when a group first needs one of these (`Group.desk`), gone when it sleeps and all are empty."""

    __slots__ = (
        "apply_queue",
        "config_changes",
        "node_by_replica",
        "park_deadlines",
        "parked",
        "proposed",
        "queued_reads",
        "reads_by_round",
        "running_tokens",
        "unproposed",
    )  # fmt: skip

    def __init__(self) -> None:
        # replica -> node, of those that were heard or looked for since it last slept
        self.node_by_replica: dict[int, int] = {}
        self.proposed: dict[int, Request] = {}
        self.apply_queue: list[tuple[int, Sequence[Entry]]] = []  # committed entries that are not applied yet
        self.unproposed: list[AdmittedRequest] = []
        self.queued_reads: list[Request] = []
        self.reads_by_round: dict[int, list[Request]] = {}
        self.parked: dict[Hashable, list[tuple[Request, Any]]] = {}
        self.park_deadlines: dict[Hashable, float] = {}  # when the next one of each token that is parked on rings
        self.running_tokens: set[Hashable] = set()
        self.config_changes: dict[int, list[Request]] = {}  # changes under way, by the version of their configuration

    def is_empty(self) -> bool:
        """Would nothing be lost without it?"""
        in_use = self.node_by_replica or self.proposed or self.apply_queue or self.unproposed or self.queued_reads
        return not (
            in_use
            or self.reads_by_round
            or self.parked
            or self.park_deadlines
            or self.running_tokens
            or self.config_changes
        )
