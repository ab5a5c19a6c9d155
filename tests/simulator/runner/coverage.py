"""Coverage probes, which count how often simulations reach named branches without changing the production code.

`measure_coverage` temporarily wraps each target function in a counter. A target is `module:name` or
`module:Class.name`, and one that does not exist is an immediate error. Most targets are called rarely, so the overhead
is negligible. Compiled code cannot be wrapped, and raises `CompiledCodeError`.
"""

import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import wraps
from importlib import import_module
from inspect import isgeneratorfunction
from types import FunctionType, LazyImportType
from typing import Any

DEFAULT_PROBE_HOURS = 5.0  # simulated hours
PACKAGES = ("argosy", "tests.simulator.")

HitCounter = Callable[[Sequence[Any], Any], int]
"""A function of a call's arguments and result that returns how many hits the call represents."""


def count_every_call(args: Sequence[Any], result: Any) -> int:
    """Count every call as one hit."""
    return 1


class CompiledCodeError(Exception):
    """The target of a probe is compiled, so it cannot be instrumented."""


@dataclass(frozen=True, slots=True)
class CoverageProbe:
    """A branch that simulations must reach. In a soak of under `hours` simulated hours, a directed test may do so."""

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
    import_module("tests.simulator.workloads.sql.transfers")
    resolve_lazy_imports()
    wrappers: dict[FunctionType, object] = {}
    with ExitStack() as undo:
        for target, target_probes in by_target.items():
            owner, name, original = _resolve(target)
            wrappers[original] = _wrap_with_counter(original, target_probes, counts)
            if isinstance(owner, type):
                setattr(owner, name, wrappers[original])
                undo.callback(setattr, owner, name, original)
        for namespace in _namespaces():
            for key, value in list(namespace.items()):
                if type(value) is FunctionType and value in wrappers:
                    namespace[key] = wrappers[value]
                    undo.callback(namespace.__setitem__, key, value)
        yield counts


def resolve_lazy_imports() -> None:
    """Bind all names that Argosy's modules import lazily. One that was bound during a patch would keep the patch."""
    resolved: set[str] = set()
    while names := sorted({each for each in sys.modules if each.startswith(PACKAGES)} - resolved):
        resolved.update(names)
        for module in map(sys.modules.__getitem__, names):
            for name in [name for name, value in vars(module).items() if type(value) is LazyImportType]:
                with suppress(ImportError):  # An optional library is missing.
                    getattr(module, name)


def _resolve(target: str) -> tuple[object, str, FunctionType]:
    """Return the module or class that holds a target, the target's name there, and its function."""
    module, _, path = target.partition(":")
    owner: object = import_module(module)
    *classes, name = path.split(".")
    for each in classes:
        owner = getattr(owner, each)
    function = vars(owner)[name]
    if not isinstance(function, FunctionType):
        raise CompiledCodeError(f"{module} is compiled: coverage probes need the interpreted build")
    return owner, name, function


def _namespaces() -> Iterator[dict[Any, Any]]:
    """Yield the namespaces that may refer to a function: Argosy's module globals, and the dicts among them."""
    for name, module in list(sys.modules.items()):
        if name.startswith(PACKAGES) and module is not None:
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
