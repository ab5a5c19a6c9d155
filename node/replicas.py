"""The replicas of a node: how they come and go.

Owns recovery at start, right sides of splits and their end in a merge, uninitialised replicas, tombstones and
compaction. Does not own the cycle of a group, nor snapshots (snapshots.py).
A replica id is never used twice: what a tombstone covers creates nothing (traps 9). Read next: node/group.py.
"""

from collections.abc import Callable
from dataclasses import replace
from math import inf

from node.config import (
    LOG_KEPT_BYTES,
    LOG_KEPT_TIMES,
    LOG_LIGHT_BYTES,
    LOGS_KEPT_TIMES,
    Settings,
)
from node.context import StoreContext
from node.errors import RECOVER, DiskError
from node.flow import Flow, Sleep
from node.group import Group
from node.liveness import Liveness
from node.machine import Machine, StartGroup, StopGroup
from node.mark import decode_mark, encode_mark, encode_quarantine, encode_tombstone, read_quarantine, read_tombstone
from node.ports import Assembly, GroupRecord, JournalPort, Recovered, StatePort
from node.raft.core import Raft
from node.raft.membership import NOBODY, decode_configuration, members
from node.raft.messages import (
    Campaign,
    Compact,
    Configuration,
    Entry,
    HardState,
    Position,
    Role,
)
from node.raft.settings import RaftSettings
from node.space import Space, space_of

IDLE_SECONDS = 0.2  # until a group with nothing to do sleeps: to wake it costs nothing
GATHERED_ENTRIES_MAX = 10  # that a follower applies together
FIRST = Position(1, 1)  # where the log of a new group begins: what it holds at first is not in its log
CAMPAIGN_HEARTBEATS = 1.5
FIRST_SPREAD_SECONDS = 0.1  # of group 0's elections: all others wait for it


