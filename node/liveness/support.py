"""Support between nodes: who promises whom not to vote against its leaders, and for how long. Sans-IO.

Liveness is kept for each pair of nodes, never for each group: whatever the number of groups, a pair that shares some
exchanges a few messages a second, idle groups none, and every leader still knows until when it may answer alone.

    asker (leads groups)                          giver (its replicas follow them)
      Ask(stamp, heard, sleeping groups' sum)  →    promise: D from the arrival, on the giver's clock
      lease: stamp + D·(1-ρ)/(1+ρ)             ←  Grant(the same stamp, number of the stretch)

D is `Settings.support_seconds`, ρ `clock_rate_error`, the bound of how much clocks differ in rate; readings of two
clocks are never compared. A node's *life* is the durable count of its starts. A replica *follows* the leader that it
last took an Append, heartbeat or snapshot from, in that leader's term. [core] marks what node/raft/ does.

P1. A grant promises: until D has passed since the ask arrived here, no replica of ours that follows a leader on the
    asker's node (in this life of it) votes or pre-votes for another node, or campaigns.
P2. Promises that follow each other without a gap are one stretch, and stretches are numbered. A gap, or a new life of
    either side, begins a new one, and our replicas follow nobody there until they hear the leader again. A grant
    names its stretch, and so does an acknowledgement sent while the promise runs; a leader counts a voter whose
    acknowledgement of its term and whose node's latest grant name the same one. [core: acknowledgements, counting]
    A promise is kept until it is declared lapsed, never before D has passed: until then every replica here acts as
    bound, whatever the clock says. So an ask that comes late, but before that, leaves no gap in what was kept, and
    goes on with the stretch: a node that stood still for a moment costs its partners' groups nothing.
P3. What is followed outlives the term: only a newer leader's Append, its own stop (Z2), the end of the promise or a
    vote under TimeoutNow ends it. Requests that the promise forbids are dropped before the term gate, and terms in
    rejections are not heeded; a vote for the promised node is allowed. [core]
P4. A lease runs while a quorum of voters (each half of a joint configuration) is counted by P2, each from the moment
    its ask was stamped, before any queue, shortened by ρ; our own node counts for ever. [core: the quorum]
    A request is answered under it if it still runs at a time that was read after the request had come: up to then
    nobody else has committed anything, however long the answer takes from there.
P5. Who hands leadership over gives its lease up first; TimeoutNow alone may then be voted for, in the term after the
    one it names, once. A hand-over not done in a second ends in an election of our own. [core]
P6. A restarted node gives no support, no vote and does not campaign for one D: it may have promised before. [core:
    votes, campaigns]
    A replica that is its own only voter need not wait, if it is so in the configuration that it has applied and in all
    that its log has after that. Who led before has then applied that one too (M2), and with it left office. Of one that
    is only in the log this is not known: who leaves itself out leads on, under a lease, until that is committed.
    One that has no term on disk is as quiet as its node: it may have followed a leader before its first was durable.
P7. An ask must show that its sender has heard us lately; else a leader that hears nobody would be kept for ever.
    Who asks us and cannot have heard us, since we share no group and never ask it, is asked back.

Z1. An idle leader whose members have caught up puts its group to sleep; a follower sleeps only with nothing missing,
    and follows nobody again in a term for which a stop was heard. [core]
Z2. A leader that stops without a successor says so, finally for that term. [core]
Z3. An ask carries a sum over the (group, term) that sleep under its sender with us. If ours differs we ask for the
    list, and only a list that answers our question counts; what sleeps here and is not on it asks its leader (Z4).
Z4. A bound follower that is awake and hears nothing asks "do you lead in this term?"; no is final. A request wakes a
    sleeping follower. [core]
Z5. When our promise to a node ends, what it led wakes and campaigns, spread in time, if a quorum is in reach: the
    more groups, the wider, so that elections never cost more than the loop can do beside its promises. [core]
Z6. A leader, asleep too, that lacks a quorum's support for half a second steps down: `Unsupported` lets it count. A
    sleeping one sleeps on meanwhile: heartbeats of all groups at once would be the next reason to lack support. [core]
Z7. A returned node is greeted by the leaders that it lacks an acknowledgement to, and nobody else [core]. After a
    pause of its own a node takes in what has come before it acts on promises that ended meanwhile.

Left out: promises on disk, which would spare P6's wait; a change of D while nodes run (an ask for more than our own D
is not granted).
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from math import inf

from argosy.node.base.codec import Message
from argosy.node.base.config import NodeSettings
from argosy.node.liveness.quiesced_set import QuiescedSet
from argosy.node.protocol.tags import Tag
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.messages import SupportGranted, SupportWithdrawn

ECHO_AGE_FACTOR = 1.5  # P7: "lately" is so many promises ago
PAUSE_GRACE_SECONDS = 0.01  # Z7: from the tick that shows a pause to the next one
INCARNATION_SHIFT = 32  # stretches of one life; a number never comes again in another one


class SupportRequest(Message, frozen=True, tag=Tag.SUPPORT_REQUEST):
    """Support us for `seconds`. `stamp` is our clock's; `heard` the newest stamp of yours that reached us, in your
    life `heard_life` (0: none yet); `asleep` sums what sleeps under us with you."""

    incarnation: int
    sent_at: float
    duration: float
    echo_sent_at: float
    echo_incarnation: int
    quiesced_checksum: int


class SupportGrant(Message, frozen=True, tag=Tag.SUPPORT_GRANT):
    """You are promised support, in answer to the ask of your life and stamp, in this stretch."""

    requester_incarnation: int
    request_sent_at: float
    support_epoch: int


class GetQuiesced(Message, frozen=True, tag=Tag.GET_QUIESCED):
    """Which of the groups that you lead with us sleep? `question` comes back with the answer."""

    query_id: int


class QuiescedResponse(Message, frozen=True, tag=Tag.QUIESCED_RESPONSE):
    """(group, term) of all that sleep under us with you."""

    query_id: int
    groups: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class SupportExpired:
    """A node's promise to us has run out: sleeping groups that we lead with it wake and count again (Z6)."""

    node: int


