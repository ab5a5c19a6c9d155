"""Validates the page structure of an LMDB file by reading it as plain bytes.

LMDB trusts its file: a truncated or damaged one can crash the process that maps it, or make a later write overwrite
live pages. LMDB has no checksums, so a change inside a value, or in a key that stays in order, is not visible here.

The rules follow mdb.c of LMDB 0.9 (data version 1, 64-bit), and each names the function that it relies on. A rule must
hold for every file that LMDB can write, because a violation stops a node from starting. Only the features that Argosy
uses are accepted: an environment in a directory, the default key order, and no duplicate keys.
"""

import os
from struct import Struct, unpack_from
from typing import Final, NamedTuple

from argosy.node.base.pinned_path import DataPath

MAGIC: Final = 0xBEEFC0DE
VERSION: Final = 1
META_PAGES: Final = 2
PAGE_BYTES_MIN: Final = 512
PAGE_BYTES_MAX: Final = 32768  # MAX_PAGESIZE
HEADER_BYTES: Final = 16
NODE_BYTES: Final = 8
NUMBER_BYTES: Final = 8  # The size of a page number and of a transaction id.
KEY_BYTES_MAX: Final = 511  # MDB_MAXKEYSIZE
DEPTH_MAX: Final = 32  # CURSOR_STACK
NO_PAGE: Final = (1 << 64) - 1  # P_INVALID, the root of an empty tree
META_READS_MAX: Final = 100

# Page flags. A stored page has exactly one: mdb_page_flush clears P_DIRTY and skips pages with P_LOOSE or P_KEEP.
BRANCH: Final = 1
LEAF: Final = 2
OVERFLOW: Final = 4
META: Final = 8
# Flags of a leaf node.
BIG_DATA: Final = 1  # The node holds the number of an overflow page instead of the value.
SUB_DATA: Final = 2  # The value describes a named database.
# The only database flag in use. It belongs to the free list.
INTEGER_KEY: Final = 8

# The kinds of tree.
FREE_LIST: Final = "the free list"
MAIN: Final = "the main database"
NAMED: Final = "a named database"

_PAGE_HEADER: Final = Struct("=QHHHH")  # MDB_page: number, padding, flags, start and end of the unused space
_NODE_HEADER: Final = Struct("=HHHH")  # MDB_node: two halves of the value's size, flags, the key's size
_META_START: Final = Struct("=IIQQ")  # MDB_meta: magic, version, fixed address, map size
_DATABASE: Final = Struct("=IHHQQQQQ")  # MDB_db
_META_END: Final = Struct("=QQ")  # MDB_meta: last page, transaction id
META_BYTES: Final = HEADER_BYTES + _META_START.size + 2 * _DATABASE.size + _META_END.size


class CorruptPageError(Exception):
    """The file is corrupt or is not an LMDB file. The message says where."""


class Tree(NamedTuple):
    """The stored description of one B+tree (MDB_db). In the free list, `padding` holds the page size."""

    padding: int
    flags: int
    depth: int
    branch_pages: int
    leaf_pages: int
    overflow_pages: int
    entries: int
    root: int


class Meta(NamedTuple):
    """The contents of a meta page."""

    free_list: Tree
    main: Tree
    last_page: int
    transaction_id: int


class Page(NamedTuple):
    """A branch or leaf page. `defect` describes what is wrong with its layout, and is empty if nothing is.

    `nodes` has the offset of the value, the size field and the flags for each key. On a branch page, the last two hold
    the number of the child page. Nodes that do not lie within the page are left out.
    """

    number: int
    data: bytes
    keys: list[bytes]
    nodes: list[tuple[int, int, int]]
    defect: str


