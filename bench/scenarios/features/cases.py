"""The cases of the benchmark, and the trials in which one system runs one case."""

import os
import resource
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path

from argosy.bench.harness.processes import child_pids, cpu_seconds

SIZE_MAX = 10**6


@dataclass(frozen=True, slots=True)
class Server:
    """The address and the processes of one system's server. Both are empty if the system is embedded."""

    address: str = ""
    pids: Sequence[int] = ()


@dataclass(slots=True)
class Trial:
    """One run of a case by one system, in an empty `directory`. Only the two trials of a round share a `number`."""

    is_argosy: bool
    size: int
    number: int
    directory: Path
    server: Server
    per_second: float = 0.0
    cpu_us: float = 0.0

    @contextmanager
    def timed(self, operations: int = 0, with_client: bool = True) -> Iterator[None]:
        """Record the rate of a block and its CPU time per operation. By default, it has `size` operations."""
        others, started, own = self._others_cpu_seconds(), time.perf_counter(), time.process_time()
        yield
        own, seconds = time.process_time() - own, time.perf_counter() - started
        cpu = self._others_cpu_seconds() - others + (own if with_client else 0.0)
        count = operations or self.size
        self.per_second, self.cpu_us = count / seconds, cpu * 1e6 / count

    def _others_cpu_seconds(self) -> float:
        """Return the CPU time of this system's server, or else of all children, whether or not they have exited."""
        if self.server.pids:
            return sum(map(cpu_seconds, self.server.pids))
        exited = resource.getrusage(resource.RUSAGE_CHILDREN)
        return exited.ru_utime + exited.ru_stime + sum(map(cpu_seconds, child_pids(os.getpid())))


@dataclass(frozen=True, slots=True)
class Case:
    """A feature. `run` times it once, and returns a result that must be the same for both systems."""

    name: str
    size: int  # The rows or operations of the small input.
    run: Callable[[Trial], object]


@dataclass(frozen=True, slots=True)
class Interface:
    """The cases of one interface. `missing` says what to install, and `start` runs Argosy's and the peer's server."""

    name: str
    peer: str
    cases: Sequence[Case]
    missing: Callable[[], str] = lambda: ""
    start: Callable[[], AbstractContextManager[tuple[Server, Server]]] = lambda: nullcontext((Server(), Server()))


def missing_module(module: str, extra: str) -> str:
    """Return how to install a module, or "" if it is installed."""
    return "" if find_spec(module) else f"not installed: {module}; run pip install '.[{extra}]' in a clone of Argosy"
