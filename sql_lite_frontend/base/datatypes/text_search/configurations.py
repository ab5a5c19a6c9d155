"""REGCONFIG, the OID of a text search configuration. All of them are built in, so a cast needs no catalog."""

from datetime import UTC, tzinfo

from argosy.sql.base.datatypes.builtin.integers import Identifier
from argosy.sql.base.datatypes.definition import Reader, Writer
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.numbers import read_oid
lazy from argosy.sql.base.system.names import parse_name

SIMPLE = 3748
ENGLISH = 13_282
CONFIGURATIONS = {"simple": SIMPLE, "english": ENGLISH}
CONFIGURATION_SETTING = "default_text_search_config"
DEFAULT_CONFIGURATION = "pg_catalog.english"
_NAMES = {0: "-"} | {oid: name for name, oid in CONFIGURATIONS.items()}


def unknown_configuration(name: str) -> SqlError:
    """Return the error for a configuration that Argosy does not have."""
    hint = "Argosy has only english and simple; use simple for other languages"
    return SqlError("42704", f'text search configuration "{name[:80]}" does not exist', hint=hint)


def configuration_name(text: str) -> str:
    """Return the bare name of the configuration that a text names. Raises 42704 or 42602."""
    schema, name = parse_name(text)
    if schema not in ("", "pg_catalog") or name not in CONFIGURATIONS:
        raise unknown_configuration(text)
    return name


def _read(text: str) -> int:
    if text == _NAMES[0]:
        return 0
    return read_oid(text) if text.strip().isdigit() else CONFIGURATIONS[configuration_name(text)]


class _RegConfig(Identifier):
    def reader(self, zone: tzinfo = UTC) -> Reader:
        return _read

    def writer(self, zone: tzinfo = UTC) -> Writer:
        return lambda oid: _NAMES.get(oid) or str(oid)


REGCONFIG = _RegConfig(3734, "regconfig", 3735, postgres_only=True)