def parse_page(number: int, kind: int, data: bytes) -> Page:
    """Parse any bytes as the branch or leaf page with the given number."""
    stored_number, _, flags, lower, upper = _PAGE_HEADER.unpack_from(data)
    count = max(0, min(lower, len(data)) - HEADER_BYTES) // 2
    keys: list[bytes] = []
    nodes: list[tuple[int, int, int]] = []
    ends: dict[int, int] = {}
    for start in unpack_from(f"={count}H", data, HEADER_BYTES):
        if start + NODE_BYTES <= len(data):
            low, high, node_flags, key_bytes = _NODE_HEADER.unpack_from(data, start)
            size, offset = low | high << 16, start + NODE_BYTES + key_bytes
            end = offset + (0 if kind == BRANCH else NUMBER_BYTES if node_flags & BIG_DATA else size)
            if end <= len(data):
                ends[start] = end + (end - start) % 2
                keys.append(data[start + NODE_BYTES : offset])
                nodes.append((offset, size, node_flags))
    # mdb_node_add and mdb_node_del keep the nodes packed between the unused space and the end of the page.
    position: int = upper
    for _ in range(count):
        position = ends.get(position, -1)
    defect = ""
    if stored_number != number or flags != kind:
        defect = f"page {number} has an invalid header: page number {stored_number}, flags {flags:#x}"
    elif not HEADER_BYTES < lower <= upper <= len(data) or lower % 2:
        defect = f"page {number} has the invalid bounds {lower} and {upper}"
    elif len(nodes) != count:
        defect = f"page {number} has a node outside the page"
    elif position != len(data):
        defect = f"the nodes of page {number} overlap, leave a gap, or extend beyond the page"
    return Page(number, data, keys, nodes, defect)


def parse_tree(record: bytes) -> Tree:
    """Parse the value that describes a named database."""
    if len(record) != _DATABASE.size:
        raise CorruptPageError(f"the description of a named database has {len(record)} bytes")
    return _parse_tree(record, 0)


def check_pages(file: DataPath, check_leaves: bool) -> None:
    """Check the newest committed snapshot in `file`. Raises `CorruptPageError` or `OSError`, and nothing else.

    With `check_leaves`, every page in use is checked. LMDB can then iterate and search every tree, and a write cannot
    overwrite a page that is in use. Without it, only the child pointers of named databases are checked.

    If another thread or process may commit meanwhile, begin an LMDB read transaction before the call and keep it open
    until the call returns. Otherwise the writer can reuse pages while they are being checked.
    """
    fd = os.open(file, os.O_RDONLY | os.O_CLOEXEC)
    try:
        meta, previous = read_metas(fd)
        _PageChecker(fd, meta, check_leaves).run(previous)
    finally:
        os.close(fd)


def read_metas(fd: int) -> tuple[Meta, Meta]:
    """Return the newer and the older meta page."""
    page_bytes = _parse_meta(os.pread(fd, META_BYTES, 0), 0).free_list.padding
    # A concurrent commit can change a meta page between two reads, or during one. Equal results rule that out.
    stored: list[bytes] = []
    for _ in range(META_READS_MAX):
        before, stored = stored, [os.pread(fd, META_BYTES, number * page_bytes) for number in range(META_PAGES)]
        if stored == before:
            break
    even, odd = _parse_meta(stored[0], 0), _parse_meta(stored[1], 1)
    if even.free_list.padding != odd.free_list.padding:
        raise CorruptPageError(
            f"the meta pages give different page sizes, {even.free_list.padding} and {odd.free_list.padding}"
        )
    # mdb_env_write_meta writes transaction n to page n % 2. Both pages of a new file have transaction 0.
    alternating = even.transaction_id % 2 == 0 and abs(even.transaction_id - odd.transaction_id) == 1
    if not alternating and (even.transaction_id or odd.transaction_id):
        raise CorruptPageError(
            f"the meta pages have the inconsistent transaction ids {even.transaction_id} and {odd.transaction_id}"
        )
    return (odd, even) if odd.transaction_id > even.transaction_id else (even, odd)


def _parse_meta(page: bytes, number: int) -> Meta:
    if len(page) < META_BYTES:
        raise CorruptPageError(f"the file is truncated inside meta page {number}")
    magic, version, _, _ = _META_START.unpack_from(page, HEADER_BYTES)
    if magic != MAGIC or not _PAGE_HEADER.unpack_from(page)[2] & META:
        raise CorruptPageError(f"page {number} is not a meta page, so this is not an LMDB file")
    if version != VERSION:
        raise CorruptPageError(f"the file has LMDB data version {version}, and only version {VERSION} is supported")
    offset = HEADER_BYTES + _META_START.size
    free_list, main = _parse_tree(page, offset), _parse_tree(page, offset + _DATABASE.size)
    last_page, transaction = _META_END.unpack_from(page, offset + 2 * _DATABASE.size)
    page_bytes = free_list.padding
    if not PAGE_BYTES_MIN <= page_bytes <= PAGE_BYTES_MAX or page_bytes & (page_bytes - 1):
        raise CorruptPageError(f"meta page {number} gives the invalid page size {page_bytes}")
    return Meta(free_list, main, last_page, transaction)


