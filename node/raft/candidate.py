"""Elections: pre-vote, vote, and the campaign that a leader asks for (paper 5.2, 5.4.1; thesis 9.6, 3.10).

Owns VoteRequest, VoteReply and TimeoutNow. Does not own who may not vote because of a promise
(node/raft/lease.py, asked at the gate in node/raft/core.py). Read next: node/raft/leader.py.
"""

from typing import TYPE_CHECKING

from argosy.node.raft.follower import check_may_campaign
from argosy.node.raft.leader import become_leader
from argosy.node.raft.lease import campaign_interval, has_quorum_support, is_fortifying, is_sole_voter
from argosy.node.raft.membership import all_members, is_voter
from argosy.node.raft.messages import Campaign, TimeoutNow, VoteReply, VoteRequest
from argosy.node.raft.quiescence import probe_leader
from argosy.node.raft.quorum import vote_result

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft


def on_election_timeout(raft: "Raft") -> None:
    """Nobody has been heard for long: campaign, or ask the leader to whom a promise binds (Z4)."""
    if not check_may_campaign(raft):
        return
    if is_fortifying(raft, raft.replica_id):
        probe_leader(raft)
    elif raft.settings.support and not has_quorum_support(raft):
        _reset_timer_with_backoff(raft, unanswered=True)  # a campaign could not be won: no quorum is in reach (Z5)
    else:
        start_election(raft)


def on_campaign(raft: "Raft", _: Campaign) -> None:
    """The host wants an election here and now; only if nobody leads and nothing forbids it."""
    if raft.leader == 0 and not raft.quiesced:
        raft.deadline = raft.now
        on_election_timeout(raft)


def start_election(raft: "Raft") -> None:
    """Begin an election: the only voter elects itself, others ask first whether they could win (thesis 9.6)."""
    if is_sole_voter(raft) or not raft.settings.pre_vote:
        campaign(raft)
        return
    unanswered = raft.votes is not None
    raft.pre_voting, raft.leader = True, 0
    raft.votes = {raft.replica_id: True}
    _reset_timer_with_backoff(raft, unanswered)
    request = VoteRequest(raft.term + 1, raft.log.last, pre_vote=True)
    for member in all_members(raft.configuration):
        if member.replica_id != raft.replica_id and is_voter(raft.configuration, member.replica_id):
            raft.send(member.replica_id, request)


def _reset_timer_with_backoff(raft: "Raft", unanswered: bool) -> None:
    """A new election timer; after a question that too few have answered it is twice as long, up to a bound.

    They are out of reach, or so busy that answers take longer than the timer: then asking as often as before, in each
    of many groups, is what keeps them busy.
    """
    previous_timeout = raft.election_timeout
    raft.reset_election_timer()
    if unanswered and raft.settings.support:
        raft.election_timeout = max(
            raft.election_timeout, min(2 * previous_timeout, raft.settings.election_seconds_max)
        )
        raft.deadline = raft.now + max(raft.election_timeout, campaign_interval(raft))


def campaign(raft: "Raft", forced: bool = False) -> None:
    """Stand for election in the next term (paper 5.2). The requests promise the own vote, so they wait for the disk."""
    raft.set_term(raft.term + 1, vote=raft.replica_id)
    raft.pre_voting, raft.fortified_leader, raft.quiesced = False, None, False
    raft.votes = {raft.replica_id: True}
    raft.reset_election_timer()
    request = VoteRequest(raft.term, raft.log.last, forced=forced)
    for member in all_members(raft.configuration):
        if member.replica_id != raft.replica_id and is_voter(raft.configuration, member.replica_id):
            raft.send_after_append(member.replica_id, request)
    _tally_votes(raft)


def on_vote_request(raft: "Raft", source: int, message: VoteRequest) -> None:
    """Vote for whoever's log is at least as complete (paper 5.4.1), once a term, and not once its leader is known: who
    has acknowledged it is counted on, and a late vote would end what binds (P3)."""
    last = raft.log.last
    up_to_date = (message.last.term, message.last.index) >= (last.term, last.index)
    if message.pre_vote:
        granted = up_to_date and message.term > raft.term
        raft.send(source, VoteReply(message.term if granted else raft.term, granted, pre_vote=True))
        return
    if not up_to_date or raft.vote not in (0, source) or raft.leader:
        raft.send(source, VoteReply(raft.term, False))
        return
    raft.become_follower()
    raft.vote, raft.fortified_leader = source, None
    raft.hard_state_dirty = True  # also for a repeated vote: the first may not be durable yet (traps 1)
    raft.send_after_append(source, VoteReply(raft.term, True))


def on_vote_reply(raft: "Raft", source: int, message: VoteReply) -> None:
    """Count one voter's answer, if it is to the question now asked."""
    expected_term = raft.term + 1 if raft.pre_voting and message.granted else raft.term
    if raft.votes is None or message.pre_vote != raft.pre_voting or message.term != expected_term:
        return
    raft.votes[source] = message.granted
    _tally_votes(raft)


def _tally_votes(raft: "Raft") -> None:
    assert raft.votes is not None, "only candidates count votes"
    won = vote_result(raft.configuration, raft.votes)
    if won is None:
        return
    if not won:
        raft.votes = None  # the timer goes on
    elif not raft.pre_voting:
        become_leader(raft)
    elif not is_fortifying(raft, raft.replica_id):
        campaign(raft)


def on_timeout_now(raft: "Raft", source: int, message: TimeoutNow) -> None:
    """The leader hands its place over (P5): campaign at once, past every promise, once."""
    if raft.leader_state is None and raft.may_campaign and raft.leader in (0, source):
        campaign(raft, forced=True)
