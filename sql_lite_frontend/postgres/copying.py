"""COPY FROM STDIN and COPY TO STDOUT. The formats are those of sql_lite_frontend/copying/, with PostgreSQL's values."""

import codecs
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.builtin.integers import REGCLASS
from argosy.sql.base.datatypes.columns import column_reader
from argosy.sql.base.datatypes.pg_types import data_type, text_decoder
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import HeldError, SqlError
from argosy.sql.base.limits import RECORD_CHARS_MAX
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.text_formats.encodings import UTF8, find_encoding, invalid_bytes
from argosy.sql.base.types import Type
from argosy.sql.copying.binary import BINARY_HEADER, BINARY_TRAILER, BinaryCopyDecoder, binary_row_encoder
from argosy.sql.copying.decoder import RowDecoder
from argosy.sql.copying.encoder import RowWriter
from argosy.sql.copying.options import END_OF_DATA, CopyOptions, build_options
from argosy.sql.executor.locks import announce_write, keep_open
from argosy.sql.executor.privileges import may_write_directly
from argosy.sql.executor.spill.spool import SpillFile, Spool
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.undo import Position
from argosy.sql.executor.writes.queue import fire_statement_triggers, run_postponed
from argosy.sql.parser import ast
from argosy.sql.parser.utility.postgres_ast import Copy
from argosy.sql.planner.columns import column_position
from argosy.sql.postgres.errors import name_table
from argosy.sql.postgres.settings.formats import TextStyle
from argosy.sql.postgres.statements import cached_statement
from argosy.sql.session.executemany import ParameterBatch
from argosy.sql.session.loading import prepare_load
from argosy.sql.session.planned import LongStatement, execute_batches, execute_planned
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.session.session import Session
from argosy.sql.session.transactions.records import Work
from argosy.sql.storage.catalog import Column, Table
from argosy.txn.access.privileges import INSERT

SLICE_BYTES = 16 << 10  # data that is decoded without a pause
INSERT_ROWS, INSERT_BYTES = 1_000, 4 << 20  # Decoded rows are inserted once they reach either size.
RECEIVED_BYTES = 1 << 20  # The data for a retry is kept in memory up to this size, and then in a temporary file.


def _options(statement: Copy, style: TextStyle) -> CopyOptions | None:
    """Return the options of the text and CSV formats, or None for the binary format. Raises SqlError."""
    if str(statement.options.get("format")).lower() != "binary":
        given = {"encoding": find_encoding(style.client_encoding).codec, **statement.options}
        return build_options(given, statement.is_from)
    for name in statement.options.keys() - {"format", "encoding"}:
        raise SqlError("42601", f"cannot specify {name.upper()} in BINARY mode")
    return None


def _find_table(name: ast.TableName, state: TransactionState) -> Coro[Table | None]:
    schema = yield from state.current_schema()
    return (yield from schema.table(state.transaction, (yield from state.resolve(schema, name)).name))


def _copied_columns(statement: Copy, table: Table) -> list[Column]:
    columns = [table.columns[column_position(table, each)] for each in statement.columns]
    for each in columns:
        if each.generated:
            raise SqlError("42P10", f'column "{each.name}" is a generated column')
        if columns.count(each) > 1:
            raise SqlError("42701", f'column "{each.name}" specified more than once')
    return columns or [each for each in table.visible_columns if not each.generated]


# -- COPY TO ---------------------------------------------------------------------------------------------------------


