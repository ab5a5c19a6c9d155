"""The exception that benchmarks raise."""


class BenchFailed(Exception):
    """A measurement failed or cannot be trusted. The message gives the reason."""
