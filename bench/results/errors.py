"""Split from bench/harness/cluster.py: BenchFailed."""


class BenchFailed(Exception):
    """A measurement cannot be trusted; the text says why."""
