"""Elections: pre-vote, vote, and the forced election of a leadership transfer (paper 5.2, 5.4.1; thesis 9.6, 3.10).

Vote requests that support forbids never get here, because `accept_message` in node/raft/core.py drops them.
"""

from argosy.node.raft.follower import check_may_campaign
from argosy.node.raft.leader import become_leader
from argosy.node.raft.lease import campaign_interval, has_quorum_support, is_fortifying, is_sole_voter
from argosy.node.raft.membership import all_members, is_voter
from argosy.node.raft.messages import Campaign, TimeoutNow, VoteReply, VoteRequest
from argosy.node.raft.quiescence import probe_leader
from argosy.node.raft.quorum import vote_result
lazy from argosy.node.raft.core import Raft


def on_election_timeout(raft: "Raft") -> None:
    """Start an election, or probe the silent leader if this replica still fortifies it (rule Z4)."""
    if not check_may_campaign(raft):
        return
    if is_fortifying(raft, raft.replica_id):
        probe_leader(raft)
    elif not has_quorum_support(raft):
        # No quorum is reachable, so an election could not be won (rule Z5).
        _reset_timer_with_backoff(raft, unanswered=True)
    else:
        start_election(raft)


def on_campaign(raft: "Raft", _: Campaign) -> None:
    """Expire the election timer at once, unless a leader is known or the group is quiesced."""
    if raft.leader == 0 and not raft.quiesced:
        raft.deadline = raft.now
        on_election_timeout(raft)


def start_election(raft: "Raft") -> None:
    """Start a pre-vote (thesis 9.6), or campaign directly if this is the sole voter or pre-vote is off."""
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
    """Reset the election timer, and double the timeout up to a limit if too few voters answered the last attempt.

    Those voters are unreachable, or so busy that their replies take longer than the timeout. Retrying at the same rate
    in many groups would keep them busy.
    """
    previous_timeout = raft.election_timeout
    raft.reset_election_timer()
    if unanswered:
        raft.election_timeout = max(
            raft.election_timeout, min(2 * previous_timeout, raft.settings.election_seconds_max)
        )
        raft.deadline = raft.now + max(raft.election_timeout, campaign_interval(raft))


def campaign(raft: "Raft", forced: bool = False) -> None:
    """Campaign in the next term (paper 5.2). The requests are sent only after this replica's own vote is durable."""
    raft.set_term(raft.term + 1, vote=raft.replica_id)
    raft.pre_voting, raft.fortified_leader, raft.quiesced = False, None, False
    raft.steady = False
    raft.votes = {raft.replica_id: True}
    raft.reset_election_timer()
    request = VoteRequest(raft.term, raft.log.last, forced=forced)
    for member in all_members(raft.configuration):
        if member.replica_id != raft.replica_id and is_voter(raft.configuration, member.replica_id):
            raft.send_after_append(member.replica_id, request)
    _tally_votes(raft)


def on_vote_request(raft: "Raft", source: int, message: VoteRequest) -> None:
    """Grant the vote if the candidate's log is at least as up to date as this one (paper 5.4.1).

    A replica votes once per term, and not at all once it knows the term's leader. That leader may count the replica
    towards its lease, and a late vote would end the fortification (rule P3).
    """
    last = raft.log.last
    up_to_date = (message.last.term, message.last.index) >= (last.term, last.index)
    if message.pre_vote:
        granted = up_to_date and message.term > raft.term
        raft.send(source, VoteReply(message.term if granted else raft.term, granted, pre_vote=True))
        is_waiting = not raft.leader and (raft.campaign_scheduled or raft.pre_voting)
        if not up_to_date and is_waiting and raft.fortified_leader is None:
            raft.deadline = min(raft.deadline, raft.now)  # This replica takes the candidate's turn (rule Z5).
        return
    if not up_to_date or raft.vote not in (0, source) or raft.leader:
        raft.send(source, VoteReply(raft.term, False))
        return
    raft.become_follower()
    raft.vote, raft.fortified_leader = source, None
    # A repeated vote also waits for a disk write, because the first one may not be durable yet.
    raft.hard_state_dirty = True
    raft.send_after_append(source, VoteReply(raft.term, True))


def on_vote_reply(raft: "Raft", source: int, message: VoteReply) -> None:
    """Count a vote if it belongs to the current election or pre-vote."""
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
        raft.votes = None  # The election is lost. The timer keeps running.
    elif not raft.pre_voting:
        become_leader(raft)
    elif not is_fortifying(raft, raft.replica_id):
        campaign(raft)


def on_timeout_now(raft: "Raft", source: int, message: TimeoutNow) -> None:
    """Campaign at once for a leadership transfer, with forced vote requests that override support (rule P5)."""
    if raft.leader_state is None and raft.may_campaign and raft.leader in (0, source):
        campaign(raft, forced=True)
