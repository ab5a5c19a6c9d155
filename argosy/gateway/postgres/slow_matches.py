"""Child processes that repeat the slow matches of Argosy's dialect, which a gateway meets in stored expressions.

The `re` library can neither pause nor release the GIL. The `regex` library can, but has other classes of characters.
"""

import json
import os
import signal
import sys
from collections.abc import Sequence
from contextlib import suppress
from socket import SHUT_WR, socket, socketpair
from threading import Event

from argosy.node.base.child_process import exit_with_parent, start_child
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import POLL_SECONDS, Threads
from argosy.sql.base.rows import Value
from argosy.sql.functions.library import patterns
from argosy.sql.functions.pg_library.patterns import MATCH_SECONDS_MAX, too_slow

_WAITERS = Threads("argosy-slow-match", 2, "match a pattern")


def match_in_child(name: str, arguments: Sequence[Value]) -> Value:
    """Return the result of a function of `patterns`, and pause meanwhile. Raises its error, 53200 or 54000."""
    request = json.dumps((name, arguments, MATCH_SECONDS_MAX)).encode()
    abandoned = Event()
    try:
        result, failure = json.loads(_WAITERS.call(lambda: _ask_child(request, abandoned)))
    except json.JSONDecodeError:  # The child has ended before its reply.
        raise too_slow() from None
    except OSError as error:
        raise SqlError("53200", f"cannot start a process to match a pattern: {error}") from None
    finally:
        abandoned.set()
    if failure is not None:
        state, message, postgres_state = failure
        raise SqlError(state, message).for_postgres(state=postgres_state)
    return result


def _ask_child(request: bytes, abandoned: Event) -> bytes:
    ours, theirs = socketpair()
    with ours, theirs, start_child(__name__, (str(os.getpid()), str(theirs.fileno())), (theirs.fileno(),)) as child:
        try:
            theirs.close()
            ours.sendall(request)
            ours.shutdown(SHUT_WR)
            ours.settimeout(POLL_SECONDS)
            parts = list[bytes]()
            while not abandoned.is_set():
                with suppress(TimeoutError):
                    if not (part := ours.recv(1 << 16)):
                        break
                    parts.append(part)
            return b"".join(parts)
        finally:
            child.kill()


def _serve(parent_pid: int, descriptor: int) -> None:
    exit_with_parent(parent_pid)
    with socket(fileno=descriptor) as parent, parent.makefile("rb") as request:
        name, arguments, seconds = json.load(request)
        signal.setitimer(signal.ITIMER_VIRTUAL, seconds)  # Its signal ends the process.
        try:
            reply = json.dumps((getattr(patterns, name)(*arguments), None))
        except SqlError as error:
            reply = json.dumps((None, (error.state, error.message, error.postgres_wording[0])))
        parent.sendall(reply.encode())


if __name__ == "__main__":
    _serve(*map(int, sys.argv[1:]))
