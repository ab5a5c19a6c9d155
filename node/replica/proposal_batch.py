"""Proposal batching, which puts several commands that a leader admits in one step into one log entry.

The state machine decides which commands can share an entry, and how that entry is encoded, through `Proposal.combine`.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from argosy.node.base.codec import Dispatchable
from argosy.node.base.config import BATCH_WAIT_FRACTION, BATCH_WAIT_SECONDS
from argosy.node.protocol.state_machine import ApplyResult, BatchedCommand, Proposal, Request

BATCH_REQUESTS_MAX: Final = 512  # Per entry.
BATCH_BYTES_MAX: Final = 256 << 10  # The total size of the request bodies. A single request may be larger.

AdmittedRequest = tuple[Proposal, Request]


def build_entries(admitted: Sequence[AdmittedRequest]) -> list[tuple[bytes, Request]]:
    """Return the body of each log entry and the request to answer when it is applied, in order of admission.

    Consecutive requests with the same `combine` function and range version share an entry. The request returned for
    such an entry lists them in its `batch` field.
    """
    entries: list[tuple[bytes, Request]] = []
    batch: list[AdmittedRequest] = []
    size = 0
    for item in admitted:
        proposal, request = item
        if batch and (
            proposal.combine is not batch[0][0].combine
            or request.range_version != batch[0][1].range_version
            or size + len(request.body) > BATCH_BYTES_MAX
            or len(batch) == BATCH_REQUESTS_MAX
        ):
            entries.append(build_entry(batch))
            batch, size = [], 0
        if proposal.combine is None:
            entries.append((proposal.header + (proposal.body or request.body), request))
        else:
            batch.append(item)
            size += len(request.body)
    if batch:
        entries.append(build_entry(batch))
    return entries


def build_entry(batch: Sequence[AdmittedRequest]) -> tuple[bytes, Request]:
    """Return the body and the request of one entry, for a single request or for several that can share it."""
    proposal, first = batch[0]
    if len(batch) == 1:
        return proposal.header + (proposal.body or first.body), first
    combine = proposal.combine
    assert combine is not None, "a batch of several requests must have a combine function"
    body, command = combine(batch)
    message: Dispatchable = command  # type: ignore[assignment]  # Every `BatchedCommand` is a message.
    requests = [request for _, request in batch]
    return body, Request(
        first.conn_id, 0, first.group_id, first.range_version, b"", message, first.arrived_at, batch=requests
    )


def split_outcomes(request: Request, applied: ApplyResult) -> Iterable[tuple[Request, ApplyResult]]:
    """Pair each request of an applied entry with its own result."""
    if not request.batch:
        return ((request, applied),)
    command: BatchedCommand = request.message  # type: ignore[assignment]
    return zip(request.batch, command.split_results(applied, request.batch), strict=True)


class BatchWindow:
    """A short delay that lets a group's new commands share one log entry. Each proposal has its own window.

    The window of a single command opens only if another arrives while it is in flight. Most never need one.

    Commands wait while the previous proposal is in flight, and then for the clients of that proposal to send their next
    commands. Without the second wait, sequential clients split into two alternating groups and a batch holds only half
    of them.

    The wait ends when the queue has grown by as many commands as were answered, and at `deadline` at the latest.
    """

    __slots__ = ("_expected_count", "_proposed_at", "_replied_at", "_reply_count", "_reply_step", "deadline")

    def __init__(self, now: float) -> None:
        self.deadline = now + BATCH_WAIT_SECONDS
        self._proposed_at = now
        self._reply_count = self._expected_count = 0
        self._replied_at = now
        self._reply_step = 0

    def on_replied(self, request: Request, now: float, step: int) -> None:
        """Record that the requests of an entry were answered in this step.

        Only messages with `expects_followup` are counted. After any other message, the client's next request may go to
        a different group.
        """
        if request.message.expects_followup:
            self._reply_count += len(request.batch) or 1
        self._replied_at = now
        self._reply_step = step

    def should_wait(self, queued: int, in_flight: bool, now: float, step: int, incoming: int = 0) -> bool:
        """Return whether the `queued` commands, and the `incoming` ones that are just arriving, should keep waiting."""
        if not in_flight and self._reply_count:
            if step == self._reply_step:
                self.deadline = now
                return True  # The replies are sent at the end of this step, so the wait starts with the next one.
            if now < self._replied_at + BATCH_WAIT_SECONDS:
                self.deadline = now + min(
                    BATCH_WAIT_SECONDS, BATCH_WAIT_FRACTION * (self._replied_at - self._proposed_at)
                )
            self._expected_count, self._reply_count = self._reply_count + queued, 0
        return now < self.deadline and (in_flight or queued + incoming < self._expected_count)
