"""Requests that share a log entry: what a leader admits in one step need not cost an entry each.

Owns how admitted requests become entries, how an entry's outcome is given back to its requests, and for how long
commands wait for company. Does not own which may share (a machine says so with `Proposal.joins`) nor what the shared
bytes are. Read next: node/replica/replica.py.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from argosy.node.base.codec import Dispatchable
from argosy.node.base.config import BATCH_WAIT_FRACTION, BATCH_WAIT_SECONDS
from argosy.node.protocol.state_machine import ApplyResult, BatchedCommand, Proposal, Request

BATCH_REQUESTS_MAX: Final = 512  # in one entry
BATCH_BYTES_MAX: Final = 256 << 10  # of their bodies, but for a single larger one

AdmittedRequest = tuple[Proposal, Request]


def build_entries(admitted: Sequence[AdmittedRequest]) -> list[tuple[bytes, Request]]:
    """(the body of an entry, what is to be answered when it is applied), in the order of admission.

    Neighbours with the same `joins` and the same span version share an entry, whose request has them as `shares`.
    """
    if len(admitted) == 1:
        return [_build_entry(admitted)]
    entries: list[tuple[bytes, Request]] = []
    batch: list[AdmittedRequest] = []
    size = 0
    for row in admitted:
        proposal, request = row
        if batch and (
            proposal.combine is not batch[0][0].combine
            or request.range_version != batch[0][1].range_version
            or size + len(request.body) > BATCH_BYTES_MAX
            or len(batch) == BATCH_REQUESTS_MAX
        ):
            entries.append(_build_entry(batch))
            batch, size = [], 0
        if proposal.combine is None:
            entries.append((proposal.header + request.body, request))
        else:
            batch.append(row)
            size += len(request.body)
    if batch:
        entries.append(_build_entry(batch))
    return entries


def _build_entry(batch: Sequence[AdmittedRequest]) -> tuple[bytes, Request]:
    proposal, first = batch[0]
    if len(batch) == 1:
        return proposal.header + first.body, first
    combine = proposal.combine
    assert combine is not None, "only what joins is gathered"
    body, joint = combine(batch)
    message: Dispatchable = joint  # type: ignore[assignment]  # Every `Joint` is a message.
    requests = [request for _, request in batch]
    return body, Request(
        first.conn_id, 0, first.group_id, first.range_version, b"", message, first.arrived_at, batch=requests
    )


def split_outcomes(request: Request, applied: ApplyResult) -> Iterable[tuple[Request, ApplyResult]]:
    """What each request of an entry is to be answered."""
    if not request.batch:
        return ((request, applied),)
    joint: BatchedCommand = request.message  # type: ignore[assignment]
    return zip(request.batch, joint.split_results(applied, request.batch), strict=True)


class BatchWindow:
    """Whom commands had better wait for before they begin, since the last proposal of their group.

    Those before them, while they are under way. Then the senders of those: who sends one after the other comes again
    as soon as he is answered, and else would find the others gone, so that two halves take turns for ever.

    1. The wait ends when as many are held as were answered and held, and at `until` in any case.
    """

    __slots__ = ("_expected_count", "_proposed_at", "_replied_at", "_reply_count", "_reply_step", "deadline")

    def __init__(self, now: float) -> None:
        self.deadline = now + BATCH_WAIT_SECONDS
        self._proposed_at = now
        self._reply_count = self._expected_count = 0
        self._replied_at = now
        self._reply_step = 0

    def on_replied(self, request: Request, now: float, step: int) -> None:
        """The requests of an entry are answered, in this step of the node.

        A message `returns` if its sender, once answered, sends the like to the same group again: what follows others
        goes to other groups too.
        """
        if request.message.expects_followup:
            self._reply_count += len(request.batch) or 1
        self._replied_at = now
        self._reply_step = step

    def should_wait(self, queued: int, in_flight: bool, now: float, step: int, incoming: int = 0) -> bool:
        """Whether so many held commands are to wait on, with those that are `coming` just now."""
        if not in_flight and self._reply_count:
            if step == self._reply_step:
                self.deadline = now
                return True  # the replies leave at the end of this step: the wait begins with the next one
            if now < self._replied_at + BATCH_WAIT_SECONDS:
                self.deadline = now + min(
                    BATCH_WAIT_SECONDS, BATCH_WAIT_FRACTION * (self._replied_at - self._proposed_at)
                )
            self._expected_count, self._reply_count = self._reply_count + queued, 0
        return now < self.deadline and (in_flight or queued + incoming < self._expected_count)
