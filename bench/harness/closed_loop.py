"""The closed loop of every load, in which each client starts its next step when the previous one has finished."""

import time
from collections import Counter
from collections.abc import Iterator

FAILURE_PREFIX = "failed: "  # The keys of `counts` with this prefix name an error.


class ClosedLoop:
    """The clients of one load. `latencies` holds those of the steps since the last `take`, in microseconds."""

    def __init__(self) -> None:
        self.latencies: list[float] = []
        self.failed = 0
        self.counts: Counter[str] = Counter()  # Further totals that a workload keeps.
        self.stopped = False

    def run(self) -> None:
        """Send the load until `stopped` is set and the steps in flight have ended. A load process calls this."""
        raise NotImplementedError

    def steps(self) -> Iterator[None]:
        """Yield once for each step of one client, and record how long the caller takes for it.

        The caller performs the step, so it may use trio, asyncio or Argosy's own coroutines.
        """
        while self.is_running():
            started = time.perf_counter()
            yield
            self.record(started)

    def is_running(self) -> bool:
        """Return whether the clients should start further steps."""
        return not self.stopped

    def record(self, since: float) -> None:
        """Record a step that began at this reading of `time.perf_counter`."""
        latency = (time.perf_counter() - since) * 1e6
        self.latencies.append(latency)

    def record_failure(self, error: object) -> None:
        """Count a step that has ended with this exception or refusal."""
        self.failed += 1
        self.counts[FAILURE_PREFIX + type(error).__name__] += 1

    def take(self) -> list[float]:
        """Return the latencies since the last call."""
        latencies, self.latencies = self.latencies, []
        return latencies