class CopyOut:
    """The encoder for the rows of a COPY TO. Text is in the client's encoding, unless the statement names another."""

    def __init__(self, result: Result, options: CopyOptions | None, style: TextStyle) -> None:
        self.binary, self.column_count = options is None, len(result.columns)
        self._options = options
        if options is None:
            self._encode_row = binary_row_encoder(result.column_types, find_encoding(style.client_encoding))
        else:
            self._writer = RowWriter(result.columns, options, refuses_ambiguity=False)
            self._encoders, self._codec = [style.encoder(each) for each in result.column_types], options.encoding
            self._encode_row = self._encode_line

    def header(self) -> bytes:
        """Return the data that precedes the rows, which may be empty."""
        if self._options is None:
            return BINARY_HEADER
        return self._encode_text(self._writer.header()) if self._options.header else b""

    def encode(self, rows: Rows) -> list[bytes]:
        """Return the data of each row."""
        return list(map(self._encode_row, rows))

    def trailer(self) -> bytes:
        """Return the data that follows the rows, which may be empty."""
        return BINARY_TRAILER if self.binary else b""

    def _encode_line(self, row: Row) -> bytes:
        pairs = zip(self._encoders, row, strict=True)
        return self._encode_text(self._writer.line([None if each is None else write(each) for write, each in pairs]))

    def _encode_text(self, text: str) -> bytes:
        try:
            return text.encode(self._codec)
        except UnicodeEncodeError as error:
            message = f'character U+{ord(text[error.start]):04X} has no equivalent in encoding "{self._codec}"'
            raise SqlError("22P05", message) from None


def start_copy_out(statement: Copy, text: str, style: TextStyle, transactions: Session) -> Coro[tuple[CopyOut, Result]]:
    """Run the query of a COPY TO in the open transaction, and return its encoder and its result."""
    options, query = _options(statement, style), statement.query
    if statement.table is not None:
        read = partial(_read_table, statement, text, transactions.engine)
        result = yield from transactions.run(Work(read, text, params=()))
    elif isinstance(query, ast.Query) or getattr(query, "returning", None):
        result = yield from transactions.execute_parsed(cached_statement(text, query), ())
    else:
        raise SqlError("0A000", "COPY query must have a RETURNING clause")
    return CopyOut(result, options, style), result


def _read_table(statement: Copy, text: str, engine: EngineResources, state: TransactionState) -> Coro[Result]:
    """List the columns of a table and read them, both on one snapshot."""
    assert statement.table is not None, "the statement names a table"
    table = yield from _find_table(statement.table, state)
    if table is None:
        columns: Sequence[ast.Expression] = statement.columns or [ast.Star("")]
    else:
        columns = [ast.Column("", each.name, dialect=Dialect.POSTGRES) for each in _copied_columns(statement, table)]
    outputs = tuple(ast.SelectItem(each, getattr(each, "name", "")) for each in columns)
    query = ast.Select(outputs, statement.table, dialect=Dialect.POSTGRES)
    return (yield from execute_planned(cached_statement(text, query), (), engine, state))


# -- COPY FROM -------------------------------------------------------------------------------------------------------


def _as_written(column: Column) -> Column:
    """Return a regclass column as a text, because only the INSERT can look up the names."""
    if column.declared is not REGCLASS:
        return column
    return replace(column, type=Type.TEXT.array if column.type.element else Type.TEXT, declared=None)


class _TextDecoder(RowDecoder):
    """A decoder of the text and CSV formats with PostgreSQL's values. `field` describes an invalid one."""

    def __init__(self, columns: Sequence[Column], options: CopyOptions, style: TextStyle) -> None:
        super().__init__(columns, options, [text_decoder(each, style.zone) for each in columns])
        self._readers = [column_reader(data_type(each), style.zone) for each in columns]
        self.field = ""
        self._characters = codecs.getincrementaldecoder(options.encoding)()
        self._held: list[str] = []  # Pieces without a line end wait here, so that a long row is not copied for each.
        self._held_chars = 0

    def feed_bytes(self, data: bytes, final: bool) -> Rows:
        """Return the rows that this piece completes, and all others if it is the `final` one."""
        rows = Rows()
        try:
            text = self._characters.decode(data, final)
        except UnicodeDecodeError as error:
            raise invalid_bytes(error.object[error.start : error.end], UTF8) from None
        self._held.append(text)
        self._held_chars += len(text)
        if final or "\n" in text or "\r" in text or self._held_chars > RECORD_CHARS_MAX:
            text, self._held, self._held_chars = "".join(self._held), [], 0
            rows += self.feed_columns(text, self._readers) or self.feed(text)
        if final:
            rows += self.finish()
        return rows

    def _take_record(self, record: str) -> Row | None:
        self._ended = self._ended or record == END_OF_DATA  # Whatever follows is ignored, also in CSV.
        return None if self._ended else super()._take_record(record)

    def _value(self, field: str, position: int) -> Value:
        null = self._options.null
        if field == null and not self._force_not_null[position]:
            return None
        text = self._decode(field)
        if self._force_null[position] and field != null and text == null:
            return None
        try:
            return self._parsers[position](text)
        except SqlError:
            self.field = f', column {self._names[position]}: "{text[:100]}"'
            raise


