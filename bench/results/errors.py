"""The exceptions that benchmarks raise."""


class BenchFailed(Exception):
    """A measurement failed or cannot be trusted. The message gives the reason."""


class LeaderMoved(BenchFailed):
    """A load with fixed routes was refused, so its run measured nothing useful."""
