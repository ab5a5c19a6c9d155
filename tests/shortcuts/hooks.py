"""The definition of an entry in the list of shortcuts, and the usual kinds of switches and audits."""

import traceback
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from inspect import isgeneratorfunction
from pathlib import Path

import pytest

from tests.shortcuts.patching import function_of, intercept, wrap
from tests.shortcuts.sameness import find_difference

FAILURES_MAX = 5
STACK_FRAMES = 12


@dataclass
class Findings:
    """The number of times that each hook has acted, and the failures of audits. These are also appended to `file`."""

    file: Path | None = None
    switched: Counter[str] = field(default_factory=Counter)
    audited: Counter[str] = field(default_factory=Counter)
    failures: list[str] = field(default_factory=list)

    def add_failure(self, text: str) -> None:
        if len(self.failures) < FAILURES_MAX:
            self.failures.append(text)
            if self.file:
                with self.file.open("a", encoding="utf-8") as output:
                    print(text, file=output)


@dataclass(frozen=True)
class Hook:
    """The context in which a switch or an audit is installed.

    A switch that `is_on` leaves the shortcut in use, and only counts that. It shows that a workload takes the shortcut,
    and gives both sides of a measurement the same overhead.
    """

    name: str
    patch: pytest.MonkeyPatch
    findings: Findings
    is_on: bool = False

    def takes(self, applies: object = True) -> bool:
        """Return whether to take the shortcut, and count the occasion if it `applies`."""
        if applies:
            self.findings.switched[self.name] += 1
        return bool(applies) and self.is_on

    def compare(self, cached: object, fresh: object, key: object = "", ignored: str | None = None) -> None:
        """Record a failure if a hit differs from a fresh result. Nothing is raised, as the product might catch it."""
        self.findings.audited[self.name] += 1
        if difference := find_difference(cached, fresh, ignored):
            stack = "".join(traceback.format_stack(limit=STACK_FRAMES)[:-1])
            self.findings.add_failure(f"the audit of {self.name} failed\nfor {key!r:.500}: {difference}\n{stack}")


Installer = Callable[[Hook], None]


@dataclass(frozen=True)
class Shortcut:
    """A shortcut, what it assumes, and the name of the workload that it serves.

    A cache has an `audit`, and lists in `caches` the targets under which tests/tidy/caches.py finds it.
    """

    name: str
    assumes: str
    workload: str
    switch: Installer
    audit: Installer | None = None
    caches: tuple[str, ...] = ()


def together(*installers: Installer) -> Installer:
    """Return a switch or an audit that consists of several."""

    def install(hook: Hook) -> None:
        for each in installers:
            each(hook)

    return install


def around(target: str, replacement: Callable) -> Installer:
    """Return a switch or an audit that calls `replacement(hook, original, *arguments)` in place of a function."""
    return lambda hook: wrap(hook.patch, target, partial(replacement, hook))


def never(target: str, expression: str, instead: object = None) -> Installer:
    """Return a switch under which an expression in a function, such as the condition of a fast path, is never true."""

    def choose(hook: Hook, value):
        return value if hook.takes(value) or not value else instead

    return lambda hook: intercept(hook.patch, target, expression, partial(choose, hook))


def always(target: str, condition: str) -> Installer:
    """Return a switch under which the condition of a general path is always true."""
    return lambda hook: intercept(hook.patch, target, condition, lambda value: not hook.takes(not value))


def declining(target: str, refusal: object = None) -> Installer:
    """Return a switch under which a function or a coroutine only returns `refusal`, as when it does not apply."""

    def call(hook: Hook, original, *arguments, **named):
        result = original(*arguments, **named) if hook.is_on else refusal
        hook.takes(not hook.is_on or result != refusal)
        return result

    def run(hook: Hook, original, *arguments, **named):
        result = (yield from original(*arguments, **named)) if hook.is_on else refusal
        hook.takes(not hook.is_on or result != refusal)
        return result

    return lambda hook: around(target, run if isgeneratorfunction(function_of(target)) else call)(hook)


def replaced(target: str, general: Callable) -> Installer:
    """Return a switch under which `general` runs in place of a function."""

    def call(hook: Hook, original, *arguments, **named):
        return (original if hook.takes() else general)(*arguments, **named)

    return around(target, call)


def forgetting(target: str, entry: Callable) -> Installer:
    """Return the switch of a function that looks in a dict first. `entry(*arguments)` returns the dict and the key."""

    def call(hook: Hook, original, *arguments, **named):
        cache, key = entry(*arguments, **named)
        if key in cache and not hook.takes():
            del cache[key]
        return original(*arguments, **named)

    return around(target, call)


def recomputing(target: str, entry: Callable) -> Installer:
    """Return the audit for `forgetting`, which repeats each hit without its entry."""

    def call(hook: Hook, original, *arguments, **named):
        cache, key = entry(*arguments, **named)
        is_hit = key in cache
        result = original(*arguments, **named)
        if is_hit and key in cache:
            kept = cache.pop(key)
            hook.compare(result, original(*arguments, **named), key)
            cache[key] = kept
        return result

    return around(target, call)


def checked(target: str, general: Callable) -> Installer:
    """Return an audit that compares each result of a function with that of `general`."""

    def call(hook: Hook, original, *arguments):
        result = original(*arguments)
        hook.compare(result, general(*arguments), arguments)
        return result

    return around(target, call)


def dict_cache(name: str, assumes: str, workload: str, target: str, entry: Callable, *caches: str) -> Shortcut:
    """Return the entry of a cache for which `forgetting` and `recomputing` suffice."""
    return Shortcut(name, assumes, workload, forgetting(target, entry), recomputing(target, entry), caches)
