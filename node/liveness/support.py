"""Support between nodes: a node's timed commitment not to vote against another node's leaders. Sans-IO.

Liveness is tracked per pair of nodes instead of per group. Two nodes that share any groups exchange about 20 messages a
second, idle groups send nothing, and every leader can still compute the end of its lease.

    requester (has the leaders)                  supporter (has their followers)
      SupportRequest(sent_at, echo, checksum) ->   supports for D from the arrival, on its own clock
      counts until sent_at + d(1-ρ)/(1+ρ)     <-   SupportGrant(sent_at, support_epoch)

D is `NodeSettings.support_seconds`, d is the part of it that was requested, and ρ is `clock_rate_error`, the bound on
each clock's rate error. Readings of different clocks are never compared.

This module implements the node-level parts of the protocol:

- It grants support (rule P1), numbers each unbroken period of support with an epoch, and withdraws it (rule P2).
- It counts a grant from the time at which the request was sent (rule P4), and reports its expiry (rule Z6).
- It grants nothing just after a restart (rule P6), or to a node that has not heard from this one recently (rule P7).
- It requests less than D from a prompt peer, and supports a peer whose connection has closed only for as long as that
  peer requested (rule P8).
- It compares checksums of the quiesced groups with each peer (rule Z3).
- After a pause of this process, it lets queued messages arrive before it withdraws support (rule Z7).
- It measures the pauses of this node and of its peers, and waits longer for nodes that are short of CPU (rule Z8).
- It also waits longer while this node is so saturated that its writes are slow (rule Z9).

The rules and their safety argument are in docs/internals/replication.md#leader-leases.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from math import inf

from argosy.node.base.codec import Message
from argosy.node.base.config import NodeSettings
from argosy.node.base.pauses import MARGIN_FACTOR, PauseMeter
from argosy.node.base.records import Record
from argosy.node.liveness.delays import MICROSECONDS, ROUND_TRIP_WINDOW, Delay, DelayMeter
from argosy.node.liveness.quiesced_set import QuiescedSet, checksum_of
from argosy.node.protocol.tags import Tag
from argosy.node.raft.config import HEARTBEAT_STRETCH_MAX
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.messages import SupportGranted, SupportWithdrawn

ECHO_AGE_FACTOR = 1.5  # An echo is recent if it is at most this many support durations old (rule P7).
PAUSE_GRACE_SECONDS = 0.01  # The delay between detecting a pause and acting on expired support (rule Z7).
FULL_REQUESTS_SECONDS = 5.0  # After a late grant, requests to its sender are for all of D for this long (rule P8).
LOAD_MARGIN_SECONDS_MAX = 2.0
LOAD_MEMORY_SECONDS = 5.0  # A node that waits for a paused peer no longer looks saturated (rule Z9).
INCARNATION_SHIFT = 32  # An epoch has the incarnation in its upper bits, so it is never reused after a restart.


class SupportRequest(Message, frozen=True, tag=Tag.SUPPORT_REQUEST):
    """A request for `duration` seconds of support.

    `sent_at` is a time on the sender's clock. `echo_sent_at` is the newest `sent_at` that the sender has received from
    the receiver, in the receiver's incarnation `echo_incarnation` (0 if none). `quiesced_checksum` covers the quiesced
    groups that the sender leads with a follower on the receiver.
    """

    incarnation: int
    sent_at: float
    duration: float
    echo_sent_at: float
    echo_incarnation: int
    quiesced_checksum: int


class SupportGrant(Message, frozen=True, tag=Tag.SUPPORT_GRANT):
    """A grant of support in `support_epoch`. It echoes the incarnation and send time of the request."""

    requester_incarnation: int
    request_sent_at: float
    support_epoch: int


class GetQuiesced(Message, frozen=True, tag=Tag.GET_QUIESCED):
    """A request for the quiesced groups that the receiver leads with a follower on the sender (rule Z3)."""

    query_id: int


class QuiescedResponse(Message, frozen=True, tag=Tag.QUIESCED_RESPONSE):
    """The reply to the GetQuiesced with this `query_id`. `groups` are (group, term) pairs."""

    query_id: int
    groups: tuple[tuple[int, int], ...]


class SupportExpired(Record):
    """A notice that the support from `node` expired, so quiesced leaders must check their quorum (rule Z6)."""

    node: int


class QuiescenceMismatch(Record):
    """Groups that are quiesced here but not listed by their leader's node. They must probe it (rules Z3 and Z4)."""

    node: int
    groups: tuple[int, ...]


