"""What a range says in its mark is stored when `moves` rises: it must, with whatever changes."""

from collections.abc import Iterator
from contextlib import contextmanager

from argosy.ranges.state.state_machine import RangeStateMachine


@contextmanager
def assert_state_versioned(machine: RangeStateMachine) -> Iterator[None]:
    """Whatever is applied meanwhile: its changes would be stored."""
    before, state_version = _durable_fields(machine), machine.state_version
    yield
    assert before == _durable_fields(machine) or state_version != machine.state_version, (
        "the mark has changed, and nobody would store it"
    )


def _durable_fields(machine: RangeStateMachine) -> tuple[object, ...]:
    bounds = machine.start, machine.end, machine.range_version, machine.min_start_ts, machine.safe_point
    return *bounds, machine.frozen_merge_id, machine.merge_target, machine.finished_merge_id, machine.committed_merge_id