class Replicas:
    """The replicas of one node by group.

    1. `gone` maps a group to the replica id below which nothing is created any more.
    2. `_unmarked` are logs whose group's mark was not durable when the node died: what they promised, and hold, is
       taken up by the replica that is made again (traps 1). A right side is made again by its split, which the first
       steps apply, before the left could be given a snapshot from after it.
    3. A log is forgotten only after the tombstone is durable, and until that is durable too its group is not made again
       (`_going`: group -> the record of the journal that forgets it, 0 before there is one): a new replica's mark
       beside the log of the old one would not belong together.
    4. `quarantined` maps a group to the id of its damaged replica here (node/repair.py). That replica takes no part in
       its group, as if its node were down, and the group gets no other replica here until `drop` confirms that the
       remaining members have removed it. Its log stays in the journal until then.
    """

    def __init__(
        self,
        host: StoreContext,
        journal: JournalPort,
        state: StatePort,
        assembly: Assembly,
        liveness: Liveness,
        chance: Callable[[], float],
    ) -> None:
        self._host = host
        self._journal = journal
        self._state = state
        self._assembly = assembly
        self._liveness = liveness
        self._chance = chance
        self._settings = raft_settings(host.settings)
        self._first_settings = replace(
            self._settings, spread_seconds=FIRST_SPREAD_SECONDS, campaigns_per_second_max=inf
        )
        self.groups: dict[int, Group] = {}
        self.gone: dict[int, int] = {}
        self.quarantined: dict[int, int] = {}
        self._replayed: dict[int, int] = {}  # the commit index of each log at the start, if a split is to be replayed
        self._spaces: tuple[Space, ...] = ()
        self._going: dict[int, int] = {}
        self._unmarked: dict[int, Recovered] = {}
        # The groups of which much more is kept than the state needs: for nodes that do not run, and for such that do.
        # First those that were cut longest ago.
        self._lagging: dict[bool, dict[int, None]] = {False: {}, True: {}}

    def holds(self, group: Group) -> bool:
        """Whether this replica is still here; it may have been removed, and even made anew, since somebody took it."""
        return self.groups.get(group.number) is group

    # -- coming ----------------------------------------------------------------------------------------------------

    def recover(self) -> None:
        """Every replica as the disk holds it."""
        logs = self._journal.recover()
        unmarked: dict[int, Recovered] = {}
        for number, (applied, mark) in sorted(self._state.marks().items()):
            gone = read_tombstone(mark)
            if gone:
                self.gone[number] = gone
                log_is_there = logs.pop(number, None) is not None
                if read_quarantine(mark):
                    self.quarantined[number] = read_quarantine(mark)
                elif log_is_there:
                    self._going[number] = self._host.records.forget(number)
                continue
            log = logs.pop(number, Recovered())
            if applied == 0 and log.base == FIRST:
                unmarked[number] = log  # its split made it whole, and only the mark of that was lost
            else:
                self._revive(number, applied, mark, log)
        self._unmarked = logs | unmarked
        if any(log.base == FIRST for log in self._unmarked.values()):
            self._replayed = {number: log.hard[2] for number, log in self._unmarked.items()}
            self._replayed.update((number, group.raft.commit) for number, group in self.groups.items())
        if not self.quarantined:
            self._state.discard_corrupt_files()
        self._bury()
        self._spaces = tuple(each for each in map(space_of, (self._journal, self._state)) if each is not None)
        for space in self._spaces:
            space.node = self._host.identity.node

    @property
    def disk_monitors(self) -> tuple[Space, ...]:
        """The free space monitors of the log store and the state store. Empty before `recover`, or without a disk."""
        return self._spaces

    def short(self) -> str:
        """Why this node takes no writes, for want of room; empty if it does."""
        return next(filter(None, (space.short() for space in self._spaces)), "")

    def _bury(self) -> None:
        """A merge that was durable when the node died ends the right side here, if its tombstone was not."""
        widest: Machine | None = None
        for group, machine in sorted(machines(self.groups), key=lambda pair: pair[1].span()):
            if widest is not None and widest.replaces(machine):
                self._end(group, group.replica, None)
            elif widest is None or machine.span()[1] > widest.span()[1]:
                widest = machine

    def _revive(self, number: int, applied: int, mark: bytes, log: Recovered) -> None:
        """A replica whose mark is durable begins again."""
        replica, configuration, machine, start = decode_mark(mark)
        base, entries, anew = joined(number, applied, start, log)
        hard = HardState(*log.hard)
        behind = hard.term < base.term  # as of a right side that has had no leader
        if behind:
            hard = HardState(base.term, 0, hard.commit)
        log = Recovered(hard, base, entries)
        group = self._add(number, replica, configuration, log, applied, machine if configuration.voters else None)
        if anew:
            self._host.records.persist(group, GroupRecord(number, hard=hard, base=(base.index, base.term)), ())
        elif behind:
            self._host.records.persist(group, GroupRecord(number, hard=hard), ())

    def _add(
        self,
        number: int,
        replica: int,
        configuration: Configuration,
        log: Recovered,
        applied: int,
        machine: bytes | None,
    ) -> Group:
        """A replica begins with this log, applied so far; without the mark of a machine it waits for a snapshot."""
        host = self._host
        raft = Raft(
            replica, configuration, HardState(*log.hard), Position(*log.base), log.entries, applied,
            self._settings if number else self._first_settings, self._chance, host.now, self._liveness.table,
        )  # fmt: skip
        made = None if machine is None else self._assembly.machine(number, machine, self._state)
        group = Group(host, number, replica, raft, made)
        before = self.groups.get(number)
        if before is not None:  # uninitialised: its place in the books of support is this one's
            group.placed = before.placed
        self.groups[number] = group
        host.touch(group)
        host.timers.cycled(group)  # the only voter elects itself in the first step
        return group

    def split_off(self, parent: Group, effect: StartGroup) -> None:
        """The right side of a split, at its first index; its mark is durable no later than the left's (in order)."""
        number = effect.group
        configuration = decode_configuration(effect.configuration)
        node = self._host.identity.node
        replica = next((each.replica for each in members(configuration) if each.node == node), 0)
        present = self.groups.get(number)
        if (
            not replica
            or self.gone.get(number, 0) > replica
            or number in self._going
            or number in self.quarantined
            or (present is not None and present.machine is not None)
        ):
            return
        log = self._unmarked.pop(number, Recovered())  # a first start has none
        term, vote, commit = log.hard
        if present is not None:  # uninitialised: what it has promised stands
            term, vote = present.raft.term, present.raft.vote
        hard = HardState(term, vote, max(commit, FIRST.index))
        entries = log.entries if log.base == FIRST else []
        self._state.seal(number, FIRST.index, encode_mark(replica, configuration, effect.mark, FIRST))
        kept = Recovered(hard, FIRST, entries)
        group = self._add(number, replica, configuration, kept, FIRST.index, effect.mark)
        if log.base != FIRST:
            base = (FIRST.index, FIRST.term)
            self._host.records.persist(group, GroupRecord(number, hard=hard, base=base), ())
            # In the same record: whoever has the right side's log also knows that its split is committed.
            left = parent.raft
            self._host.records.persist(parent, GroupRecord(parent.number, hard=(left.term, left.vote, left.commit)), ())
        if parent.raft.role == Role.LEADER:
            self._host.start(self._campaign(group))

    def _campaign(self, group: Group) -> Flow[None]:
        """The left's leader stands for the right too, once the others have heard that the split is committed."""
        yield Sleep(CAMPAIGN_HEARTBEATS * self._host.settings.heartbeat_seconds)
        if self.holds(group):
            self._host.touch(group)
            group.raft.step(Campaign())

    def receiver(self, number: int, replica: int) -> Group | None:
        """The group that a Raft message is for; a replica that is named for the first time is created, empty."""
        group = self.groups.get(number)
        if group is not None:
            return group if group.replica == replica and not group.restoring else None
        if self.gone.get(number, 0) > replica or number in self._going or number in self.quarantined:
            return None
        log = self._unmarked.get(number, Recovered())
        if log.base != (0, 0):
            self._quarantine_orphan(number, replica)
            return None  # a right side: its split is about to be applied again, and makes it what it was
        self._unmarked.pop(number, None)
        term, vote, _ = log.hard
        self._state.seal(number, 0, encode_mark(replica, NOBODY, b""))
        return self._add(number, replica, NOBODY, Recovered((term, vote, 0)), 0, None)

    def _quarantine_orphan(self, number: int, replica: int) -> None:
        """Quarantine the right side of a split if all logs have been replayed and none has made it again.

        Its left side was quarantined before the split was durable. It has acknowledged entries, so it must not start
        again empty under the same id, which is known only from the messages for it.
        """
        for each in self.groups.values():
            if each.machine is not None and each.raft.applied < self._replayed.get(each.number, 0):
                return
        del self._unmarked[number]
        self.gone[number], self.quarantined[number] = replica + 1, replica
        self._state.forget(number, encode_quarantine(replica), None)

    def has_left(self, number: int, replica: int) -> bool:
        """Whether that replica was here, and is no more or is about to go."""
        group = self.groups.get(number)
        return (self.gone.get(number, 0) if group is None else group.replica) > replica

    # -- going -----------------------------------------------------------------------------------------------------

    def drop(self, number: int, replica: int) -> None:
        """This replica is removed: its rows go, a tombstone stays."""
        group = self.groups.get(number)
        if 0 < self.quarantined.get(number, 0) <= replica:
            self._release(number, replica)
        elif group is not None and group.replica <= replica:
            self._end(group, replica, None if group.machine is None else group.machine.span())

    def _release(self, number: int, replica: int) -> None:
        """End a quarantine: a sound quorum has removed the replica, so its log and its old rows are not needed."""
        del self.quarantined[number]
        self.gone[number], self._going[number] = replica + 1, 0
        self._state.forget(number, encode_tombstone(replica + 1), None)
        if not self.quarantined:
            self._state.discard_corrupt_files()

    def absorb(self, parent: Group, effect: StopGroup) -> None:
        """A merge: the parent has the rows now, so they stay; its mark is sealed before the tombstone (in order).

        Why the replica is here, and whole, is said in ranges/merging.py.
        """
        group = self.groups.get(effect.group)
        assert group is not None and group.machine is not None and group.machine.frozen == effect.merge, (
            f"group {parent.number} takes over {effect.group}, which has not stopped here for merge {effect.merge}"
        )
        self._end(group, group.replica, None)

    def _end(self, group: Group, replica: int, span: tuple[bytes, bytes] | None) -> None:
        self._state.forget(group.number, self.leave(group, replica), span)

    def leave(self, group: Group, replica: int) -> bytes:
        """It is here no more, as far as memory goes; the tombstone that is to become durable."""
        number = group.number
        group.stop()
        del self.groups[number]
        self._host.stir(number)
        self.gone[number] = replica + 1
        self._going[number] = 0
        self._caught_up(number)
        self._liveness.gone(group)
        return encode_tombstone(replica + 1)

    def synced(self, upto: int) -> None:
        """The journal holds all records up to this one: what they forget is forgotten."""
        if self._going:
            for number in [number for number, record in self._going.items() if 0 < record <= upto]:
                del self._going[number]

    def flushed(self, number: int, index: int) -> None:
        """The state holds a group durably up to here: its log may be cut, but for what followers still need."""
        group = self.groups.get(number)
        if index == 0 and number in self._going:  # the tombstone is durable, so the log may go after it
            self._going[number] = self._host.records.forget(number)
        if group is None or index <= group.flushed:
            return
        group.flushed = index
        self._cut(group)
        for lagging in self._lagging.values():
            if len(lagging) > 1:  # there may be more of them by now, and nobody writes to this one any more
                self._cut(self.groups[next(iter(lagging))])

    def rest(self, group: Group) -> None:
        """A group sleeps: who lagged may have caught up long after the last write."""
        lead = group.raft.leadership
        if group.raft.log.entries and (lead is None or all(each.match >= group.flushed for each in lead.others)):
            self._cut(group)

    def _cut(self, group: Group) -> None:
        """Forget what the state holds durably, but for what followers still need: the more groups in which some lag,
        the less of each."""
        number, raft, index = group.number, group.raft, group.flushed
        kept = index
        lead = raft.leadership
        self._caught_up(number)
        if lead is not None:
            kept = min([index, *[each.match for each in lead.others]])
            if kept < index:
                host = self._host
                runs = any(raft.support.runs(each.member.node, host.now) for each in lead.others if each.match < index)
                lagging = self._lagging[runs]
                times = min(LOG_KEPT_TIMES if runs else 1, LOGS_KEPT_TIMES / (len(lagging) + 1))
                within = raft.log.within(index, int(times * LOG_KEPT_BYTES))
                kept = max(kept, index - min(int(times * host.settings.log_kept_entries), within))
                if index - kept > raft.log.within(index, LOG_LIGHT_BYTES):
                    lagging[number] = None
        if kept > raft.log.offset:
            raft.step(Compact(kept))
            self._journal.cut(number, raft.log.offset)

    def _caught_up(self, number: int) -> None:
        for groups in self._lagging.values():
            groups.pop(number, None)


