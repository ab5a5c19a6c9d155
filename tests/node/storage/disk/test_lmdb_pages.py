"""The LMDB page check accepts every file that LMDB writes, and reports each kind of damage."""

import random
import struct
import threading
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import lmdb
import pytest

from argosy.node.storage.disk.lmdb_pages import BRANCH, HEADER_BYTES, NODE_BYTES, CorruptPageError, check_pages
from tests.fuzz.lmdb_files import read_contents, start_history

# Offsets in a meta page, and in the description of a tree.
PAGE_SIZE, FREE_LIST, MAIN, LAST_PAGE, TRANSACTION = 40, 40, 88, 136, 144
PADDING, FLAGS, DEPTH, ENTRIES, ROOT = 0, 4, 6, 32, 40


def check_quick_and_full(directory: Path) -> None:
    check_pages(directory / "data.mdb", check_leaves=False)
    check_pages(directory / "data.mdb", check_leaves=True)


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(12))
def test_every_commit_of_a_random_history_is_accepted(tmp_path: Path, seed: int) -> None:
    with closing(start_history(tmp_path, random.Random(seed), scale=(10, 100, 400)[seed % 3])) as history:
        for _ in range(40):
            check_quick_and_full(tmp_path)
            history.commit()
    with lmdb.open(str(tmp_path), max_dbs=2) as environment:
        assert read_contents(environment, list(history.contents)) == history.contents


def test_an_overflow_run_that_is_longer_than_its_value_is_accepted(tmp_path: Path) -> None:
    with lmdb.open(str(tmp_path), sync=False) as environment:
        with environment.begin(write=True) as transaction:
            transaction.put(b"key", bytes(500_000))
            transaction.put(b"key", b"short")
        assert environment.stat()["overflow_pages"] > 1
    check_quick_and_full(tmp_path)


@pytest.mark.long
def test_small_commits_after_a_large_delete_are_accepted(tmp_path: Path) -> None:
    """The free list spans overflow pages, and LMDB shortens its records in place."""
    rng, keys = random.Random(1), [b"big%d" % number for number in range(18)]
    with lmdb.open(str(tmp_path), map_size=1 << 30, sync=False) as environment:
        with environment.begin(write=True) as transaction:
            for key in keys:
                transaction.put(key, bytes(1 << 20))
        with environment.begin(write=True) as transaction:
            for key in keys:
                transaction.delete(key)
        for number in range(200):
            with environment.begin(write=True) as transaction:
                transaction.put(b"%06d" % number, bytes(rng.randrange(100_000)))
            check_pages(tmp_path / "data.mdb", check_leaves=False)


@pytest.mark.parametrize("compact", [False, True])
def test_a_copy_is_accepted(tmp_path: Path, compact: bool) -> None:
    with closing(start_history(tmp_path / "original", random.Random(3), scale=100)) as history:
        for _ in range(20):
            history.commit()
    (tmp_path / "copy").mkdir()
    with lmdb.open(str(tmp_path / "original"), max_dbs=2) as environment:
        environment.copy(str(tmp_path / "copy"), compact=compact)
    check_quick_and_full(tmp_path / "copy")


def test_a_file_is_accepted_during_commits_while_a_reader_is_open(tmp_path: Path) -> None:
    with lmdb.open(str(tmp_path), map_size=1 << 30, sync=False) as environment:

        def write() -> None:
            for number in range(1500):
                with environment.begin(write=True) as transaction:
                    transaction.put(b"%d" % (number % 200), bytes(number % 7 * 900))

        writer = threading.Thread(target=write)
        writer.start()
        try:
            while writer.is_alive():
                with environment.begin():
                    check_pages(tmp_path / "data.mdb", check_leaves=True)
        finally:
            writer.join()


