"""The mark of a range: the small durable part of its machine, in bytes.

Owns the form. Does not own what its numbers mean (ranges/state/state_machine.py). Read next: ranges/state/state_machine.py.
"""

from struct import Struct
from typing import NamedTuple

_RANGE_STATE_FORMAT = Struct(">QQQQQQQQHH")


class RangeState(NamedTuple):
    """What a range keeps beside its rows. `frozen`, `heir`, `ended` and `absorbed` are of merges; 0: of none."""

    start: bytes
    end: bytes
    range_version: int = 1
    min_start_ts: int = 0
    safe_point: int = 0
    size: int = 0
    frozen_merge_id: int = 0
    merge_target: int = 0
    finished_merge_id: int = 0
    committed_merge_id: int = 0

    def pack(self) -> bytes:
        """As it is stored."""
        start, end, *numbers = self
        return _RANGE_STATE_FORMAT.pack(*numbers, len(start), len(end)) + start + end


def unpack_range_state(data: bytes) -> RangeState:
    """A mark that was stored."""
    *numbers, first, last = _RANGE_STATE_FORMAT.unpack_from(data)
    keys = data[_RANGE_STATE_FORMAT.size :]
    assert len(keys) == first + last, f"a range's mark is {len(data)} bytes long: expected another length"
    return RangeState(keys[:first], keys[first:], *numbers)