SupportMessage = SupportRequest | SupportGrant | GetQuiesced | QuiescedResponse
SupportInput = SupportGranted | SupportWithdrawn | SupportExpired | QuiescenceMismatch


@dataclass(slots=True)
class SupportReady:
    """Pending work: `messages` to send, as (node, message), and `inputs` for the affected groups."""

    messages: list[tuple[int, SupportMessage]] = field(default_factory=list)
    inputs: list[SupportInput] = field(default_factory=list)


@dataclass(slots=True)
class _Peer:
    """The support state between this node and one peer."""

    incarnation: int = 0  # The newest incarnation seen in the peer's requests.
    last_sent_at: float = 0.0  # The newest `sent_at` in those requests, which this node echoes.
    supporting_until: float = inf  # The end of this node's support for the peer, or inf if there is none.
    promised_until: float = -inf  # The end of the part of that support on which the peer may base a lease.
    has_disconnected: bool = False  # The peer's connection has closed since the last grant to it.
    withdrawing: bool = False  # Some groups have not seen the withdrawal yet, so no new epoch may start.
    last_requested_at: float = -inf  # The `sent_at` of this node's latest request to the peer.
    # The requests that are sent strictly between these times are for all of D. A grant does not state its duration.
    full_requests: tuple[float, float] = (-inf, -inf)
    supported_until: float = inf  # The end of the peer's support, or inf if there is no expiry left to report.
    query_id: int = 0  # The id of the outstanding GetQuiesced, or 0.
    accepted_checksums: tuple[int, int] = (0, 0)  # Differing checksums for which a query found no mismatched group.
    delays: PauseMeter = field(default_factory=PauseMeter)  # The times that the peer's grants took to arrive.
    round_trips: DelayMeter | None = None  # The same times in more detail, since the peer's last start.