def _parse_tree(page: bytes, offset: int) -> Tree:
    return Tree(*_DATABASE.unpack_from(page, offset))


class _TreeStats:
    """The counts and the named databases found so far in one tree."""

    def __init__(self, kind: str) -> None:
        self.kind = kind
        self.branch_pages = 0
        self.leaf_pages = 0
        self.overflow_pages = 0
        self.entries = 0
        self.named: list[Tree] = []


class _PageChecker:
    """Walks all trees of one snapshot. Each page may be claimed once: by a tree, or as a free page."""

    def __init__(self, fd: int, meta: Meta, check_leaves: bool) -> None:
        self._fd = fd
        self._meta = meta
        self._check_leaves = check_leaves
        self._page_bytes = meta.free_list.padding
        # The file is longer than the snapshot after an interrupted commit, and shorter if its last pages are free.
        self._stored_pages = min(os.fstat(fd).st_size // self._page_bytes, meta.last_page + 1)
        self._claimed = bytearray(self._stored_pages)
        self._free_beyond_end: set[int] = set()
        self._has_free_records = False
        self._last_freed: tuple[int, ...] = ()  # The pages that the newest transaction freed.
        # Describes a node that is valid by itself, but is damaged if some pages turn out to be unreachable.
        self._suspect = ""

    def run(self, previous: Meta) -> None:
        """Check the snapshot. `previous` is the other meta page."""
        meta = self._meta
        if meta.last_page < META_PAGES - 1:
            raise CorruptPageError(f"the meta page gives the invalid last page {meta.last_page}")
        self._check_tree(meta.free_list, FREE_LIST)
        # A page that one transaction allocates and frees again is never written (mdb_page_loose, mdb_ovpage_free).
        if self._stored_pages + len(self._free_beyond_end) != meta.last_page + 1:
            raise CorruptPageError(f"the file is truncated: it has {self._stored_pages} of {meta.last_page + 1} pages")
        self._check_tree(meta.main, MAIN)
        self._check_meta_order(previous)
        # A leaked page alone is harmless, and some versions of LMDB leak pages (ITS#8174).
        if self._check_leaves and self._suspect and (lost := self._claimed.find(0, META_PAGES)) >= 0:
            raise CorruptPageError(f"page {lost} is neither in use nor free, and {self._suspect}")

    def _check_meta_order(self, previous: Meta) -> None:
        """Detect a damaged transaction id that makes LMDB choose the older snapshot.

        A commit frees the roots that it replaces. That alone is not a rule: after a failed write, mdb_env_write_meta
        leaves the roots of the failed commit in the older page. It does restore that page's `last_page`.
        """
        meta = self._meta
        replaced = {previous.free_list.root, previous.main.root} - {meta.free_list.root, meta.main.root, NO_PAGE}
        if not replaced or not replaced.isdisjoint(self._last_freed):
            return
        if previous.last_page > meta.last_page or (self._has_free_records and not self._last_freed):
            raise CorruptPageError(
                f"the meta page of transaction {meta.transaction_id} describes the older of the two snapshots"
            )

    def _check_tree(self, tree: Tree, kind: str) -> None:
        valid = tree.flags == INTEGER_KEY if kind == FREE_LIST else tree.flags == 0 and tree.padding == 0
        if not valid:
            raise CorruptPageError(f"{kind} has unsupported settings: flags {tree.flags:#x}, padding {tree.padding}")
        if tree.depth > DEPTH_MAX or (tree.depth == 0) != (tree.root == NO_PAGE):
            raise CorruptPageError(f"{kind} has the invalid depth {tree.depth}")
        stats = _TreeStats(kind)
        thorough = self._check_leaves or kind != NAMED
        if tree.depth and thorough:
            self._check_subtree(stats, tree.root, tree.depth, b"", None)
        elif tree.depth:
            self._check_branches(stats, tree)
        counts = [("branch pages", stats.branch_pages, tree.branch_pages)]
        counts.append(("leaf pages", stats.leaf_pages, tree.leaf_pages))
        if thorough:
            counts.append(("overflow pages", stats.overflow_pages, tree.overflow_pages))
            counts.append(("entries", stats.entries, tree.entries))
        for label, actual, recorded in counts:
            if actual != recorded:
                raise CorruptPageError(f"{kind} at page {tree.root} has {actual} {label} instead of {recorded}")
        for named in stats.named:
            self._check_tree(named, NAMED)

    def _check_branches(self, stats: _TreeStats, tree: Tree) -> None:
        """Follow only the child pointers of a tree, and claim its leaves without reading them."""
        level = [tree.root]
        for _ in range(tree.depth - 1):
            children: list[int] = []
            for number in level:
                self._claim(number, 1)
                page = self._read(number, BRANCH, self._page_bytes)
                for start in self._node_offsets(page, number):
                    low, middle, high, _ = _NODE_HEADER.unpack_from(page, start)
                    children.append(low | middle << 16 | high << 32)
            stats.branch_pages += len(level)
            level = children
        stats.leaf_pages = len(level)
        claimed = self._claimed
        for number in level:
            if not META_PAGES <= number < len(claimed) or claimed[number]:
                self._claim(number, 1)  # This raises. Calling it for every leaf would slow down each start.
            claimed[number] = 1

    def _check_subtree(self, stats: _TreeStats, number: int, depth: int, low: bytes, high: bytes | None) -> None:
        """Check page `number` and the pages below it. Their keys must be at least `low` and less than `high`."""
        self._claim(number, 1)
        if depth == 1:
            stats.leaf_pages += 1
            self._check_leaf(stats, number, low, high)
            return
        stats.branch_pages += 1
        page = self._read(number, BRANCH, self._page_bytes)
        keys, nodes = self._parse_nodes(page, number, False)
        # mdb_page_search_root aborts on a branch with one child, except in the free list (ITS#8336).
        if len(nodes) < 2 and stats.kind != FREE_LIST:
            raise CorruptPageError(f"branch page {number} has only one child")
        # mdb_node_search ignores the key of a branch's first node.
        separators = self._check_keys(stats, number, keys[1:], low, high)
        for index, (_, low_bits, high_bits) in enumerate(nodes):
            child = low_bits | high_bits << 32  # A branch node stores its child in the size and flags fields.
            child_low = separators[index - 1] if index else low
            child_high = separators[index] if index < len(separators) else high
            self._check_subtree(stats, child, depth - 1, child_low, child_high)

    def _check_leaf(self, stats: _TreeStats, number: int, low: bytes, high: bytes | None) -> None:
        page = self._read(number, LEAF, self._page_bytes)
        keys, nodes = self._parse_nodes(page, number, True)
        self._check_keys(stats, number, keys, low, high)
        stats.entries += len(nodes)
        for index, (offset, size, flags) in enumerate(nodes):
            position = number * self._page_bytes + offset
            if flags == BIG_DATA:
                position = self._check_overflow(stats, unpack_from("=Q", page, offset)[0], size)
            elif flags == SUB_DATA and stats.kind == MAIN and size == _DATABASE.size:
                stats.named.append(_parse_tree(page, offset))
            elif flags:
                raise CorruptPageError(f"a node of {size} bytes in page {number} has the invalid flags {flags:#x}")
            elif stats.kind == MAIN and size == _DATABASE.size:
                self._suspect = f"page {number} may hold a named database that lost its flag"
            if stats.kind == FREE_LIST:
                self._check_free_record(number, unpack_from("=Q", keys[index])[0], position, size)

    def _node_offsets(self, page: bytes, number: int) -> tuple[int, ...]:
        _, _, _, lower, upper = _PAGE_HEADER.unpack_from(page)
        if not HEADER_BYTES < lower <= upper <= self._page_bytes or lower % 2:
            raise CorruptPageError(f"page {number} has the invalid bounds {lower} and {upper}")
        offsets = unpack_from(f"={(lower - HEADER_BYTES) // 2}H", page, HEADER_BYTES)
        if max(offsets) > self._page_bytes - NODE_BYTES:
            raise CorruptPageError(f"page {number} has a node outside the page")
        return offsets

    def _parse_nodes(self, page: bytes, number: int, leaf: bool) -> tuple[list[bytes], list[tuple[int, int, int]]]:
        """Return the keys of a page, and for each node the offset of its value, its size field and its flags."""
        parsed = parse_page(number, LEAF if leaf else BRANCH, page)
        if parsed.defect:
            raise CorruptPageError(parsed.defect)
        return parsed.keys, parsed.nodes

    def _check_keys(
        self, stats: _TreeStats, number: int, keys: list[bytes], low: bytes, high: bytes | None
    ) -> list[bytes]:
        """Check the sizes and the order of a page's keys. Returns the keys in a form that sorts as bytes."""
        if not keys:
            return keys
        shortest, longest = (NUMBER_BYTES, NUMBER_BYTES) if stats.kind == FREE_LIST else (1, KEY_BYTES_MAX)
        sizes = list(map(len, keys))
        if min(sizes) < shortest or max(sizes) > longest:
            raise CorruptPageError(f"page {number} has a key of invalid size")
        if stats.kind == FREE_LIST:
            keys = [unpack_from("=Q", key)[0].to_bytes(NUMBER_BYTES, "big") for key in keys]
        if keys != sorted(keys) or len(set(keys)) != len(keys):
            raise CorruptPageError(f"the keys of page {number} are out of order")
        if keys[0] < low or (high is not None and keys[-1] >= high):
            raise CorruptPageError(f"page {number} has a key outside the bounds that its parent gives")
        return keys

    def _check_overflow(self, stats: _TreeStats, number: int, size: int) -> int:
        """Check and claim a run of overflow pages. Returns the position of its value in the file."""
        self._claim(number, 1)
        count: int = unpack_from("=I", self._read(number, OVERFLOW, HEADER_BYTES), HEADER_BYTES - 4)[0]
        # The run can be longer than its value needs: mdb_cursor_put overwrites a dirty run without shrinking it.
        if HEADER_BYTES + size > count * self._page_bytes:
            raise CorruptPageError(f"a value of {size} bytes does not fit the {count} overflow pages at page {number}")
        if count > 1:
            self._claim(number + 1, count - 1)
        stats.overflow_pages += count
        return number * self._page_bytes + HEADER_BYTES

    def _check_free_record(self, number: int, transaction: int, position: int, size: int) -> None:
        """Check and claim the pages of one record: a count, followed by page numbers in descending order."""
        if not 0 < transaction <= self._meta.transaction_id:
            raise CorruptPageError(
                f"page {number} of the free list has a record for the invalid transaction {transaction}"
            )
        record = os.pread(self._fd, size, position)
        if len(record) != size or size % NUMBER_BYTES or not size:
            raise CorruptPageError(f"page {number} of the free list has a record of the invalid size {size}")
        count, capacity = unpack_from("=Q", record)[0], size // NUMBER_BYTES - 1
        if count != capacity:
            # mdb_freelist_save can reserve a record and then not need it. Its count is 0 and the rest is arbitrary.
            problem = (
                f"page {number} of the free list has a record with room for {capacity} pages and the count {count}"
            )
            if count:
                raise CorruptPageError(problem)
            self._suspect = problem
        pages = unpack_from(f"={count}Q", record, NUMBER_BYTES)
        bound = self._meta.last_page + 1
        for page in pages:
            if not META_PAGES <= page < bound:
                raise CorruptPageError(
                    f"page {number} of the free list names page {page}, which is out of range or out of order"
                )
            bound = page
            if page < self._stored_pages:
                self._claim(page, 1)
            elif page in self._free_beyond_end:
                raise CorruptPageError(f"page {page} is listed as free twice")
            else:
                self._free_beyond_end.add(page)
        self._has_free_records = True
        if transaction == self._meta.transaction_id:
            self._last_freed = pages

    def _claim(self, first: int, count: int) -> None:
        end = first + count
        if first < META_PAGES or end > self._meta.last_page + 1:
            raise CorruptPageError(f"a reference to page {first} is out of range")
        if end > self._stored_pages:
            raise CorruptPageError(f"the file is truncated: page {end - 1} is in use but missing")
        duplicate = self._claimed.find(1, first, end)
        if duplicate >= 0:
            raise CorruptPageError(f"page {duplicate} is referenced twice, by the trees or the free list")
        self._claimed[first:end] = b"\x01" * count

    def _read(self, number: int, kind: int, size: int) -> bytes:
        page = os.pread(self._fd, size, number * self._page_bytes)
        if len(page) < size:
            raise CorruptPageError(f"the file is truncated inside page {number}")
        stored_number, _, flags, _, _ = _PAGE_HEADER.unpack_from(page)
        if stored_number != number or flags != kind:
            raise CorruptPageError(
                f"page {number} has an invalid header: page number {stored_number}, flags {flags:#x}"
            )
        return page
