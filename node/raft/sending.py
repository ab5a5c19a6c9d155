"""What a leader sends: Appends under limits, heartbeats, snapshots' beginnings.

Owns the flow of entries to followers (thesis 10.2.1). Does not own what replies mean (node/raft/leader.py).
Read next: node/raft/watch.py.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from node.raft.messages import Append, Heartbeat, Message, Position
from node.raft.progress import STREAM, Leadership, Sending, Standing

if TYPE_CHECKING:
    from node.raft.core import Raft

_new: Final[Any] = tuple.__new__  # three times as fast as Position(…)


def pump(raft: "Raft", lead: Leadership) -> None:
    """Send every follower what it may be sent now. Nothing leaves before the term is durable here."""
    lead.pump = False
    if raft.log.stable >= lead.first or not lead.alone():
        for standing in lead.others:
            feed(raft, lead, standing)
        lead.cut = None


def resume(raft: "Raft", lead: Leadership, standing: Standing, empty: bool = False) -> None:
    """Go on with one follower at once; `empty` sends an Append without entries, which it refuses if it lacks some."""
    if empty:
        append(raft, lead, standing, empty)
    else:
        feed(raft, lead, standing)
    lead.cut = None


def feed(raft: "Raft", lead: Leadership, standing: Standing) -> None:
    """Send one follower its next entries: a pipeline, or one probe, or the wish for a snapshot."""
    last, offset = raft.log.last_index, raft.log.offset
    if standing.sending is STREAM:
        flying_max = raft.settings.in_flight_appends_max
        while offset < standing.next <= last and len(standing.in_flight) < flying_max:
            standing.next += append(raft, lead, standing)
            sent = (standing.next - 1,)
            standing.in_flight += sent * _places(raft, lead) if standing.in_flight else sent
        if standing.next > offset:
            return
    if standing.sending is Sending.SNAPSHOT or standing.paused:
        return
    if standing.next <= offset:
        standing.probe(0)
        standing.sending = Sending.SNAPSHOT
        out = raft.output()
        out.snapshots = [*out.snapshots, standing.member.replica]
    else:
        append(raft, lead, standing)
        standing.paused = True


def _places(raft: "Raft", lead: Leadership) -> int:
    """For how many Appends in flight the last one counts: so many bytes fill the pipeline, too."""
    assert lead.cut is not None, "it was just sent"
    settings = raft.settings
    size = sum([len(each[2]) for each in lead.cut.entries])
    return 1 + size * settings.in_flight_appends_max // settings.in_flight_bytes_max


def append(raft: "Raft", lead: Leadership, standing: Standing, empty: bool = False) -> int:
    """One Append from `next` on; returns how many entries it carries.

    The commit index that it names is one that was applied here (M2). Followers that are equally far get the very
    same message: it is made once.
    """
    message = lead.cut
    if message is None or empty or message.base.index != standing.next - 1:
        message = lead.cut = _append_from(raft, standing.next, empty)
    raft.send(standing.member.replica, message)
    if message.commit > standing.told:
        standing.told, standing.fed = message.commit, True
    return len(message.entries)


def _append_from(raft: "Raft", first: int, empty: bool) -> Append:
    log, settings = raft.log, raft.settings
    term = log.term(first - 1)
    assert term is not None, "what is before the first entry sent is held"
    entries = [] if empty else log.cut(first, settings.entries_per_append_max, settings.append_bytes_max)
    return Append(raft.term, _new(Position, (first - 1, term)), entries, raft.applied)


def beat(raft: "Raft", lead: Leadership) -> None:
    """The heartbeat that is due, to everyone who needs it. Who is heard and has been told of newer commits by Appends
    since the last one does not: the next Append tells the rest, and if none follows, the next heartbeat does."""
    behind = []
    for standing in lead.others:
        if lead.reads.begun or standing.silent or not standing.fed or standing.sending is not STREAM:
            behind.append(standing)
        standing.silent += 1
        standing.fed = False
    if behind:
        greet_all(raft, lead, behind)


def greet_all(raft: "Raft", lead: Leadership, followers: Sequence[Standing]) -> None:
    """A heartbeat to each of these; none before the term is durable here."""
    if raft.log.stable < lead.first and lead.alone():
        return
    told = raft.applied
    message: Message = Heartbeat(raft.term, told, lead.reads.number)
    for standing in followers:
        if standing.match >= told:
            standing.told = told
            raft.send(standing.member.replica, message)
        else:
            raft.send(standing.member.replica, Heartbeat(raft.term, standing.match, lead.reads.number))
