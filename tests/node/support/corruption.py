"""Helpers that damage the data file of a state store at the position of a given row."""

import os
from pathlib import Path
from struct import pack, unpack_from

import lmdb

from argosy.node.storage.disk.lmdb_btree import KEYS_END, TreeReader
from argosy.node.storage.disk.lmdb_pages import BRANCH
from argosy.node.storage.integrity.inspection import open_data_file
from argosy.node.storage.state.digests import DigestingRowWriter
from argosy.node.storage.state.format import ROWS_TREE, TREES, StateTrees, encode_row


def locate(state_path: Path, prefix: bytes, tree: bytes = ROWS_TREE):
    """Return the leaf page and the slot of the first row whose key starts with `prefix`."""
    with open_data_file(state_path) as fd:
        reader = TreeReader(fd)
        for page in reader.leaves(reader.tree(tree), b"", KEYS_END):
            for slot, key in enumerate(page.keys):
                if key.startswith(prefix):
                    return page, slot
    raise AssertionError(f"no row starts with {prefix!r}")


def overwrite(state_path: Path, offset: int, content: bytes) -> None:
    with (state_path / "data.mdb").open("r+b") as file:
        os.pwrite(file.fileno(), content, offset)


def flip_bits(state_path: Path, page, offset: int, mask: int = 1) -> None:
    overwrite(state_path, page.number * len(page.data) + offset, bytes([page.data[offset] ^ mask]))


def flip_value(state_path: Path, prefix: bytes, tree: bytes = ROWS_TREE) -> None:
    page, slot = locate(state_path, prefix, tree)
    flip_bits(state_path, page, page.nodes[slot][0] + 1)


def flip_key(state_path: Path, prefix: bytes, mask: int = 1) -> None:
    """Change the last byte of `prefix` in the stored key."""
    page, slot = locate(state_path, prefix)
    flip_bits(state_path, page, page.nodes[slot][0] - len(page.keys[slot]) + len(prefix) - 1, mask)


def drop_rows(state_path: Path, prefix: bytes) -> None:
    """Lower the row count of the leaf, so that it ends before this row."""
    page, slot = locate(state_path, prefix)
    lower = unpack_from("=H", page.data, 12)[0] - 2 * (len(page.keys) - slot)
    overwrite(state_path, page.number * len(page.data) + 12, pack("=H", lower))


def zero_page(state_path: Path, prefix: bytes) -> None:
    page, _ = locate(state_path, prefix)
    overwrite(state_path, page.number * len(page.data), bytes(len(page.data)))


def lose_row(state_path: Path, prefix: bytes) -> None:
    """Remove a row and leave a valid tree, as a lost disk write does."""
    page, slot = locate(state_path, prefix)
    with (
        lmdb.open(str(state_path), max_dbs=len(TREES), map_size=1 << 30) as environment,
        environment.begin(write=True, db=environment.open_db(ROWS_TREE)) as transaction,
    ):
        assert transaction.delete(page.keys[slot])


def move_separator(state_path: Path, change) -> bytes:
    """Replace a key in the root page by `change(key)`, which has the same length. Returns the original key."""
    with open_data_file(state_path) as fd:
        reader = TreeReader(fd)
        root = reader._read_page(reader.tree(ROWS_TREE).root, BRANCH)
    slot = len(root.keys) // 2
    key = root.keys[slot]
    overwrite(state_path, root.number * len(root.data) + root.nodes[slot][0] - len(key), change(key))
    return key


def forge_value(state_path: Path, prefix: bytes) -> None:
    """Store a wrong value with a valid checksum and digest, as a memory fault would."""
    page, slot = locate(state_path, prefix)
    key, (offset, size, _) = page.keys[slot], page.nodes[slot]
    trees = StateTrees(state_path, readonly=False)
    with trees.environment.begin(write=True) as transaction:
        value = page.data[offset + 1 : offset + size - 4] + b"!"
        DigestingRowWriter(trees, transaction).write([(key, encode_row(key, page.data[offset], value))])
    trees.environment.close()
