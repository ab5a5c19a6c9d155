"""Ways to damage the data file of a state store, at the place where a given row is stored."""

import os
from pathlib import Path
from struct import pack, unpack_from

import lmdb

from node.btree import KEYS_END, TreeReader
from node.digests import RowWriter
from node.inspection import data_file
from node.layout import ROWS, TREES, Layout
from node.layout import pack as pack_row
from node.pages import BRANCH


def locate(state: Path, prefix: bytes, tree: bytes = ROWS):
    """Return the leaf and the place in it of the first row whose key starts with `prefix`."""
    with data_file(state) as descriptor:
        reader = TreeReader(descriptor)
        for page in reader.leaves(reader.tree(tree), b"", KEYS_END):
            for place, key in enumerate(page.keys):
                if key.startswith(prefix):
                    return page, place
    raise AssertionError(f"no row starts with {prefix!r}")


def overwrite(state: Path, offset: int, content: bytes) -> None:
    with (state / "data.mdb").open("r+b") as file:
        os.pwrite(file.fileno(), content, offset)


def flip(state: Path, page, offset: int, mask: int = 1) -> None:
    overwrite(state, page.number * len(page.data) + offset, bytes([page.data[offset] ^ mask]))


def flip_value(state: Path, prefix: bytes, tree: bytes = ROWS) -> None:
    page, place = locate(state, prefix, tree)
    flip(state, page, page.nodes[place][0] + 1)


def flip_key(state: Path, prefix: bytes, mask: int = 1) -> None:
    """Change the last byte of `prefix` in the stored key."""
    page, place = locate(state, prefix)
    flip(state, page, page.nodes[place][0] - len(page.keys[place]) + len(prefix) - 1, mask)


def drop_rows(state: Path, prefix: bytes) -> None:
    """Lower the row count of the leaf, so that it ends before this row."""
    page, place = locate(state, prefix)
    lower = unpack_from("=H", page.data, 12)[0] - 2 * (len(page.keys) - place)
    overwrite(state, page.number * len(page.data) + 12, pack("=H", lower))


def zero_page(state: Path, prefix: bytes) -> None:
    page, _ = locate(state, prefix)
    overwrite(state, page.number * len(page.data), bytes(len(page.data)))


def lose_row(state: Path, prefix: bytes) -> None:
    """Remove a row and leave a valid tree, as a write that the disk has lost does."""
    page, place = locate(state, prefix)
    with (
        lmdb.open(str(state), max_dbs=len(TREES), map_size=1 << 30) as environment,
        environment.begin(write=True, db=environment.open_db(ROWS)) as transaction,
    ):
        assert transaction.delete(page.keys[place])


def move_separator(state: Path, change) -> bytes:
    """Replace a key in the root page by `change(key)`, which has the same length. Returns the key as it was."""
    with data_file(state) as descriptor:
        reader = TreeReader(descriptor)
        root = reader._page(reader.tree(ROWS).root, BRANCH)
    place = len(root.keys) // 2
    key = root.keys[place]
    overwrite(state, root.number * len(root.data) + root.nodes[place][0] - len(key), change(key))
    return key


def falsify(state: Path, prefix: bytes) -> None:
    """Store a wrong value with a right checksum and digest, as a fault in memory would."""
    page, place = locate(state, prefix)
    key, (offset, size, _) = page.keys[place], page.nodes[place]
    layout = Layout(state, readonly=False)
    with layout.environment.begin(write=True) as transaction:
        value = page.data[offset + 1 : offset + size - 4] + b"!"
        RowWriter(layout, transaction).write([(key, pack_row(key, page.data[offset], value))])
    layout.environment.close()
