"""The helpers that test_digests.py shares with other tests."""

from pathlib import Path

from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.integrity.inspection import open_data_file
from argosy.node.storage.state.digests import EMPTY_DIGEST, DigestingRowWriter, encode_digest
from argosy.node.storage.state.format import StateTrees, encode_row
from argosy.node.storage.state.verify import StateVerifier


class Store:
    """A state environment, and a dictionary with the same rows."""

    def __init__(self, path: Path) -> None:
        self.path, self.rows = path, {}
        trees = StateTrees(path, readonly=False)
        with trees.environment.begin(write=True) as transaction:
            transaction.put(b"f", b"argosy state 4", db=trees.metadata)
            transaction.put(*encode_digest(b"", EMPTY_DIGEST), db=trees.digests)
        trees.environment.close()

    def with_writer(self, action):
        trees = StateTrees(self.path, readonly=False)
        try:
            with trees.environment.begin(write=True) as transaction:
                return action(DigestingRowWriter(trees, transaction))
        finally:
            trees.environment.close()

    def write(self, changes: dict[bytes, bytes | None], as_columns: bool = False) -> None:
        stored = {key: None if value is None else encode_row(key, 0, value) for key, value in changes.items()}
        if as_columns:
            self.with_writer(lambda writer: writer.write_columns(*zip(*sorted(stored.items()), strict=True)))
        else:
            self.with_writer(lambda writer: writer.write(sorted(stored.items())))
        self.rows = {key: value for key, value in (self.rows | stored).items() if value is not None}

    def clear(self, first: bytes, last: bytes) -> None:
        self.with_writer(lambda writer: writer.clear(first, last))
        self.rows = {key: value for key, value in self.rows.items() if not first <= key < last}

    def verified(self):
        with open_data_file(self.path) as descriptor, StateVerifier(self.path, descriptor) as verifier:
            return list(verifier.rows(b"", KEYS_END)), list(verifier.segments(b""))