def joined(number: int, applied: int, start: Position, log: Recovered) -> tuple[Position, list[Entry], bool]:
    """(base, entries, whether the log begins anew) of a group whose state ends at `applied`, with the base `start`.

    The state is ahead of the journal only where its rows came without a log: then the log begins anew there. The
    journal may even hold another entry at that place, if the node died before it could note the new base.
    Raises `DiskError` where they do not belong together.
    """
    base, entries = Position(*log.base), log.entries
    anew = applied == start.index and _term_at(log, applied) != start.term
    if base.index > applied or (applied > base.index + len(entries) and not anew):
        raise DiskError(
            f"the journal and the state of this directory do not belong together: of group {number} the state "
            f"ends at {applied}, and the journal holds {base.index} to {base.index + len(entries)}; {RECOVER}"
        )
    return (start, [], True) if anew else (base, entries, False)


def _term_at(log: Recovered, index: int) -> int | None:
    """The term of the entry at an index of a recovered log; None if it does not hold it."""
    base, term = log.base
    if index == base:
        return term
    return log.entries[index - base - 1].term if base < index <= base + len(log.entries) else None


def machines(groups: dict[int, Group]) -> list[tuple[Group, Machine]]:
    """Every replica that is not waiting for its first snapshot."""
    return [(each, each.machine) for each in groups.values() if each.machine is not None]


def raft_settings(settings: Settings) -> RaftSettings:
    """The core's part of a node's settings."""
    return RaftSettings(
        heartbeat_seconds=settings.heartbeat_seconds,
        election_seconds_min=settings.election_seconds_min,
        entries_per_append_max=settings.entries_per_append_max,
        gathered_entries_max=GATHERED_ENTRIES_MAX,
        support=settings.leases,
        support_seconds=settings.support_seconds,
        idle_seconds=IDLE_SECONDS,
    )


def first_mark(configuration: Configuration, machine: bytes) -> bytes:
    """The mark of a group at the start of a cluster: replica 1 at `FIRST`."""
    return encode_mark(1, configuration, machine, FIRST)
