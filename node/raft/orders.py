"""What a host asks of a leader: to append, to change the members, to hand over, to confirm its leadership.

Owns the conditions under which each is taken. Does not own what follows from it. Read next: node/raft/watch.py.
"""

from typing import TYPE_CHECKING, Any, Final

from node.raft.leader import configure, confirm, hand_over
from node.raft.membership import changed
from node.raft.messages import (
    CHECKPOINT,
    COMMAND,
    Change,
    Checkpoint,
    Entry,
    Kind,
    Member,
    Propose,
    ReadRound,
    Transfer,
)
from node.raft.progress import Leadership
from node.raft.quorum import agreed
from node.raft.sending import greet_all
from node.raft.sleep import rouse

if TYPE_CHECKING:
    from node.raft.core import Raft

_new: Final[Any] = tuple.__new__  # makes an Entry in half the time that its own constructor takes


def on_propose(raft: "Raft", event: Propose) -> None:
    """Append commands to the leader's log; they leave, all together, with the next `ready()`."""
    lead = raft.leadership
    assert lead is not None and not lead.target, "only a leader that accepts proposals is proposed to"
    entries = []
    for body in event.bodies:
        entries.append(_new(Entry, (raft.term, COMMAND, body)))
    raft.log.extend(entries)
    lead.pump = True
    rouse(raft, lead, appends=True)


def on_checkpoint(raft: "Raft", _: Checkpoint) -> None:
    """Append a checkpoint entry. It is a no-op for the state machine."""
    lead = raft.leadership
    assert lead is not None and not lead.target, "only a leader that accepts proposals is proposed to"
    raft.log.extend((Entry(raft.term, int(Kind.NOOP), CHECKPOINT),))
    lead.pump = True
    rouse(raft, lead, appends=True)


def on_change(raft: "Raft", event: Change) -> str | None:
    """Change the members, one change at a time, after an entry of the own term is committed (thesis 4.1, erratum)."""
    lead = raft.leadership
    if lead is None:
        return "this replica does not lead"
    if lead.target:
        return "leadership is being handed over"
    if raft.commit < lead.first:
        return "no entry of the leader's own term is committed yet"
    if raft.since > raft.commit:
        return "an earlier change is not committed yet"
    wanted = changed(raft.configuration, event.voters, event.learners)
    if isinstance(wanted, str):
        return wanted
    if not agreed(wanted, lambda each: _may_answer(raft, lead, each)):
        return "too few of the voters wanted are heard: the change might never come to its end"
    configure(raft, lead, wanted)
    rouse(raft, lead)
    return None


def _may_answer(raft: "Raft", lead: Leadership, member: Member) -> bool:
    """Whether a member is heard, or new. Who orders a change may not know yet who has died."""
    standing = lead.standing(member.replica)
    if standing is None:
        return True
    if raft.settings.support:
        return raft.support.runs(member.node, raft.now)
    return standing.silent <= raft.settings.silent_beats_max


def on_transfer(raft: "Raft", event: Transfer) -> str | None:
    """Hand leadership to a voter: proposals wait, it catches up, and it is told (thesis 3.10, P5)."""
    lead = raft.leadership
    target = lead.standing(event.target) if lead is not None else None
    if lead is None:
        return "this replica does not lead"
    if lead.target:
        return "leadership is being handed over"
    if target is None or not target.voter:
        return f"replica {event.target} is no other voter"
    if raft.settings.support and not raft.support.runs(target.member.node, raft.now):
        return f"replica {event.target} is not heard, or has just started and may not lead yet"  # P6
    rouse(raft, lead)
    lead.target, lead.told = event.target, False
    lead.target_until = raft.now + raft.settings.transfer_seconds
    hand_over(raft, lead)
    return None


def on_read_round(raft: "Raft", event: ReadRound) -> None:
    """A token waits for a round that begins after it; who does not lead drops it at once."""
    lead = raft.leadership
    if lead is None:
        out = raft.output()
        out.dropped = [*out.dropped, event.token]
    else:
        lead.reads.waiting += (event.token,)


def begin_round(raft: "Raft", lead: Leadership) -> None:
    """Start a round for all tokens that wait, if an own entry is committed (thesis 6.4) and none is under way."""
    if lead.reads.begun or raft.commit < lead.first:
        return
    rouse(raft, lead)
    lead.reads.begin(raft.commit)
    confirm(lead)
    if lead.reads.begun:
        greet_all(raft, lead, [each for each in lead.others if each.voter])