class CopyIn:
    """A COPY FROM, which inserts its rows in batches as they arrive.

    1. Decoded rows wait in `_rows` until it is clear whether the COPY is large. A large one gives an empty table
       unpublished storage, which has no size limit, but aborts concurrent writers as any schema change does.
    2. The checks and AFTER triggers of all batches wait in `_whole` for the end, as in any other statement.
    3. A COPY that is its whole transaction keeps the data in `_received`, commits itself, and retries after a conflict.
    """

    def __init__(self, statement: Copy, text: str, style: TextStyle, transactions: Session, alone: bool) -> None:
        self._statement, self._text, self._style, self._transactions = statement, text, style, transactions
        self._engine, self._options = transactions.engine, _options(statement, style)
        workspace = self._engine.workspace
        self._received = Spool(SpillFile(workspace), workspace.reserve(RECEIVED_BYTES), SLICE_BYTES) if alone else None
        self._beginning = transactions.session_state.undo.open(Position()) if alone else None
        self.binary = self._options is None
        self.column_count = self.count = 0

    def start(self) -> Coro[None]:
        """Look up the table in the open transaction. Raises SqlError."""
        return self._transactions.within(self._start, writes=not self._transactions.session_state.temporary_schema)

    def _start(self, state: TransactionState) -> Coro[None]:
        name = self._statement.table
        assert name is not None, "COPY FROM names a table"
        schema = yield from state.current_schema()
        name = yield from state.resolve(schema, name)
        state.require_writable(name.name)
        table = yield from _find_table(name, state)
        if table is None:
            if kind := (yield from schema.kind_of(state.transaction, name.name)):
                raise SqlError("42809", f'cannot copy to {kind} "{name.name}"')
            raise SqlError("42P01", f'relation "{name.name}" does not exist')
        if not (yield from may_write_directly(table, INSERT, schema, state)):
            raise SqlError("0A000", "COPY FROM is not supported with row-level security")
        yield from announce_write(state, table, state.catalog.open(table), contested=(), is_early=True)
        keep_open(state.transaction, table)
        columns = _copied_columns(self._statement, table)
        self._transactions.note_result()
        self._table, self.column_count, self.count = table, len(columns), 0
        if not self.binary:
            columns = list(map(_as_written, columns))
        self._types = tuple(map(value_type, columns))
        names, values = tuple(ast.Column("", each.name) for each in columns), map(ast.Parameter, range(len(columns)))
        insert = ast.Insert(name, names, (tuple(values),), overriding="system", dialect=Dialect.POSTGRES)
        self._insert = cached_statement(self._text, insert, self._types)
        self._decoder: _TextDecoder | BinaryCopyDecoder
        if self._options is None:
            self._decoder = BinaryCopyDecoder(self._types, find_encoding(self._style.client_encoding))
        else:
            self._decoder = _TextDecoder(columns, self._options, self._style)
        self._rows, self._bytes = Rows(), 0
        self._start_ts = state.transaction.start_ts
        self._whole: LongStatement | None = None
        self._rows_max = self._engine.load_limits.delete_keys // (1 + len(table.indexes))
        yield from fire_statement_triggers(table, "INSERT", True, state)

    def feed(self, data: bytes) -> Coro[None]:
        """Take a piece of the data, which may end anywhere."""
        if self._received is not None and data:
            try:
                for start in range(0, len(data), SLICE_BYTES):
                    self._received.append([(data[start : start + SLICE_BYTES],)])
            except SqlError:  # Without room for a copy of the data, a conflict is reported.
                self._received = None
        return self._with_retries(self._take(data), finished=False)

    def finish(self) -> Coro[None]:
        """Insert the last rows. `count` is then the number of all."""
        return self._with_retries(self._finish(), finished=True)

    def _with_retries(self, work: Coro[None], finished: bool) -> Coro[None]:
        while True:
            try:
                return (yield from work)
            except SqlError as error:
                if self._received is None or self._beginning is None or error.state != "40001":
                    raise
                held = HeldError(error)
            if not (yield from self._transactions.retry(self._beginning)):
                raise held.take()
            del held
            work = self._repeat(self._received, finished)

    def _repeat(self, received: Spool, finished: bool) -> Coro[None]:
        yield from self.start()
        for position in range(len(received)):
            yield from self._take(received[position][0])
        if finished:
            yield from self._finish()

    def _take(self, data: bytes) -> Coro[None]:
        for start in range(0, len(data), SLICE_BYTES):
            piece = data[start : start + SLICE_BYTES]
            self._decode(piece, final=False)
            yield from self._engine.workspace.pace(len(piece) // 4)
            if len(self._rows) >= self._rows_max or self._bytes >= INSERT_BYTES:
                yield from self._insert_rows(is_large=True)

    def _finish(self) -> Coro[None]:
        self._decode(b"", final=True)
        yield from self._insert_rows(is_large=len(self._rows) >= self._rows_max, is_last=True)
        if self._beginning is not None:
            yield from self._transactions.commit()

    def _decode(self, piece: bytes, final: bool) -> None:
        decoder = self._decoder
        self._bytes += len(piece)
        try:
            if isinstance(decoder, _TextDecoder):
                self._rows += decoder.feed_bytes(piece, final)
            else:
                self._rows += decoder.finish() if final else decoder.feed(piece)
        except SqlError as error:
            error.fields["context"] = f"COPY {self._table.name}, line {decoder.line}{getattr(decoder, 'field', '')}"
            raise

    def _insert_rows(self, is_large: bool, is_last: bool = False) -> Coro[None]:
        rows, self._rows, self._bytes = self._rows, [], 0
        within = self._transactions.within
        if is_large and not self.count:
            yield from within(partial(prepare_load, self._table.name, self._engine))
        self._rows_max = INSERT_ROWS if rows else self._rows_max
        state = self._transactions.state
        assert state is not None, "a COPY runs in an open transaction"
        whole = self._whole = self._whole or LongStatement(state.transaction, self._start_ts)
        try:
            for start in range(0, len(rows), INSERT_ROWS):
                self.count += yield from within(partial(self._insert_batch, rows[start : start + INSERT_ROWS]))
            if is_last:
                state.transaction.release_savepoint(whole.savepoint)
            if is_last and whole.events:
                yield from within(partial(run_postponed, whole.events))
            if is_last and self._table.triggers:
                yield from within(partial(fire_statement_triggers, self._table, "INSERT", False))
        except SqlError as error:
            error.offset, error.fields["context"] = None, f"COPY {self._table.name}"
            name_table(error, self._table.name)
            raise

    def _insert_batch(self, rows: Rows, state: TransactionState) -> Coro[int]:
        yield from state.workspace.pace(4 * len(rows))
        batches = [ParameterBatch(self._types, rows)]
        return (yield from execute_batches(self._insert, batches, self._engine, state, self._whole))
