"""The helpers that test_writer_process.py shares with other tests."""

from argosy.node.storage.state.format import decode_row
from argosy.node.storage.state.writer_process import StateCommitter, WriterCommand


def rows_command(
    sequence: int, rows: dict[bytes, bytes | None], replica_states: dict[int, tuple[int, bytes | None]]
) -> tuple[object, ...]:
    """Return a ROWS command whose keys have one-byte suffixes."""
    indexes, values = zip(*replica_states.values(), strict=True)
    return (
        WriterCommand.ROWS,
        sequence,
        tuple(replica_states),
        indexes,
        values,
        b"\1" * len(rows),
        tuple(rows),
        tuple(rows.values()),
    )


def stored_rows(committer: StateCommitter) -> dict[bytes, bytes]:
    with committer._environment.begin(db=committer.trees.rows) as transaction:
        return {key: stored[:1] + decode_row(key, stored, "here") for key, stored in transaction.cursor()}
