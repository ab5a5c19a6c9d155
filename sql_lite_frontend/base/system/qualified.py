"""The names of objects in schemas.

The *stored name* of an object in `public` is its bare name. In any other schema it is the schema, `SEPARATOR` and the
bare name. Catalog keys and descriptors hold stored names. A *written name* is what a statement says: it has a schema,
even `public`, exactly if the statement gives one. A `SearchPath` turns written names into stored names.
"""

import re
from dataclasses import dataclass

from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.system.relations import INFORMATION_SCHEMA, PG_CATALOG, PUBLIC

TEMPORARY = "pg_temp"  # In a statement, this stands for the session's own temporary schema.
TEMPORARY_PREFIX = "pg_temp_"
SYSTEM_SCHEMAS = (PG_CATALOG, INFORMATION_SCHEMA)
PATH_ITEMS_MAX = 64
_PATH_ITEM = re.compile(r'\s*+(?:"((?>[^"]|"")*+)"|([^\s,"][^\s,]*+))\s*+(?:,(?!\s*\Z)|\Z)')


def written_name(schema: str, name: str) -> str:
    """Return the written name for a bare name and a schema, which may be empty."""
    return f"{schema}{SEPARATOR}{name}" if schema else name


def stored_name(schema: str, name: str) -> str:
    """Return the stored name of an object in a schema. An empty schema stands for `public`."""
    return name if schema == PUBLIC else written_name(schema, name)


def schema_of(stored: str) -> str:
    """Return the schema of a stored name."""
    return stored.partition(SEPARATOR)[0] if SEPARATOR in stored else PUBLIC


def bare_name(name: str) -> str:
    """Return a stored or written name without its schema."""
    return name.rpartition(SEPARATOR)[2]


def qualified_name(stored: str) -> str:
    """Return the written name that means an object under any search path."""
    return written_name(schema_of(stored), bare_name(stored))


def sibling_name(stored: str, name: str) -> str:
    """Return the stored name of the object called `name` in the schema of another object."""
    return stored[: stored.find(SEPARATOR) + 1] + name


def is_temporary(stored: str) -> bool:
    """Return whether a stored name is in a temporary schema."""
    return SEPARATOR in stored and stored.startswith(TEMPORARY_PREFIX)


def path_items(setting: str) -> list[str]:
    """Return the names in a value of `search_path`. Raises 22023."""
    names, position = [], 0
    while setting[position:].strip():
        if (match := _PATH_ITEM.match(setting, position)) is None:
            raise SqlError("22023", f'invalid value for parameter "search_path": "{setting[:80]}"')
        names.append(match[2].lower() if match[1] is None else match[1].replace('""', '"'))
        position = match.end()
        if len(names) > PATH_ITEMS_MAX:
            raise SqlError("54000", f"search_path can list at most {PATH_ITEMS_MAX} schemas")
    return names


@dataclass(frozen=True, slots=True)
class SearchPath:
    """The schemas in which a session finds and creates objects.

    `schemas` holds those of the setting that exist, in order, and `TEMPORARY` if the setting lists it. `temporary` is
    the session's temporary schema, which is empty until the session creates something there.
    """

    schemas: tuple[str, ...] = (PUBLIC,)
    temporary: str = ""

    @property
    def is_public(self) -> bool:
        """Whether every name without a schema is a stored name."""
        return self.schemas == (PUBLIC,) and not self.temporary

    @property
    def writable(self) -> list[str]:
        """The schemas that can hold a user's objects. A new object without a schema goes into the first."""
        return [each for each in self.schemas if each not in SYSTEM_SCHEMAS]

    def searched(self, with_temporary: bool = True) -> list[str]:
        """Return the schemas that a lookup tries. The temporary one comes first, unless the setting places it."""
        listed = self.schemas if TEMPORARY in self.schemas else (TEMPORARY, *self.schemas)
        own = self.temporary if with_temporary else ""
        return [name for each in listed if (name := own if each == TEMPORARY else each)]

    def candidates(self, written: str, with_temporary: bool = True) -> list[str]:
        """Return the stored names that a written name may stand for, best first. Raises 0A000.

        As in PostgreSQL, the lookup of a function passes False, and finds a temporary one only as `pg_temp.name`.
        """
        schema, _, name = written.rpartition(SEPARATOR)
        if not schema:
            return [stored_name(each, name) for each in self.searched(with_temporary)]
        stored = stored_name((self.temporary or schema) if schema == TEMPORARY else schema, name)
        self.require_accessible(stored)
        return [stored]

    def require_accessible(self, stored: str) -> None:
        """Raise 0A000 if a name is in the temporary schema of another session."""
        if is_temporary(stored) and schema_of(stored) != self.temporary:
            raise SqlError("0A000", "cannot access temporary tables of other sessions")


PUBLIC_PATH = SearchPath()
