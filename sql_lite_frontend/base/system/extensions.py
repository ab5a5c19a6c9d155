"""The extensions that CREATE EXTENSION accepts. Their descriptions say what Argosy has of each."""

from typing import NamedTuple

from argosy.node.protocol.versions import FIRST_VERSION


class Extension(NamedTuple):
    """An extension, with the OID that it has once it is created. `since` is the cluster version that can store it."""

    oid: int
    version: str
    description: str
    since: int = FIRST_VERSION


TRIGRAM_THRESHOLDS = {
    "pg_trgm.similarity_threshold": "0.3",
    "pg_trgm.strict_word_similarity_threshold": "0.5",
    "pg_trgm.word_similarity_threshold": "0.6",
}
EXTENSIONS = {
    "pg_stat_statements": Extension(16393, "1.11", "statistics of statements in all nodes"),
    "pg_trgm": Extension(16394, "1.6", "similarity of texts, and indexes for LIKE"),
    "pgcrypto": Extension(16390, "1.3", "digest, hmac, gen_random_bytes and gen_random_uuid"),
    "plpgsql": Extension(16391, "1.0", "PL/pgSQL procedural language"),
    "uuid-ossp": Extension(16392, "1.1", "UUIDs of versions 3, 4 and 5"),
}
_FUNCTIONS = {
    "pg_trgm": "similarity word_similarity strict_word_similarity show_trgm show_limit set_limit",
    "pgcrypto": "digest hmac gen_random_bytes",
    "uuid-ossp": "uuid_generate_v3 uuid_generate_v4 uuid_generate_v5 uuid_nil uuid_ns_dns uuid_ns_url uuid_ns_oid "
    "uuid_ns_x500",
    "": "uuidv4 uuidv7",  # PostgreSQL 17 does not have these at all.
}
# The built-in functions that PostgreSQL has only after CREATE EXTENSION, with the name of that extension.
EXTENSION_FUNCTIONS = {name: extension for extension, names in _FUNCTIONS.items() for name in names.split()}
