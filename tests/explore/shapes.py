"""The generated scenarios, in which one transaction of every *shape* commits against a rival.

In each of the three ranges, a shape writes one key or none, and reads, scans or locks another one or none. The rival
changes one of those keys, and reads a key that the shape writes. At most one of the two can therefore commit, whichever
check must prevent the other. Ranges differ only in their order, so one arrangement of each combination is enough.
"""

from collections.abc import Callable, Iterator
from enum import StrEnum
from functools import partial
from itertools import combinations_with_replacement, product
from random import Random
from typing import NamedTuple

from argosy.testing.checkers.history import Outcome
from argosy.txn.contention.modes import KEY_SHARE, SHARE
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.protocol.replies import PrewriteResponse
from argosy.txn.requests.locked_commit import LockedCommit, LockedCommitRequest
from argosy.txn.requests.write import OnePhaseCommit
from tests.explore.plain import ROUND_SECONDS
from tests.explore.play import Play
from tests.explore.scripts import Script
from tests.explore.stage import A1, A2, A3, B1, B2, B3, CATALOG, COUNTERS, V1, V2, V3

WRITTEN_KEYS = A1, A2, A3
OTHER_KEYS = B1, B2, B3


class Use(StrEnum):
    """The way in which a transaction depends on a key that it does not write. The value is its letter in a name."""

    NONE = ""
    READ = "r"
    SCAN = "s"
    SHARE = "l"
    KEY_SHARE = "k"


class Family(StrEnum):
    """The kind of transaction, which decides on the protocols that can commit it."""

    PLAIN = "optimistic"
    LARGE = "large"
    SERIALIZABLE = "serializable"  # It locks the keys that it writes, and pins the catalog.
    READ_COMMITTED = "read-committed"  # It locks all keys, and pins the catalog.
    # The client makes the first checks of these two, in the same way for any number of ranges. Two ranges are enough.
    REFRESHED = "refreshed"  # It is optimistic, and moves its snapshot before the commit (rule C8).
    STEPWISE = "stepwise"  # It is READ COMMITTED, and cannot commit in one request (rule N7).
    ADDING = "adding"  # It is optimistic, and adds 1 to counters whose maximum is 1 (rule K6). Two ranges are enough.

    @property
    def is_read_committed(self) -> bool:
        """Whether only its locks are dependencies."""
        return self in (Family.READ_COMMITTED, Family.STEPWISE)

    @property
    def has_locks(self) -> bool:
        """Whether it locks the keys that it writes."""
        return self is Family.SERIALIZABLE or self.is_read_committed


class Rival(StrEnum):
    """The state of the rival when the commit begins."""

    COMMITTED = "committed"
    INTENT = "intent"  # It has written its intents, and its outcome is undecided.
    IN_FLIGHT = "in-flight"  # Its write is proposed, and not yet applied.
    OVERTAKING = "overtaking"  # It has not begun, and commits while the commit's request is on its way.
    FOLLOWING = "following"  # It has read its keys, and commits afterwards.


class Role(NamedTuple):
    """The part that one range plays in a shape."""

    is_written: bool
    use: Use


class Shape(NamedTuple):
    """A transaction, with a role for each range."""

    family: Family
    roles: tuple[Role, ...]

    def __str__(self) -> str:
        return f"{self.family}:{'/'.join('w' * each.is_written + each.use or '0' for each in self.roles)}"

    @property
    def written(self) -> list[bytes]:
        """The keys that it appends or adds to."""
        keys = COUNTERS if self.family is Family.ADDING else WRITTEN_KEYS
        return [key for key, role in zip(keys, self.roles, strict=True) if role.is_written]

    @property
    def uses(self) -> dict[bytes, Use]:
        """The other keys that it depends on."""
        return {key: role.use for key, role in zip(OTHER_KEYS, self.roles, strict=True) if role.use}


def _shapes(family: Family) -> Iterator[Shape]:
    uses = (Use.SHARE, Use.KEY_SHARE) if family.is_read_committed else (Use.READ, Use.SCAN)
    roles = [Role(*each) for each in product((False, True), (Use.NONE, *uses))]
    for combination in combinations_with_replacement(roles, len(WRITTEN_KEYS)):
        shape = Shape(family, tuple(Random(str(combination)).sample(combination, len(combination))))
        needs_three_ranges = family not in (Family.REFRESHED, Family.STEPWISE, Family.ADDING)
        if shape.written and (needs_three_ranges or Role(False, Use.NONE) in combination):
            yield shape


