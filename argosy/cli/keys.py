"""The commands `argosy get`, `put`, `add`, `ttl`, `delete`, `scan`, `mappings`, `watch` and `outcome`.

Arguments are validated before the database is opened, so that a mistake creates no data directory.
`argosy/cli/support/notation.py` defines how keys and values are written.
"""

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from math import inf
from typing import Any, NamedTuple

import click

from argosy.api.mapping.rows import MARKER, RowFormat, mapping_prefix
from argosy.api.sync import Database, Transaction
from argosy.cli.support import notation, output
from argosy.cli.support.mappings import known_format, list_mappings, open_mapping, parse_value, shown
from argosy.cli.support.notation import InvalidArgument
from argosy.cli.support.options import (
    CREATE_DATA_HELP,
    OPEN_DATA_HELP,
    TimeSpan,
    data_option,
    json_option,
    read_only_option,
    target_options,
)
from argosy.cli.support.target import Target
from argosy.node.base.terminal import escape_control_chars, format_size
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.base.keys import USER_SPACE, key_weight
from argosy.txn.client.codec_records import BUILT_IN_CODECS, record_of_row
from argosy.txn.client.keyspace import Keyspace
from argosy.txn.client.transaction import Row
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX, TTL_SECONDS_MAX, TTL_SECONDS_MIN, WRITE_SET_KEY_BYTES_MAX
from argosy.txn.protocol.counters import COUNTER_MAX, COUNTER_MIN
from argosy.txn.protocol.errors import BadInput, HistoryCollected
from argosy.txn.protocol.ticket import unpack_ticket
lazy from argosy.cli.support.row_changes import format_batch
lazy from argosy.txn.protocol.key_notation import KeyNotation
lazy from argosy.txn.protocol.mapping_keys import Key, unpack
lazy from argosy.txn.watch.buffer import Change

DELETE_BATCH_KEYS = 5_000  # Keys per transaction of a delete that is not atomic. Long keys count as several.
PREFIX_IS_START = "\0"  # The value of a bare `scan --prefix`. No real argument can contain this character.
TTL_TYPE = TimeSpan(TTL_SECONDS_MIN, TTL_SECONDS_MAX)


class NotConfirmed(click.ClickException):
    """A delete that needs --yes."""

    exit_code = 3


class KeyCommand(click.Command):
    """A command whose arguments are data, and may therefore look like options."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, and explain how to pass one such as -5."""
        try:
            return super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            if error.option_name.startswith("--"):
                raise
            raise InvalidArgument(
                f"no such option: {escape_control_chars(error.option_name)}; if a key or value starts with a dash, "
                "write the options first, then --, then the arguments"
            ) from error


