"""Coverage probes, which count how often simulations reach named branches without changing the production code.

`measure_coverage` temporarily wraps each target function in a counter. A target is `module:name` or
`module:Class.name`, and one that does not exist is an immediate error. Most targets are called rarely, so the overhead
is negligible. Compiled code cannot be wrapped, and raises `CompiledCodeError`.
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

DEFAULT_PROBE_HOURS = 5.0  # simulated hours; ten minutes on two cores simulate more than this

HitCounter = Callable[[Sequence[Any], Any], int]
"""A function of a call's arguments and result that returns how many hits the call represents."""


def count_every_call(args: Sequence[Any], result: Any) -> int:
    """Count every call as one hit."""
    return 1


class CompiledCodeError(Exception):
    """The target of a probe is compiled, so it cannot be instrumented."""


@dataclass(frozen=True, slots=True)
class CoverageProbe:
    """A branch that simulations should reach. A soak of `hours` simulated hours fails if it never does."""

    name: str
    target: str
    count_hits: HitCounter = count_every_call
    hours: float = DEFAULT_PROBE_HOURS


@contextmanager
def measure_coverage(probes: Sequence[CoverageProbe]) -> Iterator[Counter[str]]:
    """Count the hits of each probe during the block. A coroutine is counted when it returns."""
    counts: Counter[str] = Counter()
    by_target: dict[str, list[CoverageProbe]] = {}
    for probe in probes:
        by_target.setdefault(probe.target, []).append(probe)
    undo: list[Callable[[], None]] = []
    # This module is imported lazily. Import it first, or it would keep references to the wrappers.
    import_module("argosy.testing.workloads.sql.transfers")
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
        raise CompiledCodeError(f"{module} is compiled: coverage probes need the interpreted build")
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
    """Yield the namespaces that may refer to a function: Argosy's module globals, and the dicts among them."""
    for name, module in list(sys.modules.items()):
        if name.startswith("argosy.") and module is not None:
            yield vars(module)
            yield from [each for key, each in vars(module).items() if isinstance(each, dict) and key != "__builtins__"]


def _wrap_with_counter(original: Any, probes: list[CoverageProbe], counts: Counter[str]) -> Any:
    def record_hits(args: Sequence[Any], result: Any) -> None:
        for probe in probes:
            hits = probe.count_hits(args, result)
            if hits:
                counts[probe.name] += hits

    if isgeneratorfunction(original):

        @wraps(original)
        def generator_wrapper(*args: Any, **kwargs: Any) -> Any:
            result = yield from original(*args, **kwargs)
            record_hits(args, result)
            return result

        return generator_wrapper

    @wraps(original)
    def function_wrapper(*args: Any, **kwargs: Any) -> Any:
        result = original(*args, **kwargs)
        record_hits(args, result)
        return result

    return function_wrapper
