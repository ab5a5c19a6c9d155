"""What must hold in every node at every moment: Raft's safety, and that replicas are copies.

Owns `Safety`, fed by a cluster as it runs. Does not own what clients see (linear.py, serial.py).

    Election Safety         one leader in a term                                         (Raft paper, figure 3)
    Leader Append-Only      who leads a term replaces nothing of its log in it
    Log Matching            an index and term name one entry, and one entry before it: so all before it, too
    Leader Completeness     who takes office holds the last entry that was applied under an earlier leader
    State Machine Safety    no two replicas apply different entries at an index
    one vote                a term never falls, and in one term a vote never changes       (5.2, traps 1)
    durable first           what is applied lies durably in the own journal                (traps 3)
    gone for good           who has left a node is not made there again                   (traps 9)
    copies                  the same entries make the same rows; replicas at an index hold the same rows, bounds,
                            members
    frozen for a merge      a range keeps its rows until it thaws                                             (M3)

Each is looked at where it could change: records on their way to a journal, batches of rows, who leads after a step.
Read next: argosy/testing/cluster.py.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from argosy.testing.disk import Delay, Disk, Later, MemoryJournal, Torn
from argosy.testing.linear import Violation
from argosy.testing.rows import MemoryState, Row
from argosy.testing.timeline import Timeline
from node.mark import decode_mark, read_tombstone
from node.ports import GroupRecord, Record, Recovered
from node.raft.messages import Entry
from node.replicas import FIRST
from ranges.keys import BAR_TAIL, INTENT_TAIL
from ranges.machine import RangeMachine
from ranges.marks import unpack_mark


class Written:
    """The log of one group on one node, as of all that was submitted: `terms` are those from the index `base` on."""

    __slots__ = ("base", "term", "terms", "vote")

    def __init__(self, log: Recovered) -> None:
        self.term, self.vote, _ = log.hard
        self.base = log.base[0]
        self.terms = [log.base[1], *[entry.term for entry in log.entries]]


class Seen:
    """What replicas of one group have written and applied, by index."""

    __slots__ = ("applied", "batches", "entries", "logged")

    def __init__(self) -> None:
        self.logged: dict[int, dict[int, tuple[int, Entry]]] = defaultdict(dict)  # term -> index -> term before, entry
        self.entries: dict[int, Entry] = {}  # that were applied
        self.batches: dict[int, dict[int, tuple[int, list[Row]]]] = defaultdict(dict)  # entries -> to -> node, rows
        self.applied = 0, 0, 0  # the last index and term, under which leader


class Safety:
    """Remembers what was seen, by group; every `note` compares with it."""

    def __init__(self) -> None:
        self.leaders: dict[tuple[int, int], tuple[int, int]] = {}  # (group, term) -> (node, replica)
        self._seen: dict[int, Seen] = defaultdict(Seen)
        self.dumps: set[tuple[int, int, bytes, bytes]] = set()  # (group, index, first head, last one)
        self.timeline = Timeline()
        self.compared = 0
        self.intents = 0  # put, as far as counted
        self.settled = 0  # intents that became versions or went
        self.barred = 0
        self.on_intent: Callable[[], None] | None = None  # called once, when an intent has been put
        self.on_merge: Callable[[int, int], None] | None = None  # called once, with the first node on which a group
        self._merged: set[int] = set()  # has ended by a merge, and with the other node that leads it
        self.on_split: Callable[[int], None] | None = None  # called once, when a node begins the log of a right side
        self.on_transfer: Callable[[int, int], None] | None = None  # called once, when one node makes another one lead
        self._latest: dict[int, int] = {}  # group -> the highest term that had a leader

    def rest(self) -> None:
        """Nobody waits for anything to happen any more."""
        self.on_intent = self.on_merge = self.on_split = self.on_transfer = None

    def note_leader(self, node: int, group: Any) -> None:
        """A replica has taken office: no other has in this term, and it holds what was applied under earlier ones."""
        number, raft = group.number, group.raft
        first = self.leaders.setdefault((number, raft.term), (node, group.replica))
        if first != (node, group.replica):
            raise Violation(f"two leaders of group {number} in term {raft.term}: node {first[0]} and node {node}")
        self._latest[number] = max(raft.term, self._latest.get(number, 0))
        index, term, under = self._seen[number].applied
        log = raft.log
        if raft.term > under and index > log.offset and log.term(index) != term:
            raise Violation(
                f"node {node} leads group {number} in term {raft.term} without the entry {index}@{term}, which was "
                f"applied before; it holds {log.term(index)} there, and ends at {log.last}"
            )

    def leads(self, group: int) -> int:
        """The node that leads a group, as far as was seen; 0 before there is one."""
        return self.leaders.get((group, self._latest.get(group, 0)), (0, 0))[0]

    def note_record(self, node: int, written: Written, record: GroupRecord) -> None:
        """What a node is about to write of one group, beside what it has written so far; that then includes it."""
        group = record.group
        if record.hard is not None:
            term, vote, _ = record.hard
            if term < written.term or (term == written.term and written.vote and vote != written.vote):
                raise Violation(
                    f"node {node}, group {group}, voted for {written.vote} in term {written.term}, "
                    f"and writes {vote} in term {term}"
                )
            written.term, written.vote = term, vote
        if record.entries and record.first < written.base + len(written.terms):
            if self.leaders.get((group, written.term), (0, 0))[0] == node:
                raise Violation(
                    f"node {node} leads group {group} in term {written.term}, and replaces entries from {record.first}"
                )
            del written.terms[record.first - written.base :]
        if record.base is not None:
            written.base, written.terms = record.base[0], [record.base[1]]
            if self.on_split is not None and record.base == FIRST:
                act, self.on_split = self.on_split, None
                act(node)
        index, terms, logged = record.first, written.terms, self._seen[group].logged
        for entry in record.entries:
            term, held = entry[0], (terms[-1], entry)
            known = logged[term].setdefault(index, held)
            if known != held:
                raise Violation(
                    f"node {node} holds another entry {index}@{term} of group {group}, or another one before it, "
                    f"of term {terms[-1]}, than was held before, of term {known[0]}"
                )
            terms.append(term)
            index += 1

    def note_applied(self, node: int, disk: Disk, group: int, after: int, to: int, rows: list[Row]) -> None:
        """State machine safety: a node has applied the entries after `after`, up to `to`, and made these rows."""
        log, seen = disk.logs.get(group) or Recovered(), self._seen[group]
        base = log.base[0]
        if to > base + len(log.entries):
            last = base + len(log.entries)
            raise Violation(f"node {node} applied group {group} to {to}, but its journal durably ends at {last}")
        index = after if after > base else base
        for entry in log.entries[index - base : to - base]:
            index += 1
            if type(entry[2]) is Torn:
                continue  # what changed on the disk is not what was applied: that was still in memory
            if seen.entries.setdefault(index, entry) != entry:
                raise Violation(
                    f"node {node} applied another entry of group {group} at {index} than was applied before"
                )
        if after >= seen.applied[0]:
            seen.applied = to, log.entries[to - base - 1][0], self._latest.get(group, 0)
            self._count(rows)
        first, expected = seen.batches[to - after].setdefault(to, (node, rows))
        if expected != rows:
            raise Violation(
                f"group {group}, entries {after + 1} to {to}, made other rows at node {node} than at {first}:\n"
                f"  {rows}\n  {expected}"
            )

    def note_merged(self, node: int, group: int) -> None:
        """A group has ended on this node, since another one took its span over; elsewhere it may go on for a while."""
        if group in self._merged:
            return
        self._merged.add(group)
        leader = self.leads(group)
        if self.on_merge is not None and leader not in (0, node):
            act, self.on_merge = self.on_merge, None
            act(node, leader)

    def _count(self, rows: list[Row]) -> None:
        for _, tail, value in rows:
            if tail == INTENT_TAIL:
                self.intents += value is not None
                self.settled += value is None
                if value is not None and self.on_intent is not None:
                    act, self.on_intent = self.on_intent, None
                    act()
            elif tail.startswith(BAR_TAIL):
                self.barred += value is not None

    def compare(self, replicas: Iterable[tuple[int, Any, MemoryState]]) -> None:
        """(node, group, its rows) of all replicas: those that have applied as far hold the same rows and bounds."""
        known: dict[tuple[int, int], list[tuple[int, Any, MemoryState]]] = defaultdict(list)
        for node, group, state in replicas:
            if group.machine is None or group.restoring:
                continue
            self._check_closed(node, group)
            if group.raft.configuration_at(group.raft.applied) != group.configuration:
                raise Violation(f"node {node} has other members of group {group.number} in use than it has applied")
            known[group.number, group.raft.applied].append((node, group, state))
        for (number, applied), ((first, group, state), *others) in known.items():
            held = others and _held(group, state)
            for node, other, others_state in others:
                self.compared += 1
                if _held(other, others_state) != held:
                    raise Violation(
                        f"group {number} at {applied} differs between node {first} and node {node}:\n"
                        + _difference([*state.scan(*group.machine.span())], [*others_state.scan(*other.machine.span())])
                    )

    def _check_closed(self, node: int, group: Any) -> None:
        """`closed` goes with the keys: once all ranges are closed, so is whatever becomes of them (F5)."""
        machine, until = group.machine, self.timeline.closed
        if not isinstance(machine, RangeMachine) or machine.frozen or machine.closed >= until:
            return
        if group.leading and group.leading == self._latest.get(group.number):
            raise Violation(f"node {node} leads group {group.number}, which is open below {until} again")


def _difference(left: list[Any], right: list[Any]) -> str:
    """The first rows that only one of two lists has."""
    only_left = [row for row in left if row not in right][:5]
    only_right = [row for row in right if row not in left][:5]
    return f"  only the first: {only_left}\n  only the second: {only_right}"


class WatchedState(MemoryState):
    """A `MemoryState` that tells `Safety` of every batch as it is sealed."""

    def __init__(self, node: int, safety: Safety, disk: Disk, later: Later, delay: Delay, gather: float) -> None:
        super().__init__(disk, later, delay, gather)
        self._node = node
        self._safety = safety
        self._at = {group: index for group, (index, _) in disk.marks.items()}
        self._frozen: dict[int, int] = {}  # group -> for which merge, as of its last batch
        self._gone = {group: gone for group, (_, mark) in disk.marks.items() if (gone := read_tombstone(mark))}

    def seal(self, group: int, index: int, mark: bytes | None) -> None:
        """Compare, then seal. A group's first batch only says where it begins; at 0 it has not begun."""
        after = self._at.get(group, 0)
        if 0 < after < index:
            self._safety.note_applied(self._node, self._disk, group, after, index, self._open)
        self._safety.timeline.note_rows(group, index, self._open, after)
        if mark is not None or self._frozen:
            self._check_frozen(group, mark)
        if mark is not None and group in self._gone and decode_mark(mark)[0] < self._gone[group]:
            raise Violation(f"node {self._node} makes a replica of group {group} again that has left")
        self._at[group] = index
        super().seal(group, index, mark)

    def _check_frozen(self, group: int, mark: bytes | None) -> None:
        """A frozen range's rows do not change any more, but after a thaw (M3)."""
        before = self._frozen.pop(group, 0)
        said = decode_mark(mark)[2] if group and mark is not None else b""
        frozen = unpack_mark(said).frozen if said else before
        if frozen:
            self._frozen[group] = frozen
        if before and frozen == before and self._open:
            raise Violation(f"node {self._node} changes rows of group {group}, which is frozen: {self._open}")

    def dump(self, ticket: int, group: int, first: bytes, last: bytes) -> None:
        """Note of which span it is."""
        self._safety.dumps.add((group, self._disk.marks.get(group, (0, b""))[0], first, last))
        super().dump(ticket, group, first, last)

    def restore(
        self, group: int, index: int, mark: bytes, first: bytes, last: bytes, chunks: Sequence[bytes],
        gone: Sequence[tuple[int, bytes]] = (),
    ) -> None:  # fmt: skip
        """The group goes on from a snapshot; `gone` were merged into it before that was taken, and end here."""
        for each in (group, *(number for number, _ in gone)):
            self._at.pop(each, None)
            self._frozen.pop(each, None)
        self._at[group] = index
        self._gone.update((number, read_tombstone(tombstone)) for number, tombstone in gone)
        super().restore(group, index, mark, first, last, chunks, gone)

    def forget(self, group: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """The group is gone from this node; another replica of it may come. Its rows stay if it was merged."""
        self._at.pop(group, None)
        self._frozen.pop(group, None)
        self._gone[group] = read_tombstone(tombstone)
        if span is None:
            self._safety.note_merged(self._node, group)
        super().forget(group, tombstone, span)


class WatchedJournal(MemoryJournal):
    """A `MemoryJournal` that tells `Safety` of every record before it is written."""

    def __init__(self, node: int, safety: Safety, disk: Disk, later: Later, delay: Delay) -> None:
        super().__init__(disk, later, delay)
        self._node = node
        self._safety = safety
        self._written: dict[int, Written] = {}

    def written(self, group: int) -> Written:
        """A group's log as of all that was submitted."""
        return self._written.get(group) or Written(self._disk.logs.get(group) or Recovered())

    def submit(self, record: Record) -> None:
        """Compare, then write."""
        known = self._written
        for each in record.groups:
            if each.gone:
                known.pop(each.group, None)
                continue
            if each.group not in known:
                known[each.group] = self.written(each.group)
            self._safety.note_record(self._node, known[each.group], each)
        super().submit(record)


def _held(group: Any, state: MemoryState) -> tuple[Any, ...]:
    """The rows, the members, and what the machine's mark says, but for the size, which is only about right."""
    machine = group.machine
    rows = state.held(*machine.span())
    if isinstance(machine, RangeMachine):
        bounds = machine.start, machine.end, machine.span_version, machine.closed, machine.safe
        return rows, group.configuration, *bounds, machine.frozen, machine.ended, machine.absorbed
    return rows, group.configuration, machine.mark()