class Image:
    """The bytes of a file with one named database of two levels, and the positions of its parts."""

    def __init__(self, directory: Path) -> None:
        self.file = directory / "data.mdb"
        with lmdb.open(str(directory), max_dbs=1, sync=False) as environment:
            rows = environment.open_db(b"rows")
            for batch in range(4):
                with environment.begin(write=True, db=rows) as transaction:
                    transaction.put(b"a large value", bytes(100_000))
                    for number in range(batch, 800, 4):
                        transaction.put(b"key %04d" % number, bytes(100))
        self.stored = bytearray(self.file.read_bytes())
        self.page_bytes = self.get("I", PAGE_SIZE)
        self.older, self.meta = sorted((0, self.page_bytes), key=lambda at: self.get("Q", at + TRANSACTION))
        self.main_node = self.node(self.root(self.meta + MAIN), 0)
        self.rows = self.value(self.main_node)
        self.branch = self.root(self.rows)
        assert self.get("H", self.branch + 10) == BRANCH
        self.first_leaf, self.leaf = (self.get("I", self.node(self.branch, n)) * self.page_bytes for n in (0, 1))
        self.large_node = self.node(self.first_leaf, 0)
        self.overflow = self.get("Q", self.value(self.large_node)) * self.page_bytes
        self.free_node = self.node(self.root(self.meta + FREE_LIST), -1)
        self.free_record = self.value(self.free_node)
        self.older_free_record = self.value(self.node(self.root(self.meta + FREE_LIST), 0))

    def get(self, code: str, at: int) -> int:
        return struct.unpack_from(f"={code}", self.stored, at)[0]

    def set(self, code: str, at: int, value: int) -> None:
        struct.pack_into(f"={code}", self.stored, at, value)

    def add(self, code: str, at: int, amount: int) -> None:
        self.set(code, at, self.get(code, at) + amount)

    def root(self, tree: int) -> int:
        return self.get("Q", tree + ROOT) * self.page_bytes

    def node(self, page: int, index: int) -> int:
        count = (self.get("H", page + 12) - HEADER_BYTES) // 2
        return page + self.get("H", page + HEADER_BYTES + 2 * (index % count))

    def value(self, node: int) -> int:
        return node + NODE_BYTES + self.get("H", node + 6)

    def set_free_page(self, page: int) -> None:
        """Put a page into the newest free list record, in place of another, and keep the record sorted."""
        count = self.get("Q", self.free_record)
        pages = [page, *struct.unpack_from(f"={count - 1}Q", self.stored, self.free_record + 16)]
        struct.pack_into(f"={count}Q", self.stored, self.free_record + 8, *sorted(pages, reverse=True))

    def check(self, leaves: bool = True) -> None:
        self.file.write_bytes(self.stored)
        check_pages(self.file, leaves)


