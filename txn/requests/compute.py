"""The query that runs a program over the values of a span on the range that holds them (txn/protocol/programs.py).

The span is read in *slices*. Each is one page of a scan, evaluated in one step by rules R1 to R4. While the result
stays small, the request parks after a slice and continues in a later step, so one reply covers many slices.
"""

from dataclasses import dataclass
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.config import KEYS_SCANNED_PER_STEP
from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.base.permissions import Permission
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_ROWS_MAX
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.config import COMPUTE_SECONDS_MAX, COMPUTE_SLICES_MAX, PROGRAM_BYTES_MAX
from argosy.txn.protocol.programs import PROGRAM_LOADERS, Declined, ProgramRun
from argosy.txn.protocol.replies import BelowSafePoint, ComputeResponse
from argosy.txn.protocol.validation import are_non_negative, are_valid_spans, require
from argosy.txn.requests.shapes import ReadsSpan, SnapshotQuery
lazy from argosy.txn.evaluation.blocks import SliceReader
lazy from argosy.txn.evaluation.values import ValueScan

_NEXT_STEP = Wait("next slice", None, 0.0)


@dataclass(slots=True)
class _Progress:
    """The state of a request between its slices. `run` has processed the keys below `position`."""

    run: ProgramRun
    read_ts: int
    position: bytes
    slices: int = 0
    row_count: int = 0


class ComputeRequest(ReadsSpan, SnapshotQuery, KeyedRequest, Message, frozen=True, tag=Tag.COMPUTE_REQUEST):
    """A run of `program` over the values in [start, end) at `read_ts`. If that is 0, the node fetches a timestamp.

    The request covers at most `slices` slices of `limit` rows (0 for the default), and ends with the range.

    Replies: ComputeResponse or BelowSafePoint.
    """

    start: bytes
    end: bytes
    program: bytes
    arguments: bytes
    limit: int
    slices: int
    read_ts: int
    is_long: ClassVar[bool] = True
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields. The program is validated when it is loaded."""
        require(are_valid_spans(((self.start, self.end),)), "a computation has an invalid start or end key")
        require(self.start < self.end, "a computation's start key must be below its end key")
        require(are_non_negative(self.read_ts, self.limit), "a computation has a negative timestamp or limit")
        require(0 < self.slices <= COMPUTE_SLICES_MAX, f"a computation must have 1 to {COMPUTE_SLICES_MAX} slices")
        require(
            max(len(self.program), len(self.arguments)) <= PROGRAM_BYTES_MAX,
            f"a program and its arguments can have at most {PROGRAM_BYTES_MAX} bytes each",
        )

    def next_footprint(self, machine: RangeStateMachine, request: Request) -> Footprint:
        """Return the rows of the next slice."""
        start = self.start if request.progress is None else request.progress.position
        return Footprint(windows=(ScanWindow(start, self.end, self.limit),))

    def clip_to_range(self, machine: RangeStateMachine) -> tuple[bytes, bytes]:
        """Return the part of the span that lies in this range."""
        return self.start, min(self.end, machine.end)

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Process the next slice on the leader. After a split or merge, the request is rejected before it gets here."""
        try:
            return self._read_slice(machine, request, now)
        except Declined as error:
            return Answer(self._decline(request, error))

    def read_applied(self, machine: RangeStateMachine, request: Request) -> ComputeResponse | None:
        """Process one slice of applied data, for a follower read (rule R4). Returns None if an intent blocks it."""
        try:
            progress = self._begin(request)
            scan, covered_end = self._scan(machine, request, progress)
            if scan.intent is not None:
                return None
            _advance(progress, scan, covered_end)
            return self._response(progress)
        except Declined as error:
            return self._decline(request, error)

    def _read_slice(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        progress: _Progress = request.progress or self._begin(request)
        if progress.read_ts < machine.read_floor:
            return Answer(BelowSafePoint(machine.read_floor))
        scan, covered_end = self._scan(machine, request, progress)
        wait = check_writes(machine, scan, progress.position, covered_end, progress.read_ts)
        if wait is not None:
            # A request that has a result does not hold it during a wait, which may be long.
            return Answer(self._response(progress)) if progress.slices else wait
        _advance(progress, scan, covered_end)
        is_late = now - request.arrived_at >= COMPUTE_SECONDS_MAX
        if scan.resume_key is None or progress.run.is_full or progress.slices == self.slices or is_late:
            return Answer(self._response(progress))
        request.progress = progress
        return _NEXT_STEP

    def _begin(self, request: Request) -> _Progress:
        load = PROGRAM_LOADERS.get(self.start[:1])
        if load is None:
            raise Declined("this key space has no programs")
        return _Progress(load(self.program, self.arguments), self.read_ts or request.ts, self.start)

    def _scan(self, machine: RangeStateMachine, request: Request, progress: _Progress) -> tuple["ValueScan", bytes]:
        """Scan the next slice, and return it with the end of the part that it covers."""
        run, last = progress.run, min(self.end, machine.end)
        rows_max = min(run.rows_max, SCAN_ROWS_MAX)
        limit, bytes_max = min(self.limit or rows_max, rows_max), min(run.bytes_max, SCAN_BYTES_MAX)
        scan = SliceReader(machine, progress.position, last, progress.read_ts, limit, bytes_max, run.columns).read()
        # A costly program has smaller slices, each of which uses up a step's budget like a full page.
        if scan.decoded is not None:
            share = max(scan.count / run.rows_max, scan.decoded.text_length / bytes_max)
            scan.keys_scanned += 2 * min(run.fetches_max, scan.count)
        elif run.columns == ():  # The values are only counted.
            share = scan.count / run.rows_max
        elif (share := scan.count / rows_max) < 1:
            share = max(share, sum(map(len, scan.values)) / bytes_max)
        work = max(scan.keys_scanned, int(min(share, 1.0) * SCAN_ROWS_MAX))
        request.keys_scanned = work + (0 if progress.slices else run.setup_work)
        return scan, scan.resume_key or last

    def _response(self, progress: _Progress) -> ComputeResponse:
        return ComputeResponse(progress.read_ts, progress.run.result(), progress.row_count, progress.position)

    def _decline(self, request: Request, error: Declined) -> ComputeResponse:
        request.keys_scanned = KEYS_SCANNED_PER_STEP  # The work until the failure is unknown.
        return ComputeResponse(self.read_ts or request.ts, None, 0, self.start, str(error))


def check_writes(machine: RangeStateMachine, scan: "ValueScan", first: bytes, last: bytes, read_ts: int) -> Wait | None:
    """Apply rules R1 to R3 to a slice. Returns the wait that they require, if any."""
    leader_state = machine.active_leader_state
    blocked = leader_state.first_blocked_key(first, last, read_ts)
    if blocked is not None:
        return machine.wait_for_write(blocked)
    leader_state.record_span_read(first, last, read_ts)
    return None if scan.intent is None else machine.wait_to_read(scan.intent, read_ts)


def _advance(progress: _Progress, scan: "ValueScan", covered_end: bytes) -> None:
    progress.run.add(scan.decoded or scan.values)
    progress.position = covered_end
    progress.slices += 1
    progress.row_count += scan.count
