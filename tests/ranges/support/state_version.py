"""A check that every change to a range's durable state raises `state_version`, which triggers its persistence."""

from collections.abc import Iterator
from contextlib import contextmanager

from argosy.ranges.state.state_machine import RangeStateMachine


@contextmanager
def assert_state_versioned(machine: RangeStateMachine) -> Iterator[None]:
    """Assert that `state_version` changes if the block changes a durable field."""
    before, state_version = _durable_fields(machine), machine.state_version
    yield
    assert before == _durable_fields(machine) or state_version != machine.state_version, (
        "the durable state changed but state_version did not, so the change would not be persisted"
    )


def _durable_fields(machine: RangeStateMachine) -> tuple[object, ...]:
    bounds = machine.start, machine.end, machine.range_version, machine.min_start_ts, machine.safe_point
    return *bounds, machine.frozen_merge_id, machine.merge_target, machine.finished_merge_id, machine.committed_merge_id