DAMAGE: dict[str, tuple[Callable[[Image], None], str]] = {
    "meta flag": (lambda f: f.set("H", f.older + 10, 0), "not a meta page"),
    "page size": (lambda f: f.set("I", f.page_bytes + PAGE_SIZE, 512), "different page sizes"),
    "transaction parity": (lambda f: [f.add("Q", at + TRANSACTION, 1) for at in (f.meta, f.older)], "inconsistent"),
    "older id raised": (lambda f: f.add("Q", f.older + TRANSACTION, 2), "older of the two"),
    "newer id lowered": (lambda f: f.add("Q", f.meta + TRANSACTION, -2), "older of the two"),
    "last page lowered": (lambda f: f.add("Q", f.meta + LAST_PAGE, -1), "out of range"),
    "last page raised": (lambda f: f.add("Q", f.meta + LAST_PAGE, 1 << 62), "truncated"),
    "tree flags": (lambda f: f.set("H", f.rows + FLAGS, 4), "unsupported settings"),
    "tree padding": (lambda f: f.set("I", f.meta + MAIN + PADDING, 1 << 20), "unsupported settings"),
    "tree depth": (lambda f: f.set("H", f.rows + DEPTH, 0), "invalid depth"),
    "entry count": (lambda f: f.add("Q", f.rows + ENTRIES, 1), "801 entries instead of 802"),
    "lost database flag": (lambda f: f.set("H", f.main_node + 4, 0), "lost its flag"),
    "dirty page": (lambda f: f.add("H", f.leaf + 10, 0x10), "invalid header"),
    "loose page": (lambda f: f.add("H", f.leaf + 10, 0x4000), "invalid header"),
    "empty leaf": (lambda f: f.set("H", f.leaf + 12, HEADER_BYTES), "invalid bounds"),
    "hidden node": (lambda f: f.add("H", f.leaf + 12, -2), "leave a gap"),
    "upper bound": (lambda f: f.add("H", f.leaf + 14, 2), "overlap"),
    "node outside": (lambda f: f.set("H", f.leaf + HEADER_BYTES, 0xFFF0), "outside the page"),
    "value size": (lambda f: f.add("H", f.node(f.leaf, 1), 2), "overlap"),
    "duplicates flag": (lambda f: f.set("H", f.node(f.leaf, 1) + 4, 4), "invalid flags"),
    "database flag on a row": (lambda f: f.set("H", f.node(f.leaf, 1) + 4, 2), "invalid flags"),
    "key order": (lambda f: f.add("B", f.node(f.leaf, 1) + NODE_BYTES, 1), "out of order"),
    "equal keys": (lambda f: f.add("B", f.node(f.first_leaf, 1) + NODE_BYTES + 7, 1), "out of order"),
    "key below its separator": (lambda f: f.add("B", f.node(f.leaf, 0) + NODE_BYTES, -1), "outside the bounds"),
    "key above its separator": (lambda f: f.add("B", f.node(f.leaf, -1) + NODE_BYTES, 1), "outside the bounds"),
    "overflow too short": (lambda f: f.add("I", f.overflow + 12, -1), "does not fit"),
    "overflow too long": (lambda f: f.add("I", f.overflow + 12, 1), "referenced twice"),
    "free and in use": (lambda f: f.set_free_page(f.leaf // f.page_bytes), "referenced twice"),
    "free inside a value": (lambda f: f.set_free_page(f.overflow // f.page_bytes + 1), "referenced twice"),
    "free twice": (lambda f: f.set_free_page(f.get("Q", f.older_free_record + 8)), "referenced twice"),
    "free meta page": (lambda f: f.set_free_page(1), "out of range"),
    "free order": (lambda f: f.set("Q", f.free_record + 8, f.get("Q", f.free_record + 16)), "out of order"),
    "free count": (lambda f: f.add("Q", f.free_record, 1), "and the count"),
    "free count cleared": (lambda f: f.set("Q", f.older_free_record, 0), "neither in use nor free"),
    "free key": (lambda f: f.add("Q", f.free_node + NODE_BYTES, 1), "invalid transaction"),
}


@pytest.mark.parametrize("name", DAMAGE)
def test_each_kind_of_damage_is_reported(tmp_path: Path, name: str) -> None:
    damage, message = DAMAGE[name]
    image = Image(tmp_path)
    image.check()
    damage(image)
    with pytest.raises(CorruptPageError, match=message):
        image.check()


def test_the_quick_check_does_not_read_the_leaves_of_named_databases(tmp_path: Path) -> None:
    image = Image(tmp_path)
    image.stored[image.leaf : image.leaf + image.page_bytes] = bytes(image.page_bytes)
    image.check(leaves=False)
    with pytest.raises(CorruptPageError, match="invalid header"):
        image.check()


@pytest.mark.parametrize("name", ["free and in use", "free twice", "last page lowered", "tree depth"])
def test_the_quick_check_finds_damage_outside_the_leaves(tmp_path: Path, name: str) -> None:
    damage, message = DAMAGE[name]
    image = Image(tmp_path)
    damage(image)
    with pytest.raises(CorruptPageError, match=message):
        image.check(leaves=False)


def test_the_remains_of_a_failed_commit_are_accepted(tmp_path: Path) -> None:
    """After a failed write of a meta page, LMDB restores only that page's transaction id and last page."""
    image = Image(tmp_path)
    image.add("Q", image.meta + TRANSACTION, -2)
    image.set("Q", image.meta + LAST_PAGE, image.get("Q", image.older + LAST_PAGE))
    image.check()
