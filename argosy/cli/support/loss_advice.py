"""The steps that follow `argosy recover give-up`, with a command line for each table and key prefix that lost data."""

import shlex
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from textwrap import wrap

from argosy.cli.support.notation import HEX_PREFIX, format_key
from argosy.node.base.spans import SpanSet, after_prefix
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.keys import USER_SPACE
from argosy.sql.base.lexical import quote_identifier, quote_unless_plain
from argosy.sql.base.system.qualified import bare_name, is_temporary, sibling_name
from argosy.sql.storage.databases import DEFAULT_NAMES
from argosy.sql.storage.key_owners import KeyOwner
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.mapping_keys import MARKER, unpack

BACKUPS = "BACKUPS"  # The operator replaces this word with the directory or the URL of the backups.
NAME_STEM_BYTES = 40  # With its suffix, the name of a copy must fit into 63 bytes.

LINE_COLUMNS = 116

_REINDEX = """\
Rebuild the indexes of these tables, which keep their remaining rows. If such a table has no primary key, restart the
gateways and programs that insert into it, because their row ids may collide."""
_RESTORE_TABLES = """\
Bring the rows back from the last backup before the loss. An INSERT fires the table's triggers, and also brings back
the rows that were deleted since that backup. Where no INSERT is listed, the table has no key that tells which rows it
lacks, so compare it with its copy."""
_RESTORE_KEYS = """\
Bring the keys back from the last backup before the loss. If a prefix has new keys by now, give --to an unused one.
Where --to differs from the selection, copy the missing keys from there."""
_UNNAMED_TABLES = """\
The tables could not be named. Once the SQL catalog is available, run REINDEX TABLE on each that has lost keys, restore
it with --table, --to and --backup-before {timestamp}, and copy its rows back."""


