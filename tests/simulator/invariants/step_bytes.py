"""The bound on the stored values that a node reads in one step, however long the histories of its keys are."""

from collections.abc import Callable

from argosy.node.protocol.events import Effects
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimNode

STEP_BYTES = 12 << 20
STEP_VALUES = 12  # Each request or entry of a step may exceed its own limit by a value.


def check_step_bytes[**P](node: SimNode, step: Callable[P, Effects]) -> Callable[P, Effects]:
    """Return the `step` of a node's new store, with a check of the bytes that it reads."""
    state = node.state_store

    def checked_step(*arguments: P.args, **named: P.kwargs) -> Effects:
        state.bytes_read = 0
        state.largest_read = 0
        effects = step(*arguments, **named)
        if state.bytes_read > STEP_BYTES + STEP_VALUES * state.largest_read:
            raise Violation(f"{node.name} read {state.bytes_read} bytes of stored values in one step")
        return effects

    return checked_step
