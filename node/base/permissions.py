"""The terms in which a request class declares who may send it, and the names of users."""

import re
from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

# - "node": only a node. This is the default, so a class without a declaration is refused for every client.
# - "admin": an admin. The request is written to the audit log as `str(request)`, with `str(reply)`.
# - "inspect": an admin. The request changes nothing, and is not logged.
# - "keys": a user whose roles cover the result of the request's `key_access`.
# - "own": an admin, or the user whose number is in the request's field `user`.
# - "user": any user. The request neither reads nor writes keys.
Permission = Literal["node", "admin", "inspect", "keys", "own", "user"]

# The peers that need no role. No user can have these names.
NODE_CERTIFICATE: Final = "(node certificate)"
DIRECTORY_OWNER: Final = "(directory owner)"
NAMELESS: Final = "(invalid name)"  # a client certificate whose common name is not a user name

USER_NAME_RULE: Final = "1 to 63 ASCII letters, digits and characters of _.@-, and must not start with one of .@-"
_USER_NAME: Final = r"[A-Za-z0-9_][A-Za-z0-9_.@-]{0,62}"


class KeyAccess(NamedTuple):
    """The range keys and [start, end) spans that a request reads, and the (key, value) pairs that it writes.

    A value of None stands for a delete, or for a change that stores no bytes of the sender's choice. `write_spans` are
    the spans in which the sender must be allowed to write every key.
    """

    reads: Sequence[bytes] = ()
    spans: Sequence[tuple[bytes, bytes]] = ()
    writes: Sequence[tuple[bytes, bytes | None]] = ()
    write_spans: Sequence[tuple[bytes, bytes]] = ()


def is_user_name(name: str) -> bool:
    """Return whether a user can have this name."""
    return re.fullmatch(_USER_NAME, name) is not None