@dataclass(frozen=True, slots=True)
class LossAdvice:
    """The advice for the `lost` range keys. Backups before `timestamp` have them, and later ones do not.

    `owners` has the indexes of all tables, or is None if they are unknown. `target` has the options that reach the
    cluster. A restore `ignores_placement` if the backup's rules may require labels that only the lost nodes had.
    """

    lost: SpanSet
    owners: Sequence[KeyOwner] | None
    timestamp: int
    target: Sequence[str]
    ignores_placement: bool

    def format(self) -> str:
        """Return the numbered steps."""
        tables = self._damaged_tables()
        steps = [
            (_REINDEX, [self._sql(each, f"REINDEX TABLE {quote_identifier(each.table.name)}") for each in tables]),
            (_RESTORE_TABLES, [command for each in tables for command in self._restore_table(each)]),
            (_RESTORE_KEYS, list(self._restore_keys())),
        ]
        steps = [(text, commands) for text, commands in steps if commands]
        if self.owners is None:
            steps.append((_UNNAMED_TABLES.format(timestamp=self.timestamp), []))
        steps += [
            ("Look for broken indexes and foreign keys.", [self._command("check", "--sql")]),
            ("Check the other data of the transactions that wrote these keys just before the loss.", []),
            (
                "Start a new chain of backups, because the earlier one cannot be extended. A schedule does so itself.",
                [self._command("backup", BACKUPS, "--full")],
            ),
        ]
        lines = [
            "Empty ranges have taken over these keys, and the lost nodes are removed. Take these steps before the "
            f"earlier\nbackups expire, and replace {BACKUPS} with their directory or URL. If they are encrypted, add\n"
            "--passphrase-file FILE to each command that names them."
        ]
        for number, (text, commands) in enumerate(steps, 1):
            lines += wrap(f" {number}. {text}", LINE_COLUMNS, subsequent_indent="    ", break_on_hyphens=False)
            lines += [f"      {each}" for each in commands]
        return "\n".join(lines)

    def _damaged_tables(self) -> list[KeyOwner]:
        """Return the primary index of each table that has lost keys. A parent is usually older than its children."""
        tables = [
            each
            for each in self.owners or ()
            if each.source.is_primary and self._touches(each.table_prefix) and not is_temporary(each.table.name)
        ]
        return sorted(tables, key=lambda each: (each.database, each.table.id))

    def _touches(self, prefix: bytes) -> bool:
        return bool(self.lost.intersection(prefix, after_prefix(prefix)))

    def _restore_table(self, rows: KeyOwner) -> Iterator[str]:
        if not self._touches(rows.prefix):
            return
        table = rows.table
        copy = _unused_name(
            table.name, {each.table.name for each in self.owners or () if each.database == rows.database}
        )
        yield self._restore(*_database_option(rows), "--table", rows.table_name, "--to", quote_unless_plain(copy))
        has_key = all(table.columns[each] in table.visible_columns for each in table.primary_key)
        columns = ", ".join(quote_identifier(each.name) for each in table.visible_columns if not each.generated)
        if columns and (has_key or not self.lost.gaps(rows.prefix, after_prefix(rows.prefix))):
            yield self._sql(
                rows,
                f"INSERT INTO {quote_identifier(table.name)} ({columns}) OVERRIDING SYSTEM VALUE SELECT {columns} "
                f"FROM {quote_identifier(copy)} ON CONFLICT DO NOTHING; DROP TABLE {quote_identifier(copy)}",
            )

    def _restore_keys(self) -> Iterator[str]:
        """Yield a restore in place for each prefix that is lost whole, and one under another name for the others."""
        partial: set[bytes] = set()
        for start, end in self.lost.intersection(USER_SPACE, after_prefix(USER_SPACE)):
            prefix = start
            while after_prefix(prefix) < end:
                prefix = prefix[:-1]
            if _mapping_name(prefix) is not None:
                prefix = prefix[: prefix.index(0) + 1]
            if (prefix, after_prefix(prefix)) == (start, end):
                yield self._restore_prefix(prefix, in_place=True)
            else:
                partial.add(prefix)
        for prefix in sorted(partial):
            if not prefix.startswith(tuple(partial - {prefix})):
                yield self._restore_prefix(prefix, in_place=False)

    def _restore_prefix(self, range_prefix: bytes, in_place: bool) -> str:
        if (name := _mapping_name(range_prefix)) is not None:
            return self._restore("--mapping", name, "--to", name if in_place else f"{name}_restored")
        prefix = range_prefix.removeprefix(USER_SPACE)
        to = prefix if in_place else b"restored/" + prefix
        words = "--prefix", format_key(prefix), "--to", format_key(to)
        return self._restore(*words, *(["--hex"] if any(each.startswith(HEX_PREFIX) for each in words) else []))

    def _restore(self, *selection: str) -> str:
        placement = ("--ignore-placement",) if self.ignores_placement else ()
        return self._command("restore", BACKUPS, *selection, "--backup-before", str(self.timestamp), *placement)

    def _sql(self, owner: KeyOwner, text: str) -> str:
        return self._command("sql", *_database_option(owner), "-c", text)

    def _command(self, *words: str) -> str:
        return escape_control_chars(shlex.join(["argosy", *words, *self.target]))


def _database_option(owner: KeyOwner) -> tuple[str, ...]:
    return () if owner.database == DEFAULT_NAMES[0] else ("--database", owner.database)


def _unused_name(table: str, taken: Collection[str]) -> str:
    stem = bare_name(table).encode()[:NAME_STEM_BYTES].decode(errors="ignore")
    names = (sibling_name(table, f"{stem}_restored{number or ''}") for number in count())
    return next(each for each in names if each not in taken)


def _mapping_name(range_prefix: bytes) -> str | None:
    """Return the name of the mapping that has all keys with a prefix, if there is one."""
    if range_prefix.startswith(USER_SPACE + MARKER):
        head, terminator, _ = range_prefix.removeprefix(USER_SPACE + MARKER).partition(b"\x00")
        with suppress(BadInput):
            name = unpack(head + terminator)
            return name if isinstance(name, str) and name else None
    return None
