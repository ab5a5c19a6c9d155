"""The calls into malloc, which a node makes before and after each large transfer."""

import gc

from argosy.node.drivers.gc_tuning import BULK_SECONDS, MallocTuner


def test_transfers_leave_no_reference_cycles():
    """A node collects so rarely that they would add up for an hour."""
    tuner = MallocTuner()
    gc.disable()
    try:
        gc.collect(0)
        for _ in range(100):
            tuner.adapt(0.0)
            tuner.adapt(BULK_SECONDS)
        assert gc.collect(0) < 100  # Other threads may leave a few.
    finally:
        gc.enable()
