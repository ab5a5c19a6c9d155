"""The background threads that the calls of a database may be waiting for.

The garbage collector runs the program's finalizers in any thread. In one of these, a call must not wait. Their names
cannot identify them: after a fork from C, `threading` mistakes a new thread for the parent's thread with the same id.
"""

import threading
from collections.abc import Callable
from contextvars import Context
from functools import partial

own_threads: dict[int, threading.Thread] = {}  # the running threads by their ids; a forked child clears it


def new_thread(name: str, target: Callable[[], object]) -> threading.Thread:
    """Return a daemon thread that is not started yet, inherits no context, and is in `own_threads` while it runs."""
    thread = threading.Thread(target=target, name=name, daemon=True, context=Context())
    # A collection can begin before `run`, while the caller of `start` holds a driver's lock and waits for the thread.
    thread._bootstrap = partial(run_as, thread, thread._bootstrap)  # type: ignore[attr-defined]
    return thread


def run_as(thread: threading.Thread, function: Callable[[], object]) -> None:
    """Call a function, and meanwhile list the calling thread in `own_threads` as `thread`."""
    ident = threading.get_ident()
    own_threads[ident] = thread
    try:
        function()
    finally:
        own_threads.pop(ident, None)


def in_own_thread() -> bool:
    """Return whether the calling thread is one of these threads."""
    return threading.get_ident() in own_threads


def join_thread(thread: threading.Thread) -> None:
    """Wait for a thread of `new_thread` to end, unless it runs in the parent of this process."""
    if own_threads.get(thread.ident or 0) is thread:
        thread.join()
