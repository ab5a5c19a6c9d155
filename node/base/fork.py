"""What a fork does: a child has its parent's sockets, files and locks, and of its threads only one (traps 26).

Owns the wait before a fork, and the list of those who let go in the child. Does not own how each does it.
"""

import os
import sys
import threading
from typing import Protocol
from weakref import WeakSet

from argosy.node.base.interrupts import CODEC_FUNCTIONS, find_frame

POLL_SECONDS = 0.001
POLLS_MAX = 1_000


class ForkAware(Protocol):
    """A driver, or what lies in a node's directory."""

    def release_after_fork(self) -> None:
        """Nothing is to be had from it any more; what belongs to the parent stays as it is."""
        ...


fork_registry: WeakSet[ForkAware] = WeakSet()


def _wait_for_codec() -> None:
    """cbor2 holds a lock now and then, for which the child would wait for ever."""
    current_thread, is_codec = threading.get_ident(), CODEC_FUNCTIONS.__contains__
    for _ in range(POLLS_MAX):
        if not any(
            find_frame(frame, is_codec) for thread, frame in sys._current_frames().items() if thread != current_thread
        ):
            return
        threading.Event().wait(POLL_SECONDS)


def _release_all() -> None:
    """Once: a child of the child has nothing of them any more."""
    resources = list(fork_registry)
    fork_registry.clear()
    for each in resources:
        each.release_after_fork()


os.register_at_fork(before=_wait_for_codec, after_in_child=_release_all)