def _prepare(play: Play, shape: Shape) -> Script:
    """Run the transaction up to its commit, and take its locks away."""
    script = play.begin()
    if shape.family.has_locks:
        script.pin(covers_commit=shape.family is not Family.STEPWISE)
    for key, use in shape.uses.items():
        if use is Use.READ:
            script.read(key)
        elif use is Use.SCAN:
            written = WRITTEN_KEYS[OTHER_KEYS.index(key)]
            script.scan(written if written in shape.written else key, key)  # A write can rest on a scan alone.
        else:
            script.lock(SHARE if use is Use.SHARE else KEY_SHARE, key)
    if shape.family.is_read_committed:
        script.update(*shape.written)
    elif shape.family is Family.SERIALIZABLE:
        script.lock_serializably(*shape.written).append(*shape.written)
    elif shape.family is Family.ADDING:
        for key in shape.written:
            script.add(key, 1, maximum=1)
    else:
        script.append(*shape.written)
    if shape.family is Family.LARGE:
        script.spill()
    play.do(script)
    play.lose_locks()
    return script.refresh() if shape.family is Family.REFRESHED else script


def _prepare_rival(play: Play, shape: Shape, target: bytes) -> Script:
    rival = play.begin()
    if target not in shape.written:
        rival.read(shape.written[-1])
    if shape.uses.get(target) is Use.KEY_SHARE:
        return play.do(rival.read(target).write(None, target))
    return play.do(rival.add(target, 1, maximum=1) if target in COUNTERS else rival.append(target))


def _alone(shape: Shape, play: Play) -> None:
    script = _prepare(play, shape)
    play.do(play.begin().read(*shape.written).commit())  # This pushes the commit, which then checks its reads.
    play.explore()
    play.do(script.commit())
    play.expect(script.outcome is Outcome.OK, "a transaction without a rival commits")


def _against(shape: Shape, target: bytes, state: Rival, play: Play) -> None:
    script = _prepare(play, shape)
    held = None
    if state is Rival.OVERTAKING:
        play.start(script.commit())
        held = play.catch((OnePhaseCommit, CommitRequest, LockedCommit, LockedCommitRequest))
    rival = _prepare_rival(play, shape, target)
    if state is Rival.INTENT:
        play.start(rival.write(b"7", V1, V2, V3).commit())
        held = play.catch(PrewriteResponse)
        play.sleep(ROUND_SECONDS)
        play.expect(play.stage.has_intent(target) and rival.is_running, "the rival holds an undecided intent")
    elif state is Rival.IN_FLIGHT:
        play.slow_sync(play.stage.leader(target))
        play.start(rival.commit())
        play.sleep(ROUND_SECONDS)
        play.expect(rival.is_running, "the rival's write is in flight")
    elif state is not Rival.FOLLOWING:
        play.do(rival.commit())
    play.explore()
    if state is not Rival.OVERTAKING:
        play.start(script.commit())
    if state is Rival.INTENT:
        play.sleep(4 * ROUND_SECONDS)
    if held is not None:
        play.release(held)
    play.do(script)
    play.do(rival.commit() if state is Rival.FOLLOWING else rival)
    play.expect(Outcome.OK in (script.outcome, rival.outcome), "one of the two commits")


def _scenarios(family: Family) -> Iterator[tuple[str, Callable[[Play], None]]]:
    # Unless the commit takes a new timestamp, a rival that overtakes its request is like one that has committed.
    can_overtake = family.has_locks or family is Family.REFRESHED
    states = [each for each in Rival if can_overtake or each is not Rival.OVERTAKING]
    for shape in _shapes(family):
        yield str(shape), partial(_alone, shape)
        targets = {key[1:].decode(): key for key in (*shape.written, *shape.uses)}
        targets |= {"catalog": CATALOG} if family.has_locks else {}
        for (name, target), state in product(targets.items(), states):
            yield f"{shape}:{name}:{state}", partial(_against, shape, target, state)


# The names in each group, such as `optimistic:w/0/ws:3b:intent`, list the roles and then the rival's key and state.
GROUPS = {f"shapes-{each}": dict(_scenarios(each)) for each in Family}
SCENARIOS = {name: scenario for group in GROUPS.values() for name, scenario in group.items()}
