"""The data that the options of a command select, and the keys that its arguments name."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from functools import wraps
from typing import cast

import click

from argosy.api.mapping.rows import mapping_prefix
from argosy.api.placement import find_data
from argosy.cli.support.admin_client import AdminSession
from argosy.cli.support.notation import parse, text_option
from argosy.cli.support.options import DATA_OPTIONS, data_option
from argosy.node.base.spans import Span, after_prefix
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.keys import BUCKET_TAG, ETCD_SPACE, MAX_KEY, MIN_KEY, USER_SPACE, is_valid_key
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.key_notation import KeyNotation, parse_bytes, parse_literal, space_of
from argosy.txn.protocol.mapping_keys import pack
lazy from argosy.api.cluster_methods import RuleData
lazy from argosy.api.key_names import read_notation
lazy from argosy.sql.storage.key_notation import SqlNotation
lazy from argosy.sql.storage.key_owners import KeyOwner, all_owners
lazy from argosy.sql.storage.key_values import key_columns, parse_values
lazy from argosy.sql.watch.lookup import index_by_name

_OPTION_OF_SPACE = {"mapping": "--mapping NAME", "sql": "--table NAME", "etcd": "--etcd-prefix KEY"}
_SQL_FIELDS = ("table", "index", "database")
Callback = Callable[..., None]


def selection_options(
    conflict_error: type[click.ClickException] = click.UsageError, **refusals: str
) -> Callable[[Callback], Callback]:
    """Return a decorator that adds an option for each field of `Selection`, and passes the parameter `selection`.

    `refusals` has the reason for each field that does not apply to the command. The help omits those options.
    `conflict_error` is raised for options that contradict each other, and so decides the exit status.
    """

    def decorate(command: Callback) -> Callback:
        @wraps(command)
        def with_selection(*arguments: object, **options: object) -> None:
            as_text = cast(bool | None, options.pop("text"))
            texts = {name: text for name in DATA_OPTIONS if isinstance(text := options.pop(name), str)}
            for name in sorted(refusals.keys() & texts):
                raise click.UsageError(f"--{name.replace('_', '-')} does not apply here: {refusals[name]}")
            if len({"table" if name in _SQL_FIELDS else name for name in texts}) > 1:
                raise conflict_error("select only one table, index, database, mapping, prefix or etcd prefix")
            command(*arguments, selection=Selection(**texts, as_text=as_text), **options)

        decorated: Callback = text_option(with_selection)
        for name in reversed(DATA_OPTIONS):
            decorated = data_option(name, hidden=name in refusals)(decorated)
        return decorated

    return decorate


def notation_for(session: AdminSession, keys: Collection[bytes]) -> KeyNotation:
    """Return the notation in which to print these keys."""
    with session.connect() as (connection, driver):
        return driver.run(read_notation(connection.client.router, keys))


@dataclass(frozen=True, slots=True)
class Selection:
    """A table, an index, a database, a mapping, a prefix of keys or of etcd keys, or else all data."""

    table: str | None = None
    index: str | None = None
    database: str | None = None
    mapping: str | None = None
    prefix: str | None = None
    etcd_prefix: str | None = None
    as_text: bool | None = field(default=None, compare=False)

    def __post_init__(self) -> None:
        self._bytes(self.prefix or self.etcd_prefix or "")
        # A prefix has always been plain text, so it cannot be read in the notation of `argosy ranges`.
        if self.prefix is not None and (option := _OPTION_OF_SPACE.get(space_of(self.prefix))):
            click.echo(f"warning: --prefix is read as plain text; to select that data by name, use {option}", err=True)

    def _bytes(self, prefix: str) -> bytes:
        return parse(prefix, "the prefix", self.as_text)

    @property
    def _has_owner(self) -> bool:
        return self.table is not None or self.index is not None

    def range_prefix(self) -> bytes:
        """Return the prefix of the selected range keys, or nothing for SQL and for all data. Raises BadInput."""
        if self.mapping is not None:
            return USER_SPACE + mapping_prefix(self.mapping)
        if self.prefix is not None:
            return USER_SPACE + self._bytes(self.prefix)
        return b"" if self.etcd_prefix is None else ETCD_SPACE + self._bytes(self.etcd_prefix)

    def rule_data(self) -> "RuleData":
        """Return the arguments that name this data in `Database.set_placement`."""
        return {
            "table": self.table,
            "database": self.database,
            "mapping": self.mapping,
            "prefix": None if self.prefix is None else self._bytes(self.prefix),
            "etcd_prefix": None if self.etcd_prefix is None else self._bytes(self.etcd_prefix),
        }

    def spans(self, session: AdminSession) -> Sequence[Span]:
        """Return the selected range keys in ascending order. A table includes its indexes."""
        prefix = self.range_prefix()
        if self._has_owner:
            owner = self._owner(session)
            prefix = owner.table_prefix if self.index is None else owner.prefix
        elif self.database is not None:
            with session.connect() as (connection, driver):
                rule = driver.run(find_data(connection.core, database=self.database))
            if not rule.subject:
                raise click.UsageError(f"{rule.name} does not exist; check its name")
            return rule.spans
        return [(prefix, after_prefix(prefix)) if prefix else (MIN_KEY, MAX_KEY)]

    def keys(self, session: AdminSession, texts: Sequence[str]) -> list[bytes]:
        """Return the range keys for the arguments, or without any the start of the selected data."""
        if self.database is not None and not self._has_owner:
            raise click.UsageError("--database needs --table or --index")
        try:
            if self._has_owner:
                keys = _index_keys(self._owner(session), texts)
            elif prefix := self.range_prefix():
                parse_key = parse_bytes if self.mapping is None else _mapping_key
                keys = [prefix + parse_key(each) for each in texts] or [prefix]
            else:
                keys = list(map(_input_notation(session, texts).parse, texts))
        except BadInput as error:
            raise click.UsageError(escape_control_chars(str(error))) from error
        if not keys:
            raise click.UsageError("pass a KEY, or one of --table, --index, --mapping, --prefix and --etcd-prefix")
        if not all(map(is_valid_key, keys)):
            raise click.BadParameter(f"the key is longer than the limit of {KEY_BYTES_MAX} bytes", param_hint="KEY")
        return sorted(set(keys))

    def _owner(self, session: AdminSession) -> "KeyOwner":
        with session.connect() as (connection, driver):
            return driver.run(index_by_name(connection.core, self.database, self.table, self.index))


def _mapping_key(text: str) -> bytes:
    return pack(text if text.isidentifier() else parse_literal(text))


def _index_keys(owner: "KeyOwner", texts: Sequence[str]) -> list[bytes]:
    """Return the keys with these values. A hash-sharded index has one in each bucket."""
    buckets = [BUCKET_TAG + bytes((each,)) for each in range(owner.source.bucket_count)] or [b""]
    values = [parse_values(each, key_columns(owner.table, owner.source)) for each in texts] or [b""]
    return [owner.prefix + bucket + each for bucket in buckets for each in values]


def _input_notation(session: AdminSession, texts: Sequence[str]) -> KeyNotation:
    """Return a notation that can parse the texts. Ids need no catalog."""
    labels = [each.removeprefix("sql:") for each in texts if space_of(each) == "sql"]
    if not labels:
        return KeyNotation()
    if all(each[0].isdigit() for each in labels if each):
        return SqlNotation()
    with session.connect() as (connection, driver):
        return SqlNotation(driver.run(all_owners(connection.core)))
