"""Support for programs in which gevent has replaced threads with greenlets. Argosy never imports gevent by itself.

The background threads of a database are then greenlets too. A program may patch the standard library after it has
imported Argosy, so locks and queues must be looked up in their modules when they are created.
"""

import builtins
import os
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from types import ModuleType, SimpleNamespace
from typing import Final

SHIELD_NAME: Final = "argosy call"
YIELD_SECONDS: Final = 1e-9  # After `sleep(0)`, gevent looks at its timers and sockets only now and then.
_parked: list[object] = []  # Collecting a greenlet would run its `finally` blocks.


def is_active() -> bool:
    """Return whether threads are greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def original[T](module: ModuleType, name: str, current: Callable[[], T]) -> T:
    """Return a member of a standard module as it was before gevent replaced or removed it, or else `current()`."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey is None or not monkey.is_object_patched(module.__name__, name):
        return current()
    member: T = monkey.get_original(module.__name__, name)
    return member


def private_copy(module: ModuleType, unpatched: str = "") -> ModuleType:
    """Run a standard module again, out of gevent's reach. It sees the module named `unpatched` without any patches."""

    def import_original(name: str, *arguments: object) -> object:
        imported = import_any(name, *arguments)
        originals = sys.modules["gevent.monkey"].saved.get(name, {})
        return SimpleNamespace(**vars(imported) | originals) if name == unpatched else imported

    spec = module.__spec__
    if "gevent.monkey" not in sys.modules or spec is None or spec.loader is None:
        return module
    import_any: Callable[..., ModuleType] = builtins.__import__
    copy = ModuleType(spec.name)
    vars(copy).update(__spec__=spec, __builtins__=vars(builtins) | {"__import__": import_original})
    spec.loader.exec_module(copy)
    return copy


def close(descriptor: int) -> None:
    """Close a descriptor at once. gevent puts that off for a pipe, so a blocking read would never see its end."""
    original(os, "close", lambda: os.close)(descriptor)


def stay_in_process(pid: int) -> None:
    """Never return in a forked child of the process `pid`. Unlike a thread, a waiting greenlet survives a fork."""
    while os.getpid() != pid:
        gevent = sys.modules["gevent"]
        _parked.append(gevent.getcurrent())
        gevent.get_hub().switch()


def wait_readable(descriptor: int, timeout: float | None) -> None:
    """Let other greenlets run until a descriptor is readable, or at most for `timeout`."""
    if timeout == 0:
        sys.modules["gevent"].sleep(YIELD_SECONDS)
        return
    with suppress(TimeoutError):
        import_module("gevent.socket").wait_read(descriptor, timeout)


def is_shielded() -> bool:
    """Return whether `call_shielded` has started the running greenlet."""
    return getattr(sys.modules["gevent"].getcurrent(), "name", "") == SHIELD_NAME


def is_own_greenlet() -> bool:
    """Return whether Argosy has started the running greenlet, for a call or as a background thread."""
    return is_shielded() or threading.current_thread().name.startswith("argosy")


def call_shielded[T](function: Callable[[], T], cancel: Callable[[int, BaseException], object]) -> T:
    """Call a function in a greenlet of its own, which the caller's `gevent.Timeout` or `kill` cannot reach.

    `cancel` gets the thread id of that greenlet and such an exception, which is raised when the function has ended.
    """
    results: list[T] = []
    errors: list[BaseException] = []

    def run() -> None:
        try:
            if not errors:
                results.append(function())
        except BaseException as error:
            errors.append(error)

    shield = sys.modules["gevent"].spawn(run)
    shield.name = SHIELD_NAME
    while not shield.ready():
        try:
            shield.join()
        except BaseException as error:
            errors.insert(0, error)
            cancel(id(shield), error)
    if errors:
        del errors[1:]
        raise errors.pop()
    return results.pop()


def raise_in_main(error: BaseException) -> None:
    """Raise an exception in the main greenlet when that next waits."""
    hub = sys.modules["gevent"].get_hub()
    hub.loop.run_callback_threadsafe(hub.parent.throw, error)