class SupportManager:
    """The support that one node gives and receives.

    1. `table.supporting` holds a node from the start of an epoch until its SupportWithdrawn is queued.
    2. No new epoch starts before `finish_withdrawal`, so every group sees the withdrawal first.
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
        """Start without support. With `restarted`, wait out an earlier incarnation's grants first (rule P6).

        `table` is the one that the node's Raft cores read.
        """
        assert 0 < incarnation < 1 << (64 - INCARNATION_SHIFT), "incarnation must be a positive 32-bit number"
        self.node = node
        self.incarnation = incarnation
        self.quiesced = QuiescedSet()
        self.grace_until = now + settings.support_seconds if restarted else now
        self._table = table
        self._duration = settings.support_seconds
        self._interval = settings.support_interval_seconds
        self._short_duration = min(settings.short_support_seconds, self._duration)
        self._lease_fraction = (1 - settings.clock_rate_error) / (1 + settings.clock_rate_error)
        self._peers: dict[int, _Peer] = {}
        self._request_targets: tuple[int, ...] = ()
        self._next_request_at = now
        self._last_tick_at = now
        self.wake_at = inf  # The time at which `tick` is due, or inf if there is nothing to request or expire.
        self._epoch_counter = 0
        self._query_counter = 0
        self._ready = SupportReady()
        self._pauses = PauseMeter()
        self._heartbeat_seconds = settings.heartbeat_seconds
        self._load_margin = 0.0
        self._slow_latencies: list[tuple[float, float]] = []  # (time, seconds), oldest first.
        self.lag = DelayMeter(ROUND_TRIP_WINDOW)  # The lateness of the ticks.
        self._is_periodic = False  # The last tick has scheduled another, so a late one shows a pause.

    def set_peers(self, nodes: Iterable[int]) -> None:
        """Set the nodes to request support from, which are those that share a group with this node."""
        self._request_targets = tuple(sorted(set(nodes) - {self.node}))
        if self._request_targets:
            self.wake_at = min(self.wake_at, self._next_request_at)

    def round_trips(self, count: int) -> tuple[tuple[int, Delay], ...]:
        """Return the round trips to the `count` partners whose ids follow this node's, so that all are covered."""
        partners = sorted(self._request_targets, key=lambda node: node < self.node)[:count]
        meters = [(node, self._peer(node).round_trips) for node in partners]
        return tuple([(node, meter.summary()) for node, meter in meters if meter is not None])

    def usual_round_trip(self, node: int) -> float:
        """Return the seconds that few recent round trips to a node have exceeded, or inf if that is unknown."""
        meter = self._peers[node].round_trips if node in self._peers else None
        recent = 0 if meter is None else meter.summary().recent
        return recent / MICROSECONDS if recent else inf

    def distance(self) -> float:
        """Return the quickest recent round trip to the farthest partner, in seconds. It leaves out most queueing."""
        meters = [self._peer(node).round_trips for node in self._request_targets]
        return max([each.least_recent() for each in meters if each is not None], default=0) / MICROSECONDS

    def finish_withdrawal(self, node: int) -> None:
        """Allow a new epoch for `node`, because all groups have seen the withdrawal (rule P2)."""
        self._peer(node).withdrawing = False

    def ready(self) -> SupportReady:
        """Take the work that has accumulated since the last call."""
        ready, self._ready = self._ready, SupportReady()
        return ready

    def tick(self, now: float) -> None:
        """Send the requests that are due, and handle expired support. Call this after the step's messages (rule Z7)."""
        paused = now - self._last_tick_at > self._duration / 2 and bool(self._peers)
        self._last_tick_at = now
        if now >= self._next_request_at:
            self._update_margins(now)
            self._next_request_at = now + self._interval
            for node in self._request_targets:
                self._request_support(node, now)
        self._is_periodic = bool(self._request_targets)
        if paused:  # Requests that arrived during the pause may still be unread.
            self.wake_at = now + PAUSE_GRACE_SECONDS
            return
        self.wake_at = self._next_request_at if self._request_targets else inf
        table = self._table
        for node, peer in self._peers.items():
            own_margin = table.own_margin if peer.has_disconnected else self._own_margin
            if peer.supporting_until + own_margin <= now:
                self._withdraw(node, peer)
            margin = table.margins.get(node, 0.0)
            if peer.supported_until + margin <= now:
                peer.supported_until = inf
                self._ready.inputs.append(SupportExpired(node))
            self.wake_at = min(self.wake_at, peer.supporting_until + own_margin, peer.supported_until + margin)

    def on_load(self, latency: float, now: float) -> None:
        """Adapt to the latency of this node's writes, which is 0 unless it is saturated (rule Z9).

        If a write takes longer than a heartbeat interval, the heartbeats of many groups cost more than their entries.
        The interval therefore grows with the latency.
        """
        intervals = int(latency / self._heartbeat_seconds)
        self._table.heartbeat_stretch = min(1 + intervals, HEARTBEAT_STRETCH_MAX)
        latencies = self._slow_latencies
        if intervals:
            latencies.append((now, latency))
        while latencies and latencies[0][0] < now - LOAD_MEMORY_SECONDS:
            latencies.pop(0)
        longest = max([seconds for _, seconds in latencies]) if latencies else 0.0
        self._load_margin = min(MARGIN_FACTOR * longest, LOAD_MARGIN_SECONDS_MAX)

    @property
    def _own_margin(self) -> float:
        return max(self._table.own_margin, self._load_margin)

    def _update_margins(self, now: float) -> None:
        """Record how late this tick is, and derive the margins from the recent pauses (rule Z8).

        The margin of a peer whose expiry has been reported stays as it is, so only a grant makes the peer live again.
        """
        table = self._table
        if self._is_periodic:
            self._pauses.record(now, now - self._next_request_at)
            self.lag.add(now - self._next_request_at)
        table.own_margin = longest = self._pauses.margin(now)
        for node, peer in self._peers.items():
            if peer.supported_until < inf:
                peer_margin = peer.delays.margin(now)
                table.margins[node] = max(self._own_margin, peer_margin)
                longest = max(longest, peer_margin)
        table.expected_pause = longest / MARGIN_FACTOR

    def receive(self, source: int, message: SupportMessage, now: float) -> None:
        """Handle a support message from another node."""
        match message:
            case SupportRequest():
                self.on_request(source, message, now)
            case SupportGrant():
                self.on_grant(source, message, now)
            case GetQuiesced():
                self._send(source, QuiescedResponse(message.query_id, self.quiesced.led_groups(source)))
            case QuiescedResponse():
                self.on_quiesced_response(source, message)

    # -- granting support --------------------------------------------------------------------------------------------

    def on_request(self, source: int, request: SupportRequest, now: float) -> None:
        """Grant support (rule P1), unless this node just restarted (rule P6) or the echo is stale (rule P7).

        A request that arrives after `supporting_until`, but before the withdrawal, continues the epoch. The replicas
        kept fortifying meanwhile, so there was no gap (rule P2).
        """
        peer, supporting = self._peer(source), self._table.supporting
        if request.incarnation < peer.incarnation:
            return  # The request is from an earlier incarnation.
        if request.incarnation > peer.incarnation:
            if source in supporting:
                self._withdraw(source, peer)
            peer.incarnation, peer.last_sent_at = request.incarnation, request.sent_at
            peer.round_trips = DelayMeter(ROUND_TRIP_WINDOW)
        peer.last_sent_at = max(peer.last_sent_at, request.sent_at)
        self._compare_checksums(source, peer, request.quiesced_checksum)
        has_echo = self._has_recent_echo(request, now)
        if now - peer.last_requested_at > (self._duration if has_echo else self._duration / 2):
            # The peer needs a recent `sent_at` to echo, and may not be a regular target of requests. It gets one before
            # its echo is too old, because a short lease does not outlast a refused request.
            self._request_support(source, now)
        if now < self.grace_until or not request.duration <= self._duration or not has_echo:
            return
        if source not in supporting:
            if peer.withdrawing:
                return
            self._epoch_counter += 1
            supporting[source] = (self.incarnation << INCARNATION_SHIFT) + self._epoch_counter
        peer.supporting_until = now + self._duration
        peer.has_disconnected = False
        peer.promised_until = max(peer.promised_until, now + request.duration)
        self.wake_at = min(self.wake_at, peer.supporting_until)
        self._send(source, SupportGrant(request.incarnation, request.sent_at, supporting[source]))

    def on_disconnected(self, node: int) -> None:
        """Support a node only for as long as it has requested, unless it requests again (rule P8).

        A closed connection suggests that the process has ended, but does not prove it. No lease depends on the guess.
        """
        peer = self._peers.get(node)
        if peer is not None and node in self._table.supporting:
            peer.supporting_until = peer.promised_until
            peer.has_disconnected = True
            self.wake_at = min(self.wake_at, peer.supporting_until)

    def _has_recent_echo(self, request: SupportRequest, now: float) -> bool:
        """Return whether the request echoes a recent time of this node's own clock (rule P7)."""
        return (
            request.echo_incarnation == self.incarnation
            and 0.0 <= now - request.echo_sent_at <= ECHO_AGE_FACTOR * self._duration + self._own_margin
        )

    def _withdraw(self, node: int, peer: _Peer) -> None:
        """End the current support epoch for `node` (rule P2)."""
        peer.supporting_until, peer.withdrawing = inf, True
        del self._table.supporting[node]
        self._ready.inputs.append(SupportWithdrawn(node))

    # -- requesting support ------------------------------------------------------------------------------------------

    def _request_support(self, node: int, now: float) -> None:
        """Request support. The send time is taken before the message enters any queue (rule P4)."""
        peer = self._peer(node)
        peer.last_requested_at = now
        checksum = self.quiesced.leader_checksum(node)
        duration = self._requested_duration(peer, now)
        self._send(node, SupportRequest(self.incarnation, now, duration, peer.last_sent_at, peer.incarnation, checksum))

    def _requested_duration(self, peer: _Peer, sent_at: float) -> float:
        """Return the duration of the request that is sent at this time. For an old request it may be too short."""
        start, end = peer.full_requests
        return self._duration if start < sent_at < end else self._short_duration

    def _note_lateness(self, peer: _Peer, sent_at: float, now: float) -> None:
        """Request all of D for a while if a short grant for the request at `sent_at` has expired by now (rule P8)."""
        if sent_at + self._short_duration * self._lease_fraction <= now:
            start, end = peer.full_requests
            peer.full_requests = start if now < end else now, now + FULL_REQUESTS_SECONDS

    def on_grant(self, source: int, grant: SupportGrant, now: float) -> None:
        """Record a grant, counted from the request's send time (rule P4).

        A grant that has expired on its way gives no lease, but within the margin it shows that the peer is live (rule
        Z8). Groups are notified only if the epoch is new or the peer was not live.
        """
        peer, table = self._peer(source), self._table
        sent_at, full_seconds = grant.request_sent_at, self._duration * self._lease_fraction
        until = sent_at + self._requested_duration(peer, sent_at) * self._lease_fraction
        if grant.requester_incarnation != self.incarnation or not sent_at <= peer.last_requested_at:
            return
        peer.delays.record(now, now - sent_at)
        if peer.round_trips is not None:
            peer.round_trips.add_wait(sent_at, now)
        margin = max(self._own_margin, peer.delays.margin(now))
        epoch, was_live = table.supported_by.get(source, (0, -inf))[0], table.is_live(source, now)
        if sent_at + full_seconds + margin <= now or grant.support_epoch < epoch:
            return  # The grant is too old, or from an earlier epoch.
        previous = table.live_until.get(source, -inf)
        self._note_lateness(peer, previous - full_seconds if was_live else sent_at, now)
        table.record_grant(source, grant.support_epoch, until)
        table.margins[source] = margin
        peer.supported_until = table.live_until[source] = max(previous, sent_at + full_seconds)
        self.wake_at = min(self.wake_at, peer.supported_until + margin)
        if not was_live or grant.support_epoch != epoch:
            self._ready.inputs.append(SupportGranted(source, grant.support_epoch))

    # -- quiescence --------------------------------------------------------------------------------------------------

    def _compare_checksums(self, source: int, peer: _Peer, checksum: int) -> None:
        """Request the peer's list of quiesced groups if the checksums differ for an unknown reason (rule Z3)."""
        checksums = (checksum, self.quiesced.follower_checksum(source))
        if checksums[0] == checksums[1] or checksums == peer.accepted_checksums:
            return
        self._query_counter += 1
        peer.query_id = self._query_counter
        self._send(source, GetQuiesced(peer.query_id))

    def on_quiesced_response(self, source: int, response: QuiescedResponse) -> None:
        """Report the groups that the peer's list lacks. Only the reply to the outstanding query counts (rule Z3)."""
        peer = self._peer(source)
        if response.query_id != peer.query_id or not response.query_id:
            return
        peer.query_id = 0
        groups = self.quiesced.mismatched_groups(source, response.groups)
        if groups:
            self._ready.inputs.append(QuiescenceMismatch(source, groups))
        else:  # Either side may have changed since the query, and only the sets that were compared are known to agree.
            peer.accepted_checksums = (checksum_of(response.groups), self.quiesced.follower_checksum(source))

    def _peer(self, node: int) -> _Peer:
        peer = self._peers.get(node)
        if peer is None:
            peer = self._peers[node] = _Peer()
        return peer

    def _send(self, node: int, message: SupportMessage) -> None:
        self._ready.messages.append((node, message))
