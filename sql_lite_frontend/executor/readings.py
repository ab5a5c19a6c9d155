"""What a scan makes of stored pairs: rows out of rows, or out of an index's entries and the rows that they stand for.

Of an index, entries suffice where they hold every column that is needed. Else the parts of the condition that an entry
can answer are asked there, and only rows that pass are fetched. Of these the whole condition is asked, what the span
stands for, too: the same transaction may have written them since their entries were read. Owns which of it is so, and
the functions for it. Read next: sql_lite_frontend/storage/row_decoder.py.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, conjoin, split_conjuncts
from argosy.sql.planner import plan
from argosy.sql.storage.index_entries import entry_layout
from argosy.sql.storage.key_encoding import encode_tuple
from argosy.sql.storage.row_decoder import RowDecoder, compile_decoder


class ScanDecoder:
    """The functions of one scan. `first` is for what stands in its span; `then`, if it is there, for fetched rows.

    With `then`, `first` gives primary keys.
    """

    def __init__(self, scan: plan.Scan) -> None:
        self.prefix = scan.prefix
        self._row_prefix = scan.table.prefix
        self.decode_rows: RowDecoder | None = None
        positions = {position: offset for offset, position in enumerate(scan.table.stored_columns(scan.index))}
        layout = entry_layout(scan.table, scan.index)
        if scan.is_covering:
            self.decode_entries = _compile_entry_decoder(layout, positions, scan.fields, scan.condition)
            return
        key = [
            Field("", scan.table.columns[position].type, False, position=position)
            for position in scan.table.primary_key
        ]
        conjuncts = split_conjuncts(scan.condition)
        entry_conjuncts = (
            part for part in conjuncts if all(each.position in positions for each in nodes.referenced_fields(part))
        )
        self.decode_entries = _compile_entry_decoder(layout, positions, key, conjoin(*entry_conjuncts))
        all_conjuncts = dict.fromkeys((*split_conjuncts(scan.original_condition), *conjuncts))
        self.decode_rows = compile_decoder(scan.table.layout, scan.fields, conjoin(*all_conjuncts))

    def row_key(self, values: Sequence[Any]) -> bytes:
        """Where the row with this primary key stands."""
        return self._row_prefix + encode_tuple(values)


def _compile_entry_decoder(
    layout: Any, positions: dict[int, int], fields: Sequence[Field], condition: Expression | None
) -> RowDecoder:
    """The function of entries, whose columns stand in other places than a row's."""
    moved = {
        each: replace(each, position=positions[each.position])
        for each in dict.fromkeys((*fields, *nodes.referenced_fields(condition)))
    }

    def move(part: Expression) -> Expression | None:
        return moved.get(part) if isinstance(part, Field) else None

    made = None if condition is None else nodes.substitute(condition, move)
    return compile_decoder(layout, [moved[each] for each in fields], made)
