"""The data that the options of `argosy ranges`, `split` and `merge` select, and the keys that their arguments name."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import click

from argosy.api.mapping.rows import RowFormat
from argosy.cli.support.admin_client import AdminSession
from argosy.node.base.spans import Span, after_prefix
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.keys import BUCKET_TAG, ETCD_SPACE, MAX_KEY, MIN_KEY, USER_SPACE, is_valid_key
from argosy.runtime.monitoring.key_names import read_notation
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.key_notation import KeyNotation, parse_bytes, parse_literal, space_of
from argosy.txn.protocol.mapping_keys import pack

if TYPE_CHECKING:
    from argosy.sql.storage.key_owners import KeyOwner


def selection_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add an option for each field of `Selection`."""
    for option in (
        click.option("--etcd-prefix", metavar="KEY", help="Select the keys of etcd clients that have this prefix."),
        click.option("--mapping", metavar="NAME", help="Select this mapping of the Python API."),
        click.option(
            "--database", metavar="NAME", help="Look for --table or --index here, and not in the default one."
        ),
        click.option("--index", metavar="NAME", help="Select this index."),
        click.option("--table", metavar="NAME", help="Select this table."),
    ):
        command = option(command)
    return command


def notation_for(session: AdminSession, keys: Collection[bytes]) -> KeyNotation:
    """Return the notation in which to print these keys."""
    with session.connect() as (connection, driver):
        return driver.run(read_notation(connection.client.router, keys))


@dataclass(frozen=True, slots=True)
class Selection:
    """A table, an index, a mapping, a prefix of etcd keys, or else all data."""

    table: str | None = None
    index: str | None = None
    database: str | None = None
    mapping: str | None = None
    etcd_prefix: str | None = None

    def __post_init__(self) -> None:
        if self._is_sql + (self.mapping is not None) + (self.etcd_prefix is not None) > 1:
            raise click.UsageError("select only one table, index, mapping or etcd prefix")
        if self.database is not None and not self._is_sql:
            raise click.UsageError("--database needs --table or --index")

    @property
    def _is_sql(self) -> bool:
        return self.table is not None or self.index is not None

    def span(self, session: AdminSession) -> Span:
        """Return the selected range keys. A table includes its indexes."""
        prefix = self._prefix()
        if self._is_sql:
            owner = self._owner(session)
            prefix = owner.table_prefix if self.index is None else owner.prefix
        return (prefix, after_prefix(prefix)) if prefix else (MIN_KEY, MAX_KEY)

    def keys(self, session: AdminSession, texts: Sequence[str]) -> list[bytes]:
        """Return the range keys for the arguments, or without any the start of the selected data."""
        try:
            if self._is_sql:
                keys = _index_keys(self._owner(session), texts)
            elif prefix := self._prefix():
                parse = parse_bytes if self.mapping is None else _mapping_key
                keys = [prefix + parse(each) for each in texts] or [prefix]
            else:
                keys = list(map(_input_notation(session, texts).parse, texts))
        except BadInput as error:
            raise click.UsageError(escape_control_chars(str(error))) from error
        if not keys:
            raise click.UsageError("pass a KEY, or one of --table, --index, --mapping and --etcd-prefix")
        if not all(map(is_valid_key, keys)):
            raise click.BadParameter(f"the key is longer than the limit of {KEY_BYTES_MAX} bytes", param_hint="KEY")
        return sorted(set(keys))

    def _prefix(self) -> bytes:
        if self.mapping is not None:
            return USER_SPACE + RowFormat(self.mapping, "cbor").prefix
        return b"" if self.etcd_prefix is None else ETCD_SPACE + parse_bytes(self.etcd_prefix)

    def _owner(self, session: AdminSession) -> "KeyOwner":
        from argosy.sql.watch.lookup import index_by_name

        with session.connect() as (connection, driver):
            return driver.run(index_by_name(connection.core, self.database, self.table, self.index))


def _mapping_key(text: str) -> bytes:
    return pack(text if text.isidentifier() else parse_literal(text))


def _index_keys(owner: "KeyOwner", texts: Sequence[str]) -> list[bytes]:
    """Return the keys with these values. A hash-sharded index has one in each bucket."""
    from argosy.sql.storage.key_values import key_columns, parse_values

    buckets = [BUCKET_TAG + bytes((each,)) for each in range(owner.source.bucket_count)] or [b""]
    values = [parse_values(each, key_columns(owner.table, owner.source)) for each in texts] or [b""]
    return [owner.prefix + bucket + each for bucket in buckets for each in values]


def _input_notation(session: AdminSession, texts: Sequence[str]) -> KeyNotation:
    """Return a notation that can parse the texts. Ids need no catalog."""
    labels = [each.removeprefix("sql:") for each in texts if space_of(each) == "sql"]
    if not labels:
        return KeyNotation()
    from argosy.sql.storage.key_notation import SqlNotation
    from argosy.sql.storage.key_owners import all_owners

    if all(each[0].isdigit() for each in labels if each):
        return SqlNotation()
    with session.connect() as (connection, driver):
        return SqlNotation(driver.run(all_owners(connection.core)))
