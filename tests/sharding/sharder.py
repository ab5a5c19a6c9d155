"""The admin requests that shard a cluster."""

from collections import defaultdict
from collections.abc import Iterable
from itertools import groupby, islice
from random import Random

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import MIN_KEY
from argosy.ranges.placement.protocol.admin import (
    AdminSplit,
    GetClusterStatus,
    ListRanges,
    ListRangesResponse,
    MoveLeader,
    RangeStatus,
)
from argosy.ranges.placement.protocol.config import NODE_HEARTBEAT_SECONDS, RANGES_PER_LOOKUP_MAX
from argosy.ranges.placement.protocol.messages import SetSettings
from argosy.ranges.routing.router import Router
from argosy.sql.storage.key_encoding import prefix_end
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.protocol.replies import ScanResponse
from argosy.txn.requests.read import ScanRequest
from tests.sharding.layout import KEY_COUNTS, KEY_SPACES, missing_splits, ranges_wanted, require_sharded, section_of

REQUEST_SECONDS = 10.0
ATTEMPTS_MAX = 120
SAMPLE_KEYS_MAX = 500  # of one section
SAMPLE_BYTES_MAX = 64 << 10  # of one scan


class Sharder:
    """A client that splits each section as it learns of its keys. `splits` and `moves` count the confirmed changes.

    A range refuses changes for some seconds after a move. Only `shard` waits for that; other calls try again later.
    """

    def __init__(self, router: Router, seed: int = 0) -> None:
        self.splits = 0
        self.moves = 0
        self._router = router
        self._rng = Random(seed)
        self._keys: defaultdict[bytes, set[bytes]] = defaultdict(set)
        self._range_counts: defaultdict[bytes, int] = defaultdict(int)
        self._unfinished = set(KEY_SPACES)
        self._spread_groups: set[int] = set()

    def shard(self) -> Coro[None]:
        """Split all stored data, spread the leaders, and assert the result."""
        yield from self.split_stored()
        for _ in range(ATTEMPTS_MAX):
            yield from self.split_around(())
            moves = self.moves
            is_done = not self._unfinished and (yield from self.spread_leaders())
            if is_done and self.moves == moves:
                return require_sharded((yield from self.ranges()))
            yield Sleep(2 * NODE_HEARTBEAT_SECONDS)  # The placement driver learns of new leaders from heartbeats.
        raise AssertionError(f"the cluster keeps refusing to move its leaders, or to split {self._unfinished}")

    def stop_merges(self) -> Coro[None]:
        """Keep a long run sharded. Its idle ranges would otherwise merge after ten minutes."""
        status = yield from self._router.call_pd(GetClusterStatus(), REQUEST_SECONDS)
        reply = yield from self._router.call_pd(SetSettings(status.settings.replace(merge_bytes=0)), REQUEST_SECONDS)
        assert reply == Done(), f"the change of the settings was answered with {reply}"

    def split_around(self, keys: Iterable[bytes]) -> Coro[None]:
        """Give the sections of these range keys the ranges that they lack."""
        for section, members in groupby(sorted(keys), section_of):
            known = self._keys[section]
            known.update(islice(members, SAMPLE_KEYS_MAX - len(known)))
            if self._range_counts[section] < ranges_wanted(len(known)):
                self._unfinished.add(section)
        # The right side of a split has to elect a leader first, so the highest key comes first.
        for section in sorted(self._unfinished, reverse=True):
            yield from self._split_section(section)

    def split_stored(self) -> Coro[None]:
        """Read the first keys of each section, and split around them."""
        for space in KEY_SPACES:
            position: bytes | None = space
            while position is not None and position < prefix_end(space):
                request = ScanRequest(position, prefix_end(space), 0, SAMPLE_KEYS_MAX, SAMPLE_BYTES_MAX, False)
                page = (yield from self._router.call(position, request, REQUEST_SECONDS)).reply
                if not isinstance(page, ScanResponse):
                    raise Unavailable(f"the scan from {position!r} was answered with {page}")
                yield from self.split_around(key for key, _ in page.rows)
                position = page.resume_key
                if position is not None and self._range_counts[section_of(position)] == len(KEY_COUNTS):
                    position = prefix_end(section_of(position))

    def spread_leaders(self) -> Coro[bool]:
        """Deal the leaders of new ranges to the nodes in turn. Returns whether all are dealt."""
        moves = []
        for position, each in enumerate((yield from self.ranges())):
            if each.descriptor.group_id not in self._spread_groups:
                voters = _voters(each)
                moves.append(self._move(each, voters[position % len(voters)]))
        return not moves or all((yield from Gather(tuple(moves))))

    def move_leaders(self, count: int) -> Coro[None]:
        """Hand over up to `count` random ranges, preferably those in use."""
        ranges = yield from self.ranges()
        for each in self._rng.choices(ranges, [100 if each.load else 1 for each in ranges], k=count):
            if followers := [node for node in _voters(each) if node != each.leader]:
                yield from self._move(each, self._rng.choice(followers))

    def ranges(self) -> Coro[list[RangeStatus]]:
        ranges: list[RangeStatus] = []
        position: bytes | None = MIN_KEY
        while position is not None:
            page = yield from self._list(position, RANGES_PER_LOOKUP_MAX)
            ranges += page.ranges
            position = page.resume_key
        return ranges

    def _split_section(self, section: bytes) -> Coro[None]:
        page = yield from self._list(section, len(KEY_COUNTS))  # Another process may have split it.
        keys = frozenset(self._keys[section])
        for key in reversed(missing_splits(section, keys, [each.descriptor.start for each in page.ranges])):
            if (yield from self._router.call_pd(AdminSplit(key), REQUEST_SECONDS)) != Done():
                return
            self.splits += 1
        self._range_counts[section] = ranges_wanted(len(keys))
        self._unfinished.discard(section)

    def _move(self, status: RangeStatus, node: int) -> Coro[bool]:
        group_id = status.descriptor.group_id
        if not status.leader:
            return False
        if status.leader != node:
            if (yield from self._router.call_pd(MoveLeader(group_id, node), REQUEST_SECONDS)) != Done():
                return False
            self.moves += 1
        self._spread_groups.add(group_id)
        return True

    def _list(self, start: bytes, count: int) -> Coro[ListRangesResponse]:
        page = yield from self._router.call_pd(ListRanges(start, count), REQUEST_SECONDS)
        if not isinstance(page, ListRangesResponse):
            raise Unavailable(f"the request for the ranges was answered with {page}")
        return page


def _voters(status: RangeStatus) -> list[int]:
    return sorted(each.node for each in status.descriptor.replicas if each.is_voter)
