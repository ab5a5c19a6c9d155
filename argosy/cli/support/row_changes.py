"""The lines that `argosy watch --table` prints."""

import base64
import json
from collections.abc import Iterator
from math import isfinite

from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.rows import Value
from argosy.sql.watch.changes import NamedRow, TableBatch


def format_batch(batch: TableBatch, as_json: bool) -> Iterator[str]:
    """Yield a line for each change. With JSON, a `commit` line ends the batch and gives the cursor."""
    for kind, old, new, transaction in batch.changes:
        before, after = _plain_row(old), _plain_row(new)
        if as_json:
            fields = {"type": kind, "old": before, "new": after, "transaction": transaction.hex()}
            yield _dumps({"timestamp": batch.timestamp, **fields})
        else:
            shown = ["-" if each is None else _dumps(each) for each in (after, before)]
            yield "\t".join((str(batch.timestamp), kind.upper(), *shown))
    if as_json and not batch.more:
        yield _dumps({"timestamp": batch.timestamp, "type": "commit", "columns": batch.columns})


def _dumps(value: object) -> str:
    line = json.dumps(value, ensure_ascii=False)
    return line if line.isprintable() else json.dumps(value)


def _plain_row(row: NamedRow | None) -> dict[str, object] | None:
    return None if row is None else {name: _plain(value) for name, value in row.items()}


def _plain(value: Value | list[Value]) -> object:
    """Return a value as the shell's JSON format has it. NaN and the infinities are text, because JSON lacks them."""
    if isinstance(value, list):
        return list(map(_plain, value))
    if isinstance(value, bytes):
        return base64.b64encode(value).decode("ascii")
    if value is None or isinstance(value, (int, str)) or (isinstance(value, float) and isfinite(value)):
        return value
    return to_text(value)
