"""Child processes that repeat the slow matches of Argosy's dialect, which a gateway meets in stored expressions.

The `re` library can neither pause nor release the GIL. The `regex` library can, but has other classes of characters.
"""

import json
import os
import sys
from collections.abc import Sequence
from multiprocessing.connection import Connection, Pipe

from argosy.node.base.child_process import exit_with_parent, start_child
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import wait_until
from argosy.sql.base.rows import Value
from argosy.sql.functions.library import patterns

CHILDREN_MAX = 4
_CHILDREN: dict[int, object] = {}  # the user of each process id


def match_in_child(user: object, name: str, arguments: Sequence[Value]) -> Value:
    """Return the result of a function of `patterns`, and pause meanwhile. Raises its error, or 53200."""
    wait_until(lambda _: _may_start(user))
    try:
        result, failure = json.loads(_ask_child(user, json.dumps((name, arguments)).encode()))
    except (EOFError, OSError) as error:
        message = f"the process that matches a slow pattern has failed: {str(error) or 'it ended without a result'}"
        raise SqlError("53200", message, hint="check the server's free memory and its limit on processes") from None
    if failure is not None:
        state, message, postgres_state = failure
        raise SqlError(state, message).for_postgres(state=postgres_state)
    return result


def _may_start(user: object) -> bool:
    """Keep the last process for a user who has none, because the matches of another may never end."""
    reserved = 1 if user in _CHILDREN.values() else 0
    return len(_CHILDREN) + reserved < CHILDREN_MAX


def _ask_child(user: object, request: bytes) -> bytes:
    ours, theirs = Pipe()
    with ours, theirs, start_child(__name__, (str(os.getpid()), str(theirs.fileno())), (theirs.fileno(),)) as child:
        _CHILDREN[child.pid] = user
        try:
            theirs.close()
            wait_until(ours.poll)  # A long request would block the gateway while the child starts.
            ours.recv_bytes()
            ours.send_bytes(request)
            wait_until(ours.poll)
            return ours.recv_bytes()
        finally:
            child.kill()
            del _CHILDREN[child.pid]


def _serve(parent_pid: int, descriptor: int) -> None:
    exit_with_parent(parent_pid)
    with Connection(descriptor) as parent:
        parent.send_bytes(b"ready")
        name, arguments = json.loads(parent.recv_bytes())
        try:
            reply = json.dumps((getattr(patterns, name)(*arguments), None))
        except SqlError as error:
            reply = json.dumps((None, (error.state, error.message, error.postgres_wording[0])))
        parent.send_bytes(reply.encode())


if __name__ == "__main__":
    _serve(*map(int, sys.argv[1:]))
