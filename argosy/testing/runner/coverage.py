"""What a run reaches: named branches of the real code, counted while simulations run, without a line in that code.

Owns the list of what is worth reaching, and `counting`, which puts a counter around each named function for a while.
A place is `module:name` or `module:Class.name`; one that does not exist is an error at once. Most of these functions
are called rarely, so that counting costs next to nothing. Compiled code takes no counters: it raises `IsCompiled`.
Read next: argosy/testing/runner/coverage_points.py.
"""

import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import wraps
from importlib import import_module
from inspect import isfunction, isgeneratorfunction
from typing import Any

DEFAULT_PROBE_HOURS = 5.0  # simulated ones; ten minutes of two cores make more

HitCounter = Callable[[Sequence[Any], Any], int]
"""`look(arguments, result)`: how many of what is counted a call stands for."""


def count_every_call(args: Sequence[Any], result: Any) -> int:
    """Every call counts."""
    return 1


class CompiledCodeError(Exception):
    """What is to be counted is compiled."""


@dataclass(frozen=True, slots=True)
class CoverageProbe:
    """Something that a run may reach. A soak of so many simulated `hours` that never reaches it shows a gap."""

    name: str
    target: str
    count_hits: HitCounter = count_every_call
    hours: float = DEFAULT_PROBE_HOURS


@contextmanager
def measure_coverage(probes: Sequence[CoverageProbe]) -> Iterator[Counter[str]]:
    """Count what is reached until the block ends. A flow is looked at when it has ended."""
    counts: Counter[str] = Counter()
    by_target: dict[str, list[CoverageProbe]] = {}
    for probe in probes:
        by_target.setdefault(probe.target, []).append(probe)
    undo: list[Callable[[], None]] = []
    import_module("argosy.testing.workloads.sql")  # is imported when it is wanted, and must not find counters then
    try:
        for target, target_probes in by_target.items():
            _instrument(target, target_probes, counts, undo)
        yield counts
    finally:
        for each in reversed(undo):
            each()


def _instrument(target: str, probes: list[CoverageProbe], counts: Counter[str], undo: list[Callable[[], None]]) -> None:
    module, _, name = target.partition(":")
    owner: Any = import_module(module)
    *classes, last = name.split(".")
    for each in classes:
        owner = getattr(owner, each)
    original = vars(owner)[last]
    if not isfunction(original):
        raise CompiledCodeError(f"{module} is compiled: what a run reaches can be counted under plain Python only")
    wrapper = _wrap_with_counter(original, probes, counts)
    if classes:
        setattr(owner, last, wrapper)
        undo.append(lambda: setattr(owner, last, original))
    for namespace in _namespaces():
        for key, value in list(namespace.items()):
            if value is original:
                namespace[key] = wrapper
                undo.append(lambda namespace=namespace, key=key: namespace.__setitem__(key, original))  # type: ignore[misc]


def _namespaces() -> Iterator[dict[Any, Any]]:
    """Where functions are found by name: the globals of our modules, and the tables among them."""
    for name, module in list(sys.modules.items()):
        if name.startswith("argosy.") and module is not None:
            yield vars(module)
            yield from [each for key, each in vars(module).items() if isinstance(each, dict) and key != "__builtins__"]


def _wrap_with_counter(original: Any, probes: list[CoverageProbe], counts: Counter[str]) -> Any:
    def note(args: Sequence[Any], result: Any) -> None:
        for probe in probes:
            hits = probe.count_hits(args, result)
            if hits:
                counts[probe.name] += hits

    if isgeneratorfunction(original):

        @wraps(original)
        def flow(*args: Any, **kwargs: Any) -> Any:
            result = yield from original(*args, **kwargs)
            note(args, result)
            return result

        return flow

    @wraps(original)
    def call(*args: Any, **kwargs: Any) -> Any:
        result = original(*args, **kwargs)
        note(args, result)
        return result

    return call