@dataclass(frozen=True, slots=True)
class QuiescenceMismatch:
    """These groups sleep here, and their leader's node does not list them: let them ask it (Z3, Z4)."""

    node: int
    groups: tuple[int, ...]


SupportMessage = SupportRequest | SupportGrant | GetQuiesced | QuiescedResponse
SupportInput = SupportGranted | SupportWithdrawn | SupportExpired | QuiescenceMismatch


@dataclass(slots=True)
class SupportReady:
    """What is to be done: `messages` are (node, message); `inputs` are for the groups that share that node, now."""

    messages: list[tuple[int, SupportMessage]] = field(default_factory=list)
    inputs: list[SupportInput] = field(default_factory=list)


@dataclass(slots=True)
class _Peer:
    """Another node, as far as support goes."""

    incarnation: int = 0  # of the asks that we heed
    last_sent_at: float = 0.0  # the newest stamp in them
    supporting_until: float = inf  # infinity: no promise runs
    withdrawing: bool = False  # and not all groups have heard of it: no new stretch
    last_requested_at: float = -inf  # our newest stamp to it
    supported_until: float = inf  # infinity: no promise of it runs, and that is known
    query_id: int = 0  # the one under way
    queried_checksums: tuple[int, int] = (0, 0)  # the sums (theirs, ours) that it is about
    accepted_checksums: tuple[int, int] = (0, 0)  # sums that differ, but a list gave no reason for doubt


