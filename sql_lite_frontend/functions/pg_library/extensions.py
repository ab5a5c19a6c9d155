"""The functions of the extensions pgcrypto and uuid-ossp. They exist whether or not the extension was created."""

import hashlib
import hmac
import uuid
from functools import partial

from argosy.sql.base.errors import SqlError
from argosy.sql.functions.environment import Environment
from argosy.sql.functions.registry import in_postgres

ALGORITHMS = ("md5", "sha1", "sha224", "sha256", "sha384", "sha512")
RANDOM_BYTES_MAX = 1024
_CONSTANTS = {
    "uuid_nil": uuid.UUID(int=0),
    "uuid_ns_dns": uuid.NAMESPACE_DNS,
    "uuid_ns_url": uuid.NAMESPACE_URL,
    "uuid_ns_oid": uuid.NAMESPACE_OID,
    "uuid_ns_x500": uuid.NAMESPACE_X500,
}


def _algorithm(name: str) -> str:
    if name.lower() not in ALGORITHMS:
        raise SqlError(
            "22023", f'Cannot use "{name[:40]}": No such hash algorithm', hint=f"use {', '.join(ALGORITHMS)}"
        )
    return name.lower()


def _bytes(data: str | bytes) -> bytes:
    return data.encode() if isinstance(data, str) else data


def _digest(data: str | bytes, algorithm: str) -> bytes:
    return hashlib.new(_algorithm(algorithm), _bytes(data)).digest()


def _hmac(data: str | bytes, key: str | bytes, algorithm: str) -> bytes:
    return hmac.digest(_bytes(key), _bytes(data), _algorithm(algorithm))


def _random_bytes(environment: Environment, count: int) -> bytes:
    if not 1 <= count <= RANDOM_BYTES_MAX:
        raise SqlError("39000", "Length not in range", hint=f"ask for 1 to {RANDOM_BYTES_MAX} bytes")
    return environment.random_bytes(count)


FUNCTIONS = (
    in_postgres("digest", "text/bytea text", "bytea", _digest),
    *(in_postgres("hmac", f"{kind} {kind} text", "bytea", _hmac) for kind in ("text", "bytea")),
    *(in_postgres(name, "", "uuid", partial(_CONSTANTS.get, name)) for name in _CONSTANTS),
    in_postgres("gen_random_bytes", "int4", "bytea", _random_bytes, context="environment", volatile=True),
    in_postgres("uuid_generate_v3", "uuid text", "uuid", uuid.uuid3),
    in_postgres("uuid_generate_v5", "uuid text", "uuid", uuid.uuid5),
)
