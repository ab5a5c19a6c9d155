"""SCRAM-SHA-256 verifiers (RFC 5802 and RFC 7677), in the text form that PostgreSQL stores.

A verifier checks a password that is sent in full, as in HTTP Basic, and is all that a server needs for a SCRAM
exchange. Deriving one takes milliseconds, so an event loop must do that in a thread.
"""

import hashlib
import hmac
import stringprep
import unicodedata
from base64 import b64decode, b64encode
from typing import Final, NamedTuple

ITERATIONS: Final = 4_096  # PostgreSQL's default
SALT_BYTES: Final = 16
PASSWORD_BYTES_MAX: Final = 1_024
_PROHIBITED: Final = (
    stringprep.in_table_a1,
    stringprep.in_table_c21_c22,
    stringprep.in_table_c3,
    stringprep.in_table_c4,
    stringprep.in_table_c5,
    stringprep.in_table_c6,
    stringprep.in_table_c7,
    stringprep.in_table_c8,
    stringprep.in_table_c9,
)


class Verifier(NamedTuple):
    """The parts of a verifier."""

    iterations: int
    salt: bytes
    stored_key: bytes
    server_key: bytes

    def to_text(self) -> str:
        """Return the form that is stored."""
        salt, stored, server = [b64encode(each).decode() for each in (self.salt, self.stored_key, self.server_key)]
        return f"SCRAM-SHA-256${self.iterations}:{salt}${stored}:{server}"

    def accepts(self, password: bytes) -> bool:
        """Return whether this is the verifier of `password`."""
        return hmac.compare_digest(derive_verifier(password, self.salt, self.iterations).stored_key, self.stored_key)


def parse_verifier(text: str) -> Verifier:
    """Decode the result of `Verifier.to_text`. Raises ValueError."""
    _, iterations, salt, stored, server = text.replace("$", ":").split(":")
    return Verifier(int(iterations), b64decode(salt), b64decode(stored), b64decode(server))


def derive_verifier(password: bytes, salt: bytes, iterations: int = ITERATIONS) -> Verifier:
    """Return the verifier of a password. `salt` must be random."""
    client_key, server_key = derive_keys(password, salt, iterations)
    return Verifier(iterations, salt, hashlib.sha256(client_key).digest(), server_key)


def derive_keys(password: bytes, salt: bytes, iterations: int) -> tuple[bytes, bytes]:
    """Return the client key, whose hash is the stored key, and the server key."""
    salted = hashlib.pbkdf2_hmac("sha256", _prepare(password), salt, iterations)
    return hmac.digest(salted, b"Client Key", "sha256"), hmac.digest(salted, b"Server Key", "sha256")


def _prepare(password: bytes) -> bytes:
    """Apply SASLprep (RFC 4013). As in PostgreSQL, a password that it rejects is used unchanged."""
    try:
        text = password.decode()
    except UnicodeDecodeError:
        return password
    spaced = [" " if stringprep.in_table_c12(each) else each for each in text]
    mapped = "".join([each for each in spaced if not stringprep.in_table_b1(each)])
    if not mapped or any(is_in(each) for each in mapped for is_in in _PROHIBITED):
        return password
    if any(map(stringprep.in_table_d1, mapped)) and (
        any(map(stringprep.in_table_d2, mapped))
        or not (stringprep.in_table_d1(mapped[0]) and stringprep.in_table_d1(mapped[-1]))
    ):
        return password
    return unicodedata.normalize("NFKC", mapped).encode()
