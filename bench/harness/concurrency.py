"""Compares systems at the concurrency that suits each of them best."""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, round_rate, summary_row


class Concurrency(NamedTuple):
    """A number of clients with connections of their own, and the requests that each keeps in flight."""

    connections: int
    inflight: int

    def __str__(self) -> str:
        return f"{self.connections}x{self.inflight}"


class System(NamedTuple):
    """A running system. `measure` returns one run."""

    name: str
    operation: str
    measure: Callable[[Concurrency], RunResult]


def compare_at_best(
    systems: Sequence[System],
    candidates: Sequence[Concurrency],
    shape: Mapping[str, int],
    runs: int,
    progress: ProgressFn,
) -> list[ResultRow]:
    """Return a row for each system at its fastest candidate, and the ratios of the first system to the others.

    The runs of the search are not among those of a row, because the highest of several is too high by chance.
    """
    rates = {system: _search(system, candidates, progress) for system in systems}
    best = {system: max(candidates, key=rates[system].__getitem__) for system in systems}
    results: dict[System, list[RunResult]] = {system: [] for system in systems}
    for number in range(1, runs + 1):
        for system in systems:
            progress(f"{system.operation}: {system.name} at {best[system]}, run {number} of {runs}")
            results[system].append(system.measure(best[system]))
    rows = [
        summary_row(
            system.name,
            system.operation,
            {**shape, "best": True},
            results[system],
            concurrency=str(best[system]),
            per_second_by_concurrency={str(each): rate for each, rate in rates[system].items()},
        )
        for system in systems
    ]
    return rows + [ratio_row(rows[0], theirs) for theirs in rows[1:]]


def _search(system: System, candidates: Sequence[Concurrency], progress: ProgressFn) -> dict[Concurrency, float]:
    rates = {}
    for candidate in candidates:
        progress(f"{system.operation}: trying {system.name} at {candidate}")
        rates[candidate] = round_rate(system.measure(candidate).per_second)
    return rates