def format_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add --text, --hex and --json."""
    return notation.text_option(json_option(command))


def if_version_option[Command: Callable[..., object]](command: Command) -> Command:
    """Add --if-version."""
    option = click.option(
        "--if-version",
        type=click.IntRange(0, COUNTER_MAX),
        metavar="VERSION",
        help="Fail unless the key has this version. 0 means that it must not exist.",
    )
    return option(command)


trace_option = click.option("--trace", is_flag=True, help="Draw the requests and their times on standard error.")


@contextmanager
def _tracing(db: Database, is_wanted: bool) -> Iterator[None]:
    """Print the trace of a block if that is wanted, also after an error."""
    trace = db.trace() if is_wanted else None
    try:
        with trace or nullcontext():
            yield
    finally:
        if trace is not None:
            click.echo(trace, err=True)


@click.command("get", cls=KeyCommand)
@click.argument("key")
@click.option("--show-version", is_flag=True, help="Print the key's version on a line before the value.")
@trace_option
@format_options
@read_only_option
@target_options(OPEN_DATA_HELP)
def get_command(target: Target, key: str, show_version: bool, trace: bool, text: bool | None, as_json: bool) -> None:
    """Print the value of KEY. The exit status is 1 if the key does not exist.

    KEY is text, or with --hex bytes after 0x. A pipe or file receives exactly the value's bytes, with no newline
    added. On a terminal, control characters are escaped, a binary value is shown in hexadecimal, and the line is ended.

    A KEY such as "mapping:flags['beta']" names an item of a mapping, whose value is printed in Python's notation.
    """
    key_bytes, item = _parse_item(key, text)
    with target.open_database(collect=False) as db, _tracing(db, trace):
        value, version = db.get_versioned(key_bytes) if show_version else (db.get(key_bytes), 0)
        if item and value is not None:
            value = repr(open_mapping(db, item.mapping)._format.decode_value(item.key, value)).encode()
    if value is None:
        raise _not_found(key_bytes)
    if as_json:
        _print_lines([notation.format_json(key=key_bytes, value=value, **_version_field(version))])
        return
    if show_version:
        _print_lines([str(version)])
    if sys.stdout.isatty():
        _print_lines([notation.format_for_terminal(value, multiline=True).removesuffix("\n")])
    else:
        sys.stdout.buffer.write(value)


@click.command("put", cls=KeyCommand)
@click.argument("key")
@click.argument("value", required=False)
@click.option("--ttl", type=TTL_TYPE, help="Delete the key after this time, unless it is written again.")
@click.option("--keep-ttl", is_flag=True, default=None, help="Keep the TTL of an existing key.")
@if_version_option
@click.option("--show-version", is_flag=True, help="Print the key's new version instead of OK.")
@trace_option
@format_options
@target_options(CREATE_DATA_HELP)
def put_command(
    target: Target,
    key: str,
    value: str | None,
    show_version: bool,
    trace: bool,
    text: bool | None,
    as_json: bool,
    **settings: Any,
) -> None:
    """Set KEY to VALUE.

    Both are text, or with --hex bytes after 0x. If VALUE is missing or -, the value is exactly the bytes of standard
    input, including a final newline.

    A KEY such as "mapping:flags['beta']" names an item of a mapping. VALUE is then JSON or a Python literal.
    """
    key_bytes, item = _parse_item(key, text)
    if value is None or (value == notation.STDIN_VALUE and not text):
        if sys.stdin.isatty():
            click.echo("type the value, and end it with Ctrl-D", err=True)
        value_bytes = sys.stdin.buffer.read(VALUE_BYTES_MAX + 1)
    else:
        value_bytes = notation.parse(value, "VALUE", text)
    if len(value_bytes) > VALUE_BYTES_MAX:
        raise InvalidArgument(
            f"the value is larger than the limit of {VALUE_BYTES_MAX} bytes, so nothing was written; compress it, or "
            "divide it among several keys"
        )
    options = {name: each for name, each in settings.items() if each is not None}
    parsed = parse_value(value_bytes) if item else None
    with target.open_database(create=True) as db, _tracing(db, trace):
        if item:
            version = open_mapping(db, item.mapping).put(item.key, parsed, **options) or 0
        else:
            version = db.put(key_bytes, value_bytes, **options)
    if as_json:
        fields = _version_field(version if show_version else 0)
        _print_lines([notation.format_json(key=key_bytes, size=len(value_bytes), **fields)])
    else:
        _print_lines([str(version) if show_version else "OK"])


@click.command("add", cls=KeyCommand)
@click.argument("key")
@click.argument("amount", type=click.IntRange(COUNTER_MIN, COUNTER_MAX), default=1)
@click.option("--ttl", type=TTL_TYPE, help="Give a new counter this TTL. An existing one keeps its own.")
@format_options
@target_options(CREATE_DATA_HELP)
def add_command(target: Target, key: str, amount: int, ttl: float | None, text: bool | None, as_json: bool) -> None:
    """Add AMOUNT, by default 1, to the counter at KEY, and print its new value.

    A counter is a signed 64-bit integer in decimal, and a missing key counts as 0. The key keeps its TTL. To
    subtract, write `argosy add -- KEY -5`.
    """
    key_bytes, item = _parse_item(key, text)
    with target.open_database(create=True) as db:
        add = partial(open_mapping(db, item.mapping).add, item.key) if item else partial(db.add, key_bytes)
        total = add(amount, ttl=ttl)
    _print_lines([notation.format_json(key=key_bytes, value=total) if as_json else str(total)])


@click.command("ttl", cls=KeyCommand)
@click.argument("key")
@click.argument("seconds", type=TTL_TYPE, required=False)
@click.option("--remove", is_flag=True, help="Make the key permanent.")
@format_options
@read_only_option
@target_options(OPEN_DATA_HELP)
def ttl_command(
    target: Target, key: str, seconds: float | None, remove: bool, text: bool | None, as_json: bool
) -> None:
    """Print the seconds until KEY expires, or "permanent". With SECONDS, first give the key that TTL.

    The exit status is 1 if the key does not exist.
    """
    key_bytes, _ = _parse_item(key, text)
    if remove and seconds is not None:
        raise InvalidArgument("pass either SECONDS or --remove, not both")
    with target.open_database(collect=remove or seconds is not None) as db:
        if remove:
            db.persist(key_bytes)
        elif seconds is not None:
            db.expire(key_bytes, seconds)
        remaining = db.ttl(key_bytes)
    if remaining is None:
        raise _not_found(key_bytes)
    if as_json:
        _print_lines([notation.format_json(key=key_bytes, remaining_seconds=None if remaining == inf else remaining)])
    else:
        _print_lines(["permanent" if remaining == inf else f"{remaining:.1f}"])


@click.command("delete", cls=KeyCommand)
@click.argument("key")
@click.option("--prefix", is_flag=True, help="Delete all keys that start with KEY.")
@click.option("--yes", is_flag=True, help="Allow an empty prefix, and a delete that needs several transactions.")
@if_version_option
@format_options
@target_options(OPEN_DATA_HELP)
def delete_command(
    target: Target, key: str, prefix: bool, yes: bool, if_version: int | None, text: bool | None, as_json: bool
) -> None:
    """Delete KEY, and print how many keys were deleted. A missing key is not an error.

    KEY is text, or with --hex bytes after 0x. With --prefix, the keys are deleted in one transaction. If they are too
    many for that, nothing is deleted unless you pass --yes, which deletes them in batches. SQL tables are not affected.

    A KEY such as "mapping:flags['beta']" names an item of a mapping.
    """
    key_bytes, item = _parse_item(key, text)
    if prefix and item:
        raise InvalidArgument("--prefix does not apply to an item of a mapping; remove it")
    if prefix and if_version is not None:
        raise InvalidArgument("--if-version applies to one key; remove --prefix")
    if prefix and not key_bytes and not yes:
        raise NotConfirmed("an empty prefix matches every key, so nothing was deleted; pass --yes to delete them all")
    with target.open_database() as db:
        if if_version is not None:
            db.delete(key_bytes, if_version=if_version)
            count = 1 if if_version else 0
        else:
            count = _delete_prefix(db, key_bytes, yes) if prefix else db.run(_delete_key, key_bytes)
    _print_lines([notation.format_json(deleted=count) if as_json else f"deleted {output.format_count(count, 'key')}"])


@click.command("scan", cls=KeyCommand)
@click.argument("start", required=False)
@click.argument("end", required=False)
@click.option(
    "--prefix",
    is_flag=False,
    flag_value=PREFIX_IS_START,
    metavar="[PREFIX]",
    help="List only the keys that start with PREFIX, which defaults to START.",
)
@click.option("--limit", type=click.IntRange(min=1), metavar="N", help="List at most this many keys.")
@click.option("--reverse", is_flag=True, help="List the keys in descending order.")
@click.option("--keys-only", is_flag=True, help="List the keys without their values.")
@trace_option
@format_options
@read_only_option
@target_options(OPEN_DATA_HELP)
def scan_command(
    target: Target, start: str | None, end: str | None, prefix: str | None, text: bool | None, **listing: Any
) -> None:
    """List the keys from START up to, but not including, END. All rows come from one snapshot.

    Each line has a key, a tab and the value, or a JSON object with --json. Binary data is printed in hexadecimal after
    0x, and --hex takes such arguments. Without --hex, a terminal shows the key of a mapping as mapping:NAME[KEY].
    """
    if prefix == PREFIX_IS_START:
        if start is None:
            raise InvalidArgument("--prefix needs a prefix, as in `argosy scan --prefix user/`")
        prefix = start
    first = _parse_key(start or "", "START", text)
    last = None if end is None else _parse_key(end, "END", text)
    if last is not None and last < first:
        raise InvalidArgument("END is before START; give the lower key first, also with --reverse")
    _list_rows(target, first, last, _parse_key(prefix or "", "PREFIX", text), text is False, **listing)


@click.command("mappings")
@click.argument("name", default="")
@click.argument("codec", type=click.Choice(BUILT_IN_CODECS), required=False)
@json_option
@read_only_option
@target_options(OPEN_DATA_HELP)
def mappings_command(target: Target, name: str, codec: str | None, as_json: bool) -> None:
    """List the mappings of the Python API with their sizes, or the items of the mapping NAME.

    Keys and values are written in Python's notation, or in hexadecimal if they cannot be decoded. Name the codec if it
    is not recognized from the first values.
    """
    with target.open_database(collect=False) as db:
        columns, rows = list_mappings(db, name, codec or "")
        if as_json:
            _print_lines(notation.format_json(**dict(zip(columns, row, strict=True))) for row in rows)
        else:
            _print_lines(f"{escape_control_chars(first)}\t{second}" for first, second in rows)


@click.command("outcome")
@click.argument("ticket")
@json_option
@target_options(OPEN_DATA_HELP)
def outcome_command(target: Target, ticket: str, as_json: bool) -> None:
    """Print whether a write with an unknown outcome was applied. The answer is final.

    TICKET is the hexadecimal string from the write's error message.
    """
    try:
        ticket_bytes = bytes.fromhex(ticket)
        unpack_ticket(ticket_bytes)
    except ValueError as error:
        raise InvalidArgument("TICKET is damaged or incomplete; copy all of it from the error message") from error
    with target.open_database(collect=False) as db:
        version = db.outcome(ticket_bytes) or 0
    if as_json:
        _print_lines([notation.format_json(applied=version > 0, version=version)])
    else:
        _print_lines([f"applied with version {version}" if version else "not applied"])


@click.command("watch", cls=KeyCommand)
@click.argument("key", required=False)
@click.argument("end", required=False)
@click.option("--prefix", is_flag=True, help="Watch all keys that start with KEY.")
@click.option(
    "--after",
    type=click.IntRange(min=0),
    metavar="TIMESTAMP",
    help="Start with the changes after this timestamp instead of now.",
)
@click.option("--previous", is_flag=True, help="Also print the value that each change replaced.")
@data_option("mapping")
@data_option("table")
@click.option("--snapshot", is_flag=True, help="With --table, first print the existing rows as inserts.")
@data_option("database")
@format_options
@target_options(OPEN_DATA_HELP)
def watch_command(
    target: Target, key: str | None, end: str | None, prefix: bool, text: bool | None, as_json: bool, **options: Any
) -> None:
    """Print each change of KEY, or of the keys from KEY up to but not including END, until Ctrl-C.

    Each line has the commit timestamp, PUT or DELETE, the key and the value, separated by tabs, or a JSON object with
    --json. A missing value is shown as -. Changes come in commit order, and --after resumes from a timestamp.

    With --mapping, keys and values are in Python's notation if the recorded codec is a built-in one.

    With --table, each line has the timestamp, INSERT, UPDATE or DELETE, the new row and the old row.
    """
    table, snapshot, database = (options.pop(name) for name in ("table", "snapshot", "database"))
    if (mapping := options.pop("mapping")) is not None:
        if key is not None or table is not None:
            raise InvalidArgument("give only one of KEY, --mapping and --table")
        key, prefix, text = notation.format_key(mapping_prefix(mapping)), True, False
    if table is not None:
        if key is not None or prefix:
            raise InvalidArgument("give either --table or KEY, not both")
        return _watch_table(target, table, as_json, after=options["after"], snapshot=snapshot, database=database)
    if key is None or snapshot or database is not None:
        raise InvalidArgument("give a KEY or --table NAME" if key is None else "--snapshot and --database need --table")
    first = _parse_key(key, "KEY", text)
    span: dict[str, Any] = {"prefix" if prefix else "key": first}
    if end is not None:
        span = {"start": first, "end": _parse_key(end, "END", text)}
        if prefix or span["end"] <= first:
            raise InvalidArgument("give either --prefix or END, not both" if prefix else "END must come after KEY")
    with target.open_database() as db, db.watch(**span, **options) as watch:
        if sys.stderr.isatty():
            click.echo(f"watching after timestamp {watch.timestamp}; stop with Ctrl-C", err=True)
        format_change = partial(_format_change, previous=options["previous"], as_json=as_json)
        try:
            for timestamp, changes in watch:
                items = known_format(db, mapping) if mapping is not None and changes else None
                _print_lines([format_change(timestamp, each, items) for each in changes])
        except HistoryCollected as error:
            raise click.ClickException(
                f"the changes after timestamp {watch.timestamp} are older than the retention period; read the keys "
                "with `argosy scan`, and watch again without --after"
            ) from error


def _watch_table(target: Target, table: str, as_json: bool, **options: Any) -> None:
    try:
        with target.open_database() as db, db.watch_table(table, **options) as watch:
            if sys.stderr.isatty():
                click.echo(f"watching table {escape_control_chars(table)}; stop with Ctrl-C", err=True)
            for batch in watch:
                _print_lines(format_batch(batch, as_json))
    except HistoryCollected as error:
        raise click.ClickException(f"{error}; to start again, pass --snapshot without --after") from error


# -- Arguments and output ----------------------------------------------------------------------------------------------


def _parse_key(argument: str, name: str, as_text: bool | None) -> bytes:
    key = notation.parse(argument, name, as_text)
    try:
        Keyspace(USER_SPACE).range_key(key)
    except BadInput as error:
        raise InvalidArgument(f"{error}; use a shorter {name}") from error
    return key


class _Item(NamedTuple):
    mapping: str
    key: Key


def _parse_item(argument: str, as_text: bool | None) -> tuple[bytes, _Item | None]:
    """Return the key that KEY stands for, and the item of a mapping if it is written as one."""
    key = _parse_key(argument, "KEY", as_text)
    if not argument.startswith("mapping:") or not notation.is_like_item(key):
        return key, None
    try:
        key = KeyNotation().parse(argument)[1:]
        record = record_of_row(key)
        assert record is not None, "the notation has the name of a mapping"
        return key, _Item(record.name, unpack(key.removeprefix(mapping_prefix(record.name))))
    except BadInput as error:
        raise InvalidArgument(
            f"{escape_control_chars(argument[:80])} names no item; write it like mapping:stock['pear'], or pass a "
            "plain key of this form in hexadecimal with --hex"
        ) from error


def _not_found(key: bytes) -> click.ClickException:
    return click.ClickException(f"key not found: {notation.format_named_key(key)}; `argosy scan` lists the keys")


def _version_field(version: int) -> dict[str, int]:
    """Return the JSON field for a version that was asked for, or none if `version` is 0."""
    return {"version": version} if version else {}


def _list_rows(
    target: Target,
    start: bytes,
    end: bytes | None,
    prefix: bytes,
    as_hex: bool,
    as_json: bool,
    keys_only: bool,
    trace: bool,
    **scan: Any,
) -> None:
    format_value = notation.format_for_terminal if sys.stdout.isatty() else notation.format_value
    by_name = sys.stdout.isatty() and not as_hex  # A program gets keys that it can pass to other commands.
    format_key = notation.format_named_key if by_name else notation.format_key
    has_mappings = False

    def format_row(row: Row) -> str:
        nonlocal has_mappings
        key, value = row
        has_mappings |= key.startswith(MARKER)
        if as_json:
            return notation.format_json(key=key) if keys_only else notation.format_json(key=key, value=value)
        return format_key(key) if keys_only else f"{format_key(key)}\t{format_value(value)}"

    with target.open_database(collect=False) as db, _tracing(db, trace):
        _print_lines(map(format_row, db.scan(start, end, prefix=prefix, **scan)))
    if has_mappings and sys.stderr.isatty() and not as_json and not as_hex:
        start_text = "mapping:" if by_name else "0xfe20"
        click.echo(
            f"the keys that start with {start_text} belong to mappings; `argosy mappings` decodes them", err=True
        )


def _format_change(timestamp: int, change: "Change", items: RowFormat | None, previous: bool, as_json: bool) -> str:
    kind = "DELETE" if change.value is None else "PUT"
    values = {"value": change.value, "previous": change.previous} if previous else {"value": change.value}
    decoded: dict[str, str | None] = {}
    if items is not None:
        decoded["decoded_key"], decode = shown(items.decode_key, change.key), partial(items.decode_value, "")
        decoded |= {f"decoded_{name}": None if each is None else shown(decode, each) for name, each in values.items()}
    if as_json:
        fields = {"key": change.key, **values, "transaction": change.transaction.hex(), **decoded}
        return notation.format_json(timestamp=timestamp, type=kind, **fields)
    if decoded:
        return "\t".join((str(timestamp), kind, *(each or notation.NO_VALUE for each in decoded.values())))
    format_value = notation.format_for_terminal if sys.stdout.isatty() else notation.format_value
    texts = [notation.NO_VALUE if each is None else format_value(each) for each in values.values()]
    return "\t".join((str(timestamp), kind, notation.format_key(change.key), *texts))


def _print_lines(lines: Iterable[str]) -> None:
    """Print lines as they are produced. A pipe receives UTF-8 regardless of the locale, so that nothing is lost."""
    on_terminal = sys.stdout.isatty()
    for line in lines:
        if on_terminal:
            print(line)
        else:
            sys.stdout.buffer.write(f"{line}\n".encode())
    sys.stdout.flush()


# -- Deleting ----------------------------------------------------------------------------------------------------------


class _TooManyKeys(Exception):
    """The keys to delete do not fit in one transaction."""


def _delete_key(transaction: Transaction, key: bytes) -> int:
    if key not in transaction:
        return 0
    transaction.delete(key)
    return 1


def _delete_prefix(db: Database, prefix: bytes, allow_batches: bool) -> int:
    """Delete the keys that start with `prefix`, atomically if possible, and return their number."""
    with suppress(_TooManyKeys):
        return len(db.run(_delete_span, prefix, prefix, None))
    problem = (
        f"the prefix matches more than this command deletes in one transaction ({TRANSACTION_KEYS_MAX:,} keys, or "
        f"{format_size(WRITE_SET_KEY_BYTES_MAX)} of keys)"
    )
    if not allow_batches:
        raise NotConfirmed(f"{problem}, so nothing was deleted; pass --yes to delete in batches, which is not atomic")
    click.echo(f"{problem}; deleting in batches of {DELETE_BATCH_KEYS:,} keys, which is not atomic", err=True)
    count, start = 0, prefix
    try:
        while keys := db.run(_delete_span, prefix, start, DELETE_BATCH_KEYS):
            count, start = count + len(keys), keys[-1] + b"\x00"
            click.echo(f"deleted {count:,} keys so far", err=True)
    except BaseException:
        click.echo(f"stopped after deleting at least {count:,} keys; repeat the command to delete the rest", err=True)
        raise
    return count


def _delete_span(transaction: Transaction, prefix: bytes, start: bytes, limit: int | None) -> list[bytes]:
    """Delete up to `limit` keys with the prefix, from `start` on, and return them. Raises `_TooManyKeys`."""
    keys: list[bytes] = []
    size = weight = 0
    for key, _ in transaction.scan(start, prefix=prefix, limit=limit):
        keys.append(key)
        weight += key_weight(key)
        if limit is not None and weight >= limit:
            break
        size += len(USER_SPACE) + len(key)
        if len(keys) > TRANSACTION_KEYS_MAX or size > WRITE_SET_KEY_BYTES_MAX:
            raise _TooManyKeys
    for key in keys:
        transaction.delete(key)
    return keys