class SupportManager:
    """All promises of one node, given and got.

    1. `table.promised` holds a node from the start of a stretch until its `Lapsed` is among the inputs.
    2. No new stretch begins before `told`: groups hear of the lapse first, all of them.
    """

    def __init__(
        self,
        node: int,
        incarnation: int,
        settings: NodeSettings,
        table: SupportTable,
        now: float,
        restarted: bool = True,
    ) -> None:
        """`table` is the one that the cores read; `restarted`: an earlier life may have promised something (P6)."""
        assert 0 < incarnation < 1 << (64 - INCARNATION_SHIFT), "a life is a small count that begins at 1"
        self.node = node
        self.incarnation = incarnation
        self.quiesced = QuiescedSet()
        self.grace_until = now + settings.support_seconds if restarted else now
        self._table = table
        self._duration = settings.support_seconds
        self._interval = settings.support_interval_seconds
        error = settings.clock_rate_error
        self._lease_seconds = self._duration * (1 - error) / (1 + error)
        self._peers: dict[int, _Peer] = {}
        self._request_targets: tuple[int, ...] = ()
        self._next_request_at = now
        self._last_tick_at = now
        self.wake_at = inf  # when `tick` is due; infinity if nobody is asked and no promise runs
        self._epoch_counter = 0
        self._query_counter = 0
        self._ready = SupportReady()

    def set_peers(self, nodes: Iterable[int]) -> None:
        """The nodes with which this one shares groups: those are asked."""
        self._request_targets = tuple(sorted(set(nodes) - {self.node}))
        if self._request_targets:
            self.wake_at = min(self.wake_at, self._next_request_at)

    def finish_withdrawal(self, node: int) -> None:
        """All groups have heard of this node's lapse: a new stretch may begin (P2)."""
        self._peer(node).withdrawing = False

    def ready(self) -> SupportReady:
        """What is to be done since the last call; taken once."""
        ready, self._ready = self._ready, SupportReady()
        return ready

    def tick(self, now: float) -> None:
        """Time is now: ask who is to be asked, and act on promises that have ended. After the step's messages (Z7)."""
        paused = now - self._last_tick_at > self._duration / 2 and bool(self._peers)
        self._last_tick_at = now
        if now >= self._next_request_at:
            self._next_request_at = now + self._interval
            for node in self._request_targets:
                self._request_support(node, now)
        if paused:  # what came meanwhile may not all be taken in yet
            self.wake_at = now + PAUSE_GRACE_SECONDS
            return
        self.wake_at = self._next_request_at if self._request_targets else inf
        for node, peer in self._peers.items():
            if peer.supporting_until <= now:
                self._withdraw(node, peer)
            if peer.supported_until <= now:
                peer.supported_until = inf
                self._ready.inputs.append(SupportExpired(node))
            self.wake_at = min(self.wake_at, peer.supporting_until, peer.supported_until)

    def receive(self, source: int, message: SupportMessage, now: float) -> None:
        """A message of another node's support has come."""
        match message:
            case SupportRequest():
                self.on_request(source, message, now)
            case SupportGrant():
                self.on_grant(source, message, now)
            case GetQuiesced():
                self._send(source, QuiescedResponse(message.query_id, self.quiesced.led_groups(source)))
            case QuiescedResponse():
                self.on_quiesced_response(source, message)

    # -- giving ----------------------------------------------------------------------------------------------------

    def on_request(self, source: int, request: SupportRequest, now: float) -> None:
        """P1: promise, unless P6 or P7 forbid it."""
        peer, supporting = self._peer(source), self._table.supporting
        if request.incarnation < peer.incarnation:
            return  # late, from a former life
        if request.incarnation > peer.incarnation:
            if source in supporting:
                self._withdraw(source, peer)
            peer.incarnation, peer.last_sent_at = request.incarnation, request.sent_at
        peer.last_sent_at = max(peer.last_sent_at, request.sent_at)
        self._compare_checksums(source, peer, request.quiesced_checksum)
        has_echo = self._has_recent_echo(request, now)
        if not has_echo and now - peer.last_requested_at > self._duration / 2:
            self._request_support(source, now)
        if now < self.grace_until or not request.duration <= self._duration or not has_echo:
            return
        if source not in supporting:
            if peer.withdrawing:
                return
            self._epoch_counter += 1
            supporting[source] = (self.incarnation << INCARNATION_SHIFT) + self._epoch_counter
        peer.supporting_until = now + self._duration
        self.wake_at = min(self.wake_at, peer.supporting_until)
        self._send(source, SupportGrant(request.incarnation, request.sent_at, supporting[source]))

    def _has_recent_echo(self, request: SupportRequest, now: float) -> bool:
        """P7; the stamp that comes back is of our own clock, so it can be compared."""
        return (
            request.echo_incarnation == self.incarnation
            and 0.0 <= now - request.echo_sent_at <= ECHO_AGE_FACTOR * self._duration
        )

    def _withdraw(self, node: int, peer: _Peer) -> None:
        """P2: the stretch is over."""
        peer.supporting_until, peer.withdrawing = inf, True
        del self._table.supporting[node]
        self._ready.inputs.append(SupportWithdrawn(node))

    # -- asking ----------------------------------------------------------------------------------------------------

    def _request_support(self, node: int, now: float) -> None:
        """P4: the stamp is taken here, before the message meets any queue."""
        peer = self._peer(node)
        peer.last_requested_at = now
        checksum = self.quiesced.leader_checksum(node)
        self._send(
            node, SupportRequest(self.incarnation, now, self._duration, peer.last_sent_at, peer.incarnation, checksum)
        )

    def on_grant(self, source: int, grant: SupportGrant, now: float) -> None:
        """P4: count from the stamp. The groups hear of it only if the stretch is new or an earlier one had run out."""
        peer = self._peer(source)
        until = grant.request_sent_at + self._lease_seconds
        if (
            grant.requester_incarnation != self.incarnation
            or not grant.request_sent_at <= peer.last_requested_at
            or until <= now
        ):
            return
        supported_by = self._table.supported_by
        epoch, expires_at = supported_by.get(source, (0, -inf))
        if grant.support_epoch < epoch:
            return  # late, from an earlier stretch
        self._table.record_grant(source, grant.support_epoch, until)
        peer.supported_until = supported_by[source][1]
        self.wake_at = min(self.wake_at, until)
        if expires_at <= now or grant.support_epoch != epoch:
            self._ready.inputs.append(SupportGranted(source, grant.support_epoch))

    # -- sleep -----------------------------------------------------------------------------------------------------

    def _compare_checksums(self, source: int, peer: _Peer, checksum: int) -> None:
        """Z3: if the sums differ and nobody knows why, have the list sent."""
        checksums = (checksum, self.quiesced.follower_checksum(source))
        if checksums[0] == checksums[1] or checksums == peer.accepted_checksums:
            return
        peer.queried_checksums = checksums
        self._query_counter += 1
        peer.query_id = self._query_counter
        self._send(source, GetQuiesced(peer.query_id))

    def on_quiesced_response(self, source: int, response: QuiescedResponse) -> None:
        """Z3: a list counts only as the answer to the question under way."""
        peer = self._peer(source)
        if response.query_id != peer.query_id or not response.query_id:
            return
        peer.query_id = 0
        groups = self.quiesced.mismatched_groups(source, response.groups)
        if not groups:
            peer.accepted_checksums = peer.queried_checksums
        else:
            self._ready.inputs.append(QuiescenceMismatch(source, groups))

    def _peer(self, node: int) -> _Peer:
        peer = self._peers.get(node)
        if peer is None:
            peer = self._peers[node] = _Peer()
        return peer

    def _send(self, node: int, message: SupportMessage) -> None:
        self._ready.messages.append((node, message))
