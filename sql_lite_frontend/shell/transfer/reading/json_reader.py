"""The reader for JSON files, whose values have types.

The records are objects: one per line, one after another, in an array, or in an array under a key of one enclosing
object. On request, they are the members of an object. Except with one per line, the records are numbered from 1, and
that number takes the place of the line.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import repeat

import msgspec

from argosy.node.base.nesting import is_too_deep, shallow_json
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.rows import Value
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.batch import MISSING, RowBatch, show
from argosy.sql.shell.transfer.columns.names import find_column, unused_name
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.reading import lines
from argosy.sql.shell.transfer.reading.json_stream import (
    COMMENT_PREFIXES,
    DECODER,
    FLAT_DECODER,
    JsonStream,
    JsonSyntaxError,
)
from argosy.sql.shell.transfer.reading.source import Source
from argosy.sql.storage.catalog import Table

KEY_DEPTH_MAX = 4  # How deep in nested objects the records are looked for.
MEMBERS = "*"  # The last part of a path that takes the members of an object as the records.
KEY_COLUMN = "key"  # The column for the name of such a member.
NEXT_OBJECT = re.compile(r"\}\s*\{")
CSV_OPTIONS = ("NULL", "HEADER", "DELIMITER", "QUOTE", "ESCAPE", "TRIM", "SKIP", "COMMENT", "COLUMNS")
Item = tuple[int, Value, str]  # A record's number, its value, and the reason if it is invalid.


class JsonReader:
    """A reader whose constructor detects where the records are. `fields` holds the keys of the records read so far."""

    typed = True
    delimiter = ""
    quotes_everything = False

    def __init__(self, source: Source, options: Options, table: Table | None) -> None:
        if unsupported := [each for each in options.given if each in (*CSV_OPTIONS, "REPEATED HEADERS", "EMPTY ROWS")]:
            raise ShellError(
                f"options such as {unsupported[0]} apply only to CSV and TSV",
                "omit them; JSON has its own null and names the columns in each record",
            )
        self._source, self._options = source, options
        self._names = [each.name for each in table.writable_columns] if table else []
        self.fields: list[str] = []
        self._key = options.records or ""
        self._members_path = ""  # The path of an object that may hold records by name.
        self._by_line = False
        self._is_flat = True  # No line so far has had a nested object or a duplicate key.
        if not self._key:
            with source.open() as reader:
                self._by_line = options.format == "jsonl" or self._detect(JsonStream(reader.file, str(source.path)))

    def describe(self) -> list[str]:
        """Return the shape of the file, in words."""
        if self._by_line:
            return ["one JSON object per line"]
        return [f"JSON records{f' under {show(self._key)}' if self._key else ''}, numbered from 1"]

    def _detect(self, stream: JsonStream) -> bool:
        """Find the key of the records, if there is one. Returns whether the file has one record per line."""
        if stream.peek() != "{":
            return stream.peek() != "[" or (self._source.format == "jsonl" and self._has_object_lines(first=False))
        try:
            arrays, others = self._find_arrays(stream, "", 1)
        except JsonSyntaxError:
            if self._has_object_lines(first=False):
                return True
            raise
        named = [find_column(each.partition(".")[0], self._names) for each in (*arrays, *others)]
        is_row = self._options.records == "" or all(named) or (self._source.format == "jsonl" and len(named) > 1)
        if stream.peek() or is_row or not (arrays or self._members_path):
            return self._has_object_lines(first=True)
        if self._members_path and (not arrays or self._members_path == MEMBERS):
            records = f"RECORDS '{arrays[0]}' for that array, " if arrays else ""
            raise ShellError(
                f"{self._source.path} is one JSON object that may hold records by name",
                f"add RECORDS '{self._members_path}' to import a row for each name, {records}or RECORDS NONE to import "
                "the object as one row",
            )
        # For an existing table, other keys are metadata if they name none of its columns.
        if len(arrays) > 1 or (others and (any(named) or not self._names)):
            beside = ", ".join(map(show, [*arrays[1:], *others][:3]))
            raise ShellError(
                f"{self._source.path} is one JSON object, with records under {show(arrays[0])} beside {beside}",
                f"add RECORDS '{arrays[0]}' to import those records, or RECORDS NONE to import the object as one row",
            )
        self._key = arrays[0]
        return False

    def _has_object_lines(self, first: bool) -> bool:
        """Return whether the first line is a whole object or, if `first` is false, whether a later line is.

        An indented object, or one that a comma follows, belongs to a larger value.
        """
        with self._source.open() as reader:
            if len(reader.file.readline(lines.LINE_CHARACTERS_MAX)) == lines.LINE_CHARACTERS_MAX:
                return False
        with self._source.open() as reader:
            sample = [
                each.rstrip() for each in reader.take(100) if each.strip() and not each.startswith(COMMENT_PREFIXES)
            ]
        if first:
            line = sample[0].strip()
            return _parse_line(line)[0] is not None or (_is_object_line(line) and not NEXT_OBJECT.search(line))
        return any(map(_is_object_line, sample[1:])) and sample[-1][:1] not in "]}" and sample[0].strip() != "["

    def _find_arrays(self, stream: JsonStream, prefix: str, depth: int) -> tuple[list[str], list[str]]:
        """Consume an object. Returns the first paths of its arrays of objects, and of its other values."""
        arrays: list[str] = []
        others: list[str] = []
        count = objects = 0
        for key in stream.members():
            count, objects = count + 1, objects + (stream.peek() == "{")
            if stream.peek() == "{" and depth < KEY_DEPTH_MAX and self._source.format != "jsonl":
                nested_arrays, nested_others = self._find_arrays(stream, f"{prefix}{key}.", depth + 1)
                arrays += nested_arrays
                others += nested_others
            else:
                (arrays if self._skip_value(stream) else others).append(prefix + key)
            del arrays[COLUMNS_MAX:], others[COLUMNS_MAX:]
        if objects > 1 and 2 * objects > count and self._source.format != "jsonl":
            self._members_path = prefix + MEMBERS  # An enclosing object replaces the path of a nested one.
        return arrays, others

    def _skip_value(self, stream: JsonStream) -> bool:
        """Consume a value, and return whether it is an array that starts with an object."""
        self._source.on_read(stream.characters)
        if stream.peek() != "[":
            stream.value()
            return False
        has_records = False
        for number, _ in enumerate(stream.items("[]")):
            has_records |= number == 0 and stream.peek() == "{"
            stream.value()
            if number % lines.BATCH_ROWS == 0:
                self._source.on_read(stream.characters)
        return has_records

    def batches(self, exact: bool = True) -> Iterator[RowBatch]:
        """Yield the rows. Raises `ShellError` if there are too many keys, or if a JSON document is invalid.

        Without `exact`, reading is faster, but fractions may be rounded and invalid records may be among the rows.
        """
        with self._source.open() as reader:
            if not self._by_line:
                yield from (self._sort_items(each, reader.position()) for each in self._document_items(reader))
            while self._by_line and (texts := list(map(str.strip, reader.take()))):
                numbers = range(reader.line - len(texts), reader.line)
                parse = self._parse_exactly if exact else _parse_roughly
                if not any(map(is_too_deep, texts)) and (records := parse(texts)):
                    yield RowBatch(numbers, self._columns(numbers, records), bytes_read=reader.position())
                    continue
                content = (each for each in zip(numbers, texts, strict=True) if each[1])
                items = [(line, *_parse_line(text)) for line, text in content if not text.startswith(COMMENT_PREFIXES)]
                yield self._sort_items(items, reader.position())

    def _parse_exactly(self, texts: list[str]) -> Sequence[dict[str, Value]] | None:
        """Parse lines in bulk. Counting the keys in the text rules out duplicates faster than checking each object."""
        if self._is_flat and (records := _parse_whole_lines(texts, FLAT_DECODER)):
            text = "".join(texts)
            self._is_flat = text.count('":') == sum(map(len, records)) and not any(f"{each}:" in text for each in " \t")
            if self._is_flat:
                return records
        return _parse_whole_lines(texts, DECODER)

    def _document_items(self, reader: lines.LineReader) -> Iterator[list[Item]]:
        stream = JsonStream(reader.file, str(self._source.path))
        items: list[Item] = []
        start = number = 0
        for number, name in enumerate(self._under_key(stream, self._key) if self._key else _top_level(stream), 1):
            value, reason = stream.value()
            if name is not None and type(value) is dict:
                value = {unused_name(KEY_COLUMN, value): name} | value
            items.append((number, value, reason or ("" if type(value) is dict else "the record is not a JSON object")))
            if len(items) == lines.BATCH_ROWS or stream.characters - start > lines.BATCH_CHARACTERS:
                yield items
                items, start = [], stream.characters
        if self._key and not number:
            raise ShellError(f"{self._source.path} has no array of records under {show(self._key)}")
        if stream.peek():
            raise stream.error("expected the end of the file")
        yield items

    def _under_key(self, stream: JsonStream, path: str) -> Iterator[str | None]:
        """Stop before each record at `path`, in each of the objects that follow. Yields the name of a member."""
        while stream.peek() == "{":
            for key in stream.members():
                if key == path and stream.peek() == "[":
                    yield from stream.items("[]")
                elif path == MEMBERS:
                    yield key
                elif path.startswith(f"{key}.") and stream.peek() == "{":
                    yield from self._under_key(stream, path[len(key) + 1 :])
                else:
                    self._skip_value(stream)

    def _sort_items(self, items: list[Item], bytes_read: int) -> RowBatch:
        numbers = [number for number, _, reason in items if not reason]
        columns = self._columns(numbers, [record for _, record, reason in items if not reason])
        return RowBatch(numbers, columns, [(number, reason) for number, _, reason in items if reason], [], bytes_read)

    def _columns(self, numbers: Sequence[int], records: Sequence[dict[str, Value]]) -> list[list[Value]]:
        """Add the new keys of the records to `fields`, and return the values by key."""
        known = set(self.fields)
        if not all(map(known.issuperset, records)):
            for number, record in zip(numbers, records, strict=True):
                self.fields += [each for each in record if each not in known]
                self._check_key_count(len(self.fields), number)
                known.update(record)
        return [list(map(dict.get, records, repeat(key), repeat(MISSING))) for key in self.fields]

    def _check_key_count(self, count: int, number: int) -> None:
        if count > COLUMNS_MAX:
            raise ShellError(
                f"{self._source.path} has more than {COLUMNS_MAX} different keys by record {number:,}, but a table can "
                f"have at most {COLUMNS_MAX} columns",
                'if the keys are data, write them as values, as in {"key": "a", "value": 1}',
            )


def _top_level(stream: JsonStream) -> Iterator[None]:
    """Stop before each top-level object, and before each item of a top-level array."""
    while character := stream.peek():
        if character == "[":
            yield from stream.items("[]")
        else:
            yield


def _is_object_line(line: str) -> bool:
    return line.startswith("{") and line.endswith("}")


def _parse_roughly(texts: list[str]) -> Sequence[dict[str, Value]] | None:
    """Return the objects like `_parse_whole_lines`, but faster, with rounded fractions and no check of the keys."""
    try:
        records: list[dict[str, Value]] = list(map(msgspec.json.Decoder(dict).decode, texts))
    except msgspec.DecodeError, ValueError, RecursionError:
        return None
    return records


def _parse_whole_lines(texts: list[str], decoder: Value) -> Sequence[dict[str, Value]] | None:
    """Return the objects if each text is exactly one, and otherwise None. This is the fast path."""
    try:
        # For a line that starts with no value, the scanner raises StopIteration, which shortens the list.
        results = list(map(decoder.scan_once, texts, repeat(0)))
    except ValueError, RecursionError:
        return None
    if len(results) < len(texts):
        return None
    records, ends = zip(*results, strict=True)
    return records if set(map(type, records)) == {dict} and ends == tuple(map(len, texts)) else None


def _parse_line(text: str) -> tuple[Value, str]:
    """Return the object in a line, or None and the reason. Joined files have byte order marks inside."""
    try:
        value, end = DECODER.raw_decode(shallow_json(text), text[0] == "\ufeff")
    except (ValueError, RecursionError) as error:
        return None, f"invalid JSON: {str(error)[:80]}"
    if type(value) is dict and (end == len(text) or text[end:] == ","):
        return value, ""
    return None, "the line is not a single JSON object"
