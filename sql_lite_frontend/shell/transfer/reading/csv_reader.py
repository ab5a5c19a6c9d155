"""The reader for CSV and TSV files, whose values are strings.

A batch of regular lines is split in bulk. Only a batch with a blank line, a comment, a repeated header, a multi-line
field or a malformed row is examined record by record.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.batch import EMPTY_TEXT, QUOTED_NULL, RowBatch, show
from argosy.sql.shell.transfer.columns.names import find_column, normalize_name
from argosy.sql.shell.transfer.columns.profile import looks_like_value
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.reading.dialect import DELIMITERS, EXCEL_SEP_LINE, detect_dialect
from argosy.sql.shell.transfer.reading.layout import Layout, detect_layout, positional_names, value_columns
from argosy.sql.shell.transfer.reading.lines import LINE_CHARACTERS_MAX, LineReader
from argosy.sql.shell.transfer.reading.records import FIELDS_MAX, TOO_LONG, UNCLOSED, Dialect, Record, is_blank
from argosy.sql.shell.transfer.reading.source import Source
from argosy.sql.storage.catalog import Table

SAMPLE_LINES = 300
ROW_NAME_COLUMN = "row_name"
MARKDOWN_FENCE = re.compile(r"```\w*\s*")
QUOTE_HINT = "add QUOTE NONE if quotes are part of the text, or ESCAPE '\\' if the file writes a quote as \\\""


class CsvReader:
    """A reader whose constructor detects the dialect and the layout from the first lines.

    `fields` holds the text of the header, or the positional column names. A row of only empty fields is left out,
    unless it starts at or before the line `keep_empty_until`. `skipped` counts the other lines that the last pass left
    out, by kind.
    """

    typed = False

    def __init__(self, source: Source, options: Options, table: Table | None) -> None:
        self._source, self._options, self._table = source, options, table
        self.keep_empty_until = 0
        self.skipped: Counter[str] = Counter()
        with source.open() as reader:
            sample = self._read_sample(reader)
        self._layout = layout = self._with_row_names(self._detect(*sample), sample[0], sample[1])
        unquoted = "".join(self._dialect.split_quoted("".join(sample[0]))[::2])
        self.quotes_everything = not unquoted.strip(f"{self.delimiter} \r\n")
        self._comment = layout.comment if options.comment is None else options.comment
        markers = {EMPTY_TEXT: "", QUOTED_NULL: options.null}
        self._header = [markers.get(each, each) for each in layout.first.fields] if layout.has_header else []
        self._width = width = len(layout.first.fields)
        if width > FIELDS_MAX:
            raise ShellError(
                f"{source.path} has over {FIELDS_MAX:,} columns, but a table can have at most {COLUMNS_MAX}"
            )
        self.fields = self._header if layout.has_header and not options.columns else self._positional_fields()
        # One row with an extra empty field may have an unquoted delimiter in a value, so most rows must have it.
        longer = sum(len(each.fields) > width and not any(each.fields[width:]) for each in layout.rows)
        self._extra_delimiters = longer * 2 > len(layout.rows)
        # Some programs leave out empty fields at the end. If other rows are complete, a short one is malformed.
        self._pads_rows = bool(layout.rows) and all(1 < len(each.fields) < width for each in layout.rows)
        spellings = (str, str.lower, str.upper, str.title, "\ufeff{}".format, '\ufeff"{}"'.format)
        self._header_words = {spell(each) for each in self._header if each for spell in spellings}

    @property
    def delimiter(self) -> str:
        """The character between fields."""
        return self._dialect.delimiter

    def _read_sample(self, reader: LineReader) -> tuple[list[str], int, str | None]:
        """Return the first lines without comments, the number of the first one, and the declared delimiter."""
        options = self._options
        reader.skip(options.skip or 0)
        first_line, lines = reader.line, reader.take(SAMPLE_LINES)
        self._has_cr = any(each.endswith(("\r\n", "\r")) for each in lines[:1])
        delimiter = options.delimiter or ("\t" if options.format == "tsv" else None)
        if declared := EXCEL_SEP_LINE.fullmatch(lines[0] if lines else ""):
            lines[0], delimiter = "\n", delimiter or declared[1]
        if len(lines) > 1 and any(each in lines[1] for each in DELIMITERS) and MARKDOWN_FENCE.fullmatch(lines[0]):
            lines = ["\n" if MARKDOWN_FENCE.fullmatch(each) else each for each in lines]
        if options.comment:
            lines = ["\n" if each.startswith(options.comment) else each for each in lines]
        if self._source.format == "tsv" and any("\t" in each for each in lines):
            delimiter = delimiter or "\t"
        return lines, first_line, delimiter

    def _detect(self, lines: list[str], first_line: int, delimiter: str | None) -> Layout:
        options, table = self._options, self._table
        names = options.columns or ([each.name for each in table.writable_columns] if table else [])
        self._dialect = detect_dialect(lines, options, delimiter, names)
        if delimiter is None and self._source.format == "tsv" and not self._is_rectangular(lines, names):
            self._dialect = detect_dialect(lines, options, "\t", names)
        elif delimiter is None and self.delimiter != "," and len(names) == 1:
            self._dialect = detect_dialect(lines, options, ",", names)
        layout = detect_layout(self._source.path, self._dialect.records(lines, first_line), options, table)
        if len(layout.first.fields) > 1 or delimiter is not None or self._source.format == "tsv":
            return layout
        # In a file with one column, only a comma outside a number shows a malformed row.
        rows = [each for each in lines[layout.first.last - first_line + 1 :] if "," in each]
        single = ";" if rows and all(map(looks_like_value, rows)) else ","
        if single != self.delimiter:
            self._dialect = detect_dialect(lines, options, single, names)
            layout = detect_layout(self._source.path, self._dialect.records(lines, first_line), options, table)
        return layout

    def _with_row_names(self, layout: Layout, lines: list[str], first_line: int) -> Layout:
        """Add a name for the first column if the header has none, as R's `write.table` saves its quoted row names."""
        header, rows = layout.first, layout.rows
        is_wider = all(len(each.fields) == len(header.fields) + 1 for each in rows)
        if not (layout.has_header and is_wider and any(each.fields[-1] for each in rows)):
            return layout
        is_quoted = all(lines[each.first - first_line].startswith('"') for each in (header, *rows))
        if not is_quoted or len({each.fields[0] for each in rows}) < len(rows):
            return layout
        return replace(layout, first=header._replace(fields=[ROW_NAME_COLUMN, *header.fields]))

    def _is_rectangular(self, lines: list[str], names: Sequence[str]) -> bool:
        """Return whether the detected delimiter splits all lines alike, although the extension says TSV."""
        widths = {len(each.fields) for each in self._dialect.records(lines, 1) if not is_blank(each)}
        return len(widths) == 1 and widths != {1} and len(names) != 1

    def _positional_fields(self) -> list[str]:
        """Return the names of the fields by position. Empty fields after the last column get no name."""
        first, table = self._layout.first.fields, self._table
        used = max((position for position, each in enumerate(first, 1) if each), default=0)
        names = positional_names(len(first), table, self._options)
        if used <= len(names) <= len(first):
            return names + [""] * (len(first) - len(names))
        owner = f"table {table.name}" if table and not self._options.columns else "COLUMNS"
        raise ShellError(
            f"{self._source.path} has {len(first)} fields in its first line, but {owner} has {len(names)} columns",
            f"add a header line or COLUMNS (COLUMN, …) with some of these columns: {', '.join(names)}; if title lines "
            "come first, add SKIP N",
        )

    def describe(self) -> list[str]:
        """Return the dialect and the layout, in words."""
        dialect, layout, table = self._dialect, self._layout, self._table
        parts = [f"delimiter {dialect.delimiter!r}" if self._width > 1 else "one column"]
        if dialect.quote != '"':
            parts.append(f"quote {dialect.quote}" if dialect.quote else "no quoting")
        if dialect.escape:
            parts.append(f"escape {dialect.escape}")
        if dialect.trim:
            parts.append("spaces around fields trimmed")
        if self._pads_rows:
            parts.append("missing fields at the end of rows are NULL")
        parts += [f"{count:,} {kind}{'s' * (count > 1)} skipped" for kind, count in self.skipped.items()]
        if layout.first.first > 1:
            parts.append(f"{'header' if layout.has_header else 'no header, first row'} in line {layout.first.first:,}")
        elif table is not None and self._options.header is None:
            decision = "columns of {}, so it is a header" if layout.has_header else "no column of {}, so it is a row"
            parts.append(f"the first line names {decision.format(table.name)}")
        else:
            parts.append("header in line 1" if layout.has_header else "no header")
        if table is None and self._options.header is None:
            names = [layout.first.fields[each] for each in value_columns(layout.rows, self._width)]
            if not any(each.strip() and not looks_like_value(each) for each in names):
                parts[-1] += " (add NO HEADER if it is a row)"
        return parts

    def resembles_export(self) -> bool:
        """Return whether the file has the form that `.export` writes, which spreadsheets do not write."""
        plain = self._dialect == replace(Dialect(self.delimiter), null=self._options.null) and self.delimiter in ",\t"
        named = bool(self._header) and all(self._header) and self._layout.first.first == 1
        is_bare_utf8 = self._source.encoding == "utf-8" and not self._source.has_byte_order_mark
        return plain and named and not self._has_cr and is_bare_utf8

    def batches(self) -> Iterator[RowBatch]:
        """Yield the rows. Raises `ShellError` if a line is too long, or if the end of a row is in doubt."""
        first = self._layout.first
        self.skipped.clear()
        with self._source.open() as reader:
            reader.skip(first.last if self._layout.has_header else first.first - 1)
            while reader.line <= self._options.to_line and (lines := reader.take()):
                start = reader.line - len(lines)
                columns = self._dialect.columns(lines, self._width)
                if columns is not None and self._is_regular(lines, columns):
                    batch = RowBatch(range(start, reader.line), columns)
                else:
                    batch = self._sort_records(*self._whole_records(reader, lines, start), start)
                batch.bytes_read = reader.position()
                yield batch

    def _is_regular(self, lines: list[str], columns: Sequence[Sequence[str]]) -> bool:
        if all("" in each for each in columns) and not all(map(any, zip(*columns, strict=True))):
            return False
        if self._comment and any(each.startswith(self._comment) for each in lines):
            return False
        return all(self._header_words.isdisjoint(each) for each in columns[:2])

    def _whole_records(self, reader: LineReader, lines: list[str], start: int) -> tuple[list[Record], list[str]]:
        """Parse the lines. A record that continues after them is left for the next batch, or completed."""
        while True:
            records = self._dialect.records(lines, start)
            if not records or records[-1].error != UNCLOSED or reader.at_end():
                return records, lines
            if len(records) > 1:
                reader.put_back(lines[records[-1].first - start :])
                return records[:-1], lines
            if sum(map(len, lines)) > LINE_CHARACTERS_MAX:
                return records, lines
            lines = lines + reader.take(len(lines))

    def _sort_records(self, records: list[Record], lines: list[str], start: int) -> RowBatch:
        """Sort records into rows, malformed rows and lines to skip."""
        batch, width = RowBatch(), self._width
        numbers: list[int] = []
        rows: list[list[str]] = []
        for record in records:
            line, fields, text = record.first, record.fields, lines[record.first - start]
            if line > self._options.to_line:
                break
            if self._is_comment(record, text):
                self.skipped["comment"] += 1
                continue
            if record.error or record.last > line:
                self._check_quoting(record, lines[line - start : record.last - start + 1])
            if self._extra_delimiters and not any(fields[width:]):
                fields = fields[:width]
            if self._pads_rows and len(fields) > 1:
                fields = fields + [""] * (width - len(fields))
            if record.error:
                batch.rejected.append((line, record.error))
            elif not any(fields) and max(len(fields), 1) == width and line > self.keep_empty_until:
                batch.empty_lines.append(line)
            elif max(len(fields), 1) != width:
                if not is_blank(record):
                    batch.rejected.append((line, f"the row has {len(fields)} fields, but the first line has {width}"))
            elif self._header_words.isdisjoint(fields[:2]) or not self._is_repeated_header(line, fields):
                numbers.append(line)
                rows.append(fields or [""])
        batch.lines, batch.columns = numbers, list(zip(*rows, strict=True))
        return batch

    def _is_comment(self, record: Record, text: str) -> bool:
        """Return whether a line is a comment. Without COMMENT, it is one only if it cannot be a row."""
        if self._options.comment is not None:
            return bool(self._comment) and text.startswith(self._comment) and record.first == record.last
        if len(record.fields) != self._width and MARKDOWN_FENCE.fullmatch(text):
            return True
        if not text.startswith(("# ", "// ", self._comment or "# ")) or record.last > record.first:
            return False
        spaced = re.match(r"(?:#+|//)\s", text) is not None
        if len(record.fields) != self._width:
            return spaced or len(record.fields) == 1
        if spaced and self._comment:
            raise ShellError(
                f"line {record.first:,} of {self._source.path} may be a comment or a row: {show(text.strip())}",
                f"add COMMENT '{self._comment}' to skip such lines, or COMMENT NONE SKIP "
                f"{self._layout.first.first - 1} to import them",
            )
        return False

    def _check_quoting(self, record: Record, lines: list[str]) -> None:
        """Raise `ShellError` if a quote may have swallowed rows, or may be part of the text in a TSV file."""
        where = f"line {record.first:,} of {self._source.path} ({show(lines[0].strip())})"
        if record.error and record.last > record.first:
            message = f"{where} has an unclosed quote, or one that is closed badly in line {record.last:,}"
            raise ShellError(f"{where}: {TOO_LONG}" if record.error == TOO_LONG else message, QUOTE_HINT)
        if self._options.quote is not None or record.error == TOO_LONG:
            return
        rows = [each.split(self.delimiter) for each in lines if each.strip()]
        like_rows = not record.error and self._width > 1 and all(len(each) == self._width for each in rows)
        # CSV is normally quoted, and its text often has commas. There, the lines must also start like rows.
        if self.delimiter in ",;":
            like_rows = like_rows and all(looks_like_value(each[0]) for each in rows)
        if like_rows or (record.error and self.delimiter == "\t"):
            raise ShellError(
                f"{where} has a quote that may be part of the text, or may start a quoted field",
                "add QUOTE NONE if quotes are part of the text, or QUOTE '\"' if they enclose fields",
            )

    def _is_repeated_header(self, line: int, fields: list[str]) -> bool:
        """Return whether a row is the header of an appended file. Raises `ShellError` if that is in doubt."""
        choice = self._options.repeated_headers
        names, header = list(map(normalize_name, fields)), list(map(normalize_name, self._header))
        if choice == "keep" or sorted(names) != sorted(header):
            return False
        if names == header and (choice == "skip" or self._has_typed_column(header)):
            self.skipped["repeated header"] += 1
            return True
        if self._width == 1:
            return False  # A list of words may well contain the word that heads it.
        path, text = self._source.path, show(self.delimiter.join(fields))
        if names != header:
            message = f"line {line:,} of {path} repeats the header in another order: {text}"
            raise ShellError(message, "import the parts as separate files, or add REPEATED HEADERS KEEP if it is a row")
        hint = "add REPEATED HEADERS SKIP if files were joined, or REPEATED HEADERS KEEP if it is a row"
        raise ShellError(f"line {line:,} of {path} repeats the header: {text}", hint)

    def _has_typed_column(self, header: list[str]) -> bool:
        """Return whether some column cannot hold its own name as a value."""
        types = {each.name: each.type for each in self._table.writable_columns} if self._table else {}
        if any(types.get(find_column(each, list(types)) or "", Type.TEXT) is not Type.TEXT for each in self._header):
            return True
        rows = [each for each in self._layout.rows if list(map(normalize_name, each.fields)) != header]
        return bool(value_columns(rows, self._width))
