"""The server's side of SCRAM-SHA-256 (RFC 5802 and RFC 7677), with `tls-server-end-point` channel binding.

As in PostgreSQL, the user is the one of the startup packet, and the name inside the exchange is ignored.
"""

import hashlib
import hmac
import re
from base64 import b64decode, b64encode
from typing import Final

from argosy.sql.base.errors import SqlError
from argosy.txn.access.passwords import Verifier

MECHANISM: Final = b"SCRAM-SHA-256"
BOUND_MECHANISM: Final = b"SCRAM-SHA-256-PLUS"
_BINDING: Final = b"p=tls-server-end-point"
_CLIENT_FIRST: Final = re.compile(rb"((n|y|p=[^,]+),,)(n=[^,]*,r=([!-+\--~]+)(?:,.*)?)", re.DOTALL)
_CLIENT_FINAL: Final = re.compile(rb"(c=([^,]*),r=([^,]*)(?:,.*)?),p=([A-Za-z0-9+/]{43}=)", re.DOTALL)


def _violation(problem: str) -> SqlError:
    return SqlError("08P01", f"malformed SCRAM message: {problem}")


class ScramExchange:
    """One login. `nonce` must be random. `end_point` identifies the TLS certificate, and is empty without one."""

    def __init__(self, verifier: Verifier, nonce: bytes, end_point: bytes) -> None:
        self.mechanisms = (BOUND_MECHANISM, MECHANISM) if end_point else (MECHANISM,)
        self._verifier, self._nonce, self._end_point = verifier, b64encode(nonce), end_point
        self._binding = self._transcript = b""

    def challenge(self, mechanism: bytes, client_first: bytes) -> bytes:
        """Return the server's first message. Raises 08P01."""
        match = _CLIENT_FIRST.fullmatch(client_first)
        if mechanism not in self.mechanisms or match is None:
            raise _violation("the mechanism or the first message is invalid")
        header, flag, bare, client_nonce = match.groups()
        # With `y`, the client could bind but saw no offer. If there was one, it was removed in transit.
        allowed = (_BINDING,) if mechanism == BOUND_MECHANISM else (b"n",) if self._end_point else (b"n", b"y")
        if flag not in allowed:
            raise _violation("the channel binding does not match the server's offer")
        self._binding = b64encode(header + (self._end_point if flag == _BINDING else b""))
        self._nonce = client_nonce + self._nonce
        server_first = b"r=%b,s=%b,i=%d" % (self._nonce, b64encode(self._verifier.salt), self._verifier.iterations)
        self._transcript = bare + b"," + server_first
        return server_first

    def verify(self, client_final: bytes) -> bytes | None:
        """Return the server's last message, or None if the password is wrong. Raises 08P01."""
        match = _CLIENT_FINAL.fullmatch(client_final)
        if match is None:
            raise _violation("the last message is invalid")
        without_proof, binding, nonce, proof = match.groups()
        if binding != self._binding or nonce != self._nonce:
            raise _violation("the channel binding or the nonce does not match")
        verifier, transcript = self._verifier, self._transcript + b"," + without_proof
        signature = hmac.digest(verifier.stored_key, transcript, "sha256")
        client_key = bytes(one ^ other for one, other in zip(b64decode(proof), signature, strict=True))
        if not hmac.compare_digest(hashlib.sha256(client_key).digest(), verifier.stored_key):
            return None
        return b"v=" + b64encode(hmac.digest(verifier.server_key, transcript, "sha256"))
