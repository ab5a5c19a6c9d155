"""Conversion of rows to the lines of COPY's text and CSV formats."""

import re
from collections.abc import Sequence

from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.copying.options import END_OF_DATA, CopyOptions, selected_columns

TEXT_ESCAPES = {"\\": "\\\\", "\b": "\\b", "\f": "\\f", "\n": "\\n", "\r": "\\r", "\t": "\\t", "\v": "\\v"}


class RowWriter:
    """A formatter of rows as the lines of a file."""

    def __init__(self, names: Sequence[str], options: CopyOptions, refuses_ambiguity: bool = True) -> None:
        self._refuses_ambiguity = refuses_ambiguity
        self._names = names
        self._options = options
        self._force_quote = selected_columns(names, options.force_quote)
        self._needs_quotes = re.compile(f"[{re.escape(options.delimiter + options.quote)}\r\n]").search
        csv_escapes = {each: options.escape + each for each in (options.quote, options.escape)}
        text_escapes = {options.delimiter: "\\" + options.delimiter} | TEXT_ESCAPES
        self._escapes = str.maketrans(csv_escapes if options.is_csv else text_escapes)

    def header(self) -> str:
        """Return the line of column names."""
        return self._options.delimiter.join(self._field(each, False) for each in self._names) + "\n"

    def line(self, row: Sequence[Value]) -> str:
        """Return the line of a row. With `refuses_ambiguity`, raises 22P04 for a value that would be read as NULL."""
        return self._options.delimiter.join(map(self._field, row, self._force_quote)) + "\n"

    def _field(self, value: Value, force_quote: bool) -> str:
        options = self._options
        if value is None:
            return options.null
        if isinstance(value, bool):
            value = "t" if value else "f"
        text = f"\\x{value.hex()}" if isinstance(value, bytes) else to_text(value)
        if options.is_csv:
            is_quoted = force_quote or text in (options.null, END_OF_DATA) or self._needs_quotes(text)
            return options.quote + text.translate(self._escapes) + options.quote if is_quoted else text
        text = text.translate(self._escapes)
        if text == options.null and self._refuses_ambiguity:
            message = f"the value {text[:40]!r} would be read back as NULL"
            raise SqlError("22P04", message, hint="use another NULL, or FORMAT csv")
        return text
