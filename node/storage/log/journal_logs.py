"""What is known of one group's log in the journal, and of one record of it.

Owns `Segment`, `Place` and `Log`, and how little of them a sleeping group takes: ten thousand have one each. Does not
own when any of it changes (node/storage/log/index.py). Read next: node/storage/log/store.py.
"""

from argosy.node.storage.log.record import GroupHeader, Terms


class LogSegment:
    """The part of a piece that counts: entries first..last of a group, in the record `place` (0: nowhere, dead)."""

    __slots__ = ("first", "group_id", "last", "record_number", "run_first", "sequence", "terms")

    def __init__(self, group_id: int, sequence: int, record_number: int, first: int, last: int, terms: Terms) -> None:
        self.group_id = group_id
        self.sequence = sequence
        self.record_number = record_number
        self.run_first = first
        self.first = first
        self.last = last
        self.terms = terms

    def term(self, index: int) -> int:
        """The term of the entry at `index`."""
        return self.terms if isinstance(self.terms, int) else self.terms[index - self.run_first]


class RecordInfo:
    """What is known of one record: the groups with a row in it, its pieces' segments, and how much of it counts.

    `entries` were written, `live` of them count, each of about `weight` bytes; `headers` is how many groups have
    their latest header here. Segments are kept while any of them counts. A sleeping group holds its last record for
    ever, so what it holds is small.
    """

    __slots__ = ("bytes_per_entry", "entry_count", "groups", "live_entries", "live_headers", "segments", "size")

    def __init__(self) -> None:
        self.size = 0
        self.bytes_per_entry = 0
        self.entry_count = 0
        self.live_entries = 0
        self.live_headers = 0
        self.groups: dict[int, None] | tuple[int, ...] = {}  # in order, each once; a tuple when all are known
        self.segments: list[LogSegment] = []

    def freeze(self) -> None:
        """No more groups come."""
        self.groups = tuple(self.groups)


class GroupLog:
    """One group's log. Its latest header is in the record `header_place` (0: none is needed), and says `told_index`.

    `rows` is how many records hold something of this group. Numbers, and no tuples of them: there are ten thousand.
    """

    __slots__ = (
        "base_index",
        "base_term",
        "commit",
        "destroyed",
        "group_id",
        "header_base_index",
        "header_record",
        "record_count",
        "segments",
        "term",
        "vote",
    )  # fmt: skip

    def __init__(self, group_id: int) -> None:
        self.group_id = group_id
        self.term = self.vote = self.commit = 0
        self.base_index = self.base_term = 0
        self.destroyed = False
        self.segments: list[LogSegment] | None = None  # None for none; few, so that shifting them costs nothing
        self.header_base_index = 0  # the `base_index` of the latest header
        self.header_record = 0
        self.record_count = 0

    @property
    def last_index(self) -> int:
        """The index of the last entry."""
        return self.segments[-1].last if self.segments else self.base_index

    def header(self, sequence: int) -> GroupHeader:
        """The header as it should be now; without segments, only pieces that are newer than it count."""
        min_sequence = self.segments[0].sequence if self.segments else sequence
        return GroupHeader(
            self.group_id,
            sequence,
            min_sequence,
            self.term,
            self.vote,
            self.commit,
            self.base_index,
            self.base_term,
            self.destroyed,
        )

    def has_stale_header(self) -> bool:
        """Whether entries were cut since the latest header was written (only a cut moves base and `since` alone)."""
        return self.header_base_index != self.base_index

    def add_to_record(self, info: RecordInfo) -> None:
        """A record has a row of this group."""
        assert isinstance(info.groups, dict), "groups come only until the record is whole"
        if self.group_id not in info.groups:
            info.groups[self.group_id] = None
            self.record_count += 1
