"""The caller's side: asks every node, and merges the replies. Nodes that do not answer are reported, not awaited."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from argosy.node.base.codec import Message
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Gather, Send, Sleep
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import Done
from argosy.ranges.routing.router import Router
from argosy.txn.activity.messages import (
    GatewayMetrics,
    GatewayName,
    GetGatewayMetrics,
    ListMembers,
    ListSessions,
    ListStatements,
    MemberList,
    ResetStatements,
    SessionInfo,
    SessionList,
    SessionSignalled,
    SignalOutcome,
    SignalOwnSession,
    SignalSession,
    StatementInfo,
    StatementList,
    is_process_of,
)
from argosy.txn.activity.relay import ANSWER_SECONDS
from argosy.txn.contention.lock_messages import ListLockWaits, LockWaitList
from argosy.txn.protocol.errors import Unavailable

REPLY_SECONDS: Final = ANSWER_SECONDS + 1.0
RETRY_SECONDS: Final = 0.1


class Listing[T](NamedTuple):
    """The gateways' replies, and the nodes whose replies are missing."""

    found: T
    silent: tuple[int, ...]


def describe_silence(nodes: Sequence[int]) -> str:
    """Return the start of a sentence about nodes whose gateways have not answered."""
    ids = ", ".join(map(str, nodes))
    return (
        f"the gateway of node {ids} does not answer"
        if len(nodes) == 1
        else f"the gateways of nodes {ids} do not answer"
    )


def find_gateways(router: Router) -> Coro["Gateways"]:
    """Ask the connected node for all nodes. Raises PermissionDenied or Unavailable."""
    deadline = None
    while deadline is None or router.now() < deadline:
        reply = yield Send(LOCAL_NODE, PD_GROUP_ID, 0, ListMembers(), ANSWER_SECONDS)
        if type(reply) is MemberList:
            router.range_cache.update_addresses(reply.addresses)
            return Gateways(router, tuple([node for node, _ in reply.addresses]), reply.user, reply.is_monitor)
        if type(reply) is Denied:
            raise reply.error()
        deadline = deadline or router.now() + REPLY_SECONDS
        yield Sleep(RETRY_SECONDS)
    raise Unavailable("timed out waiting for the list of nodes; see `argosy status`")


class Gateways:
    """The gateways of `nodes`. `user` is the caller's number if it is not an admin. Methods raise PermissionDenied."""

    def __init__(self, router: Router, nodes: tuple[int, ...], user: int, is_monitor: bool = False) -> None:
        self.user = user
        self._listed_user = 0 if is_monitor else user
        self._router, self._nodes = router, nodes

    def _ask[M: Message](
        self, message: Message, expected: type[M], nodes: Sequence[int]
    ) -> Coro[Listing[dict[int, M]]]:
        sends = tuple([Send(node, PD_GROUP_ID, 0, message, REPLY_SECONDS) for node in nodes])
        replies = dict(zip(nodes, (yield from Gather(sends)), strict=True))
        for reply in replies.values():
            if type(reply) is Denied:
                raise reply.error()
        silent = tuple([node for node, reply in replies.items() if type(reply) not in (expected, Done)])
        return Listing({node: reply for node, reply in replies.items() if type(reply) is expected}, silent)

    def _owners(self, process_id: int) -> list[int]:
        return [node for node in self._nodes if is_process_of(node, process_id)]

    def sessions(self, normalized: bool = False) -> Coro[Listing[list[SessionInfo]]]:
        """Return the sessions that the caller may see, oldest first.

        A gateway learns of a wait for a row or a table only after half a second, so the nodes' lock tables come first.
        Those in turn lack a waiter for a moment whenever it asks again.
        """
        queries = (
            self._ask(ListSessions(self._listed_user, normalized), SessionList, self._nodes),
            self._ask(ListLockWaits(), LockWaitList, self._nodes),
        )
        (lists, silent), (tables, _) = yield from Gather(queries)
        waits = {process_id: (kind, blockers) for each in tables.values() for process_id, kind, blockers in each.waits}
        sessions = [session for each in lists.values() for session in each.sessions]
        for index, session in enumerate(sessions):
            if session.state == "active" and (wait := waits.get(session.process_id)):
                sessions[index] = session.replace(wait_type="Lock", wait_event=wait[0], blockers=wait[1])
        return Listing(sorted(sessions, key=lambda each: each.started_at), silent)

    def has_sessions_in(self, database_id: int) -> Coro[Listing[bool]]:
        """Return whether any user has a session in a database. A SQL gateway may ask this for each of its users."""
        lists, silent = yield from self._ask(ListSessions(user=0, normalized=True), SessionList, self._nodes)
        sessions = (session for each in lists.values() for session in each.sessions)
        return Listing(any(each.database_id == database_id for each in sessions), silent)

    def signal(self, process_id: int, terminate: bool, secret: bytes | None = None) -> Coro[SignalOutcome]:
        """Cancel a session's statement, or end the session. Raises Unavailable if its gateway does not answer.

        With a `secret`, the session must have it in its cancel key.
        """
        message = SignalSession(process_id, terminate)
        if self.user or secret is not None:
            message = SignalOwnSession(process_id, terminate, self.user, secret or b"")
        replies, silent = yield from self._ask(message, SessionSignalled, self._owners(process_id))
        outcome: SignalOutcome = next(
            (each.outcome for each in replies.values() if each.outcome != "missing"), "missing"
        )
        if outcome == "missing" and silent:
            raise Unavailable(f"{describe_silence(silent)}, so session {process_id} may be signalled later or never")
        return outcome

    def wait_until_ended(self, process_id: int, timeout: float) -> Coro[bool]:
        """Wait until a session no longer exists. Returns False after `timeout`."""
        deadline, query = self._router.now() + timeout, ListSessions(self.user, True)
        while True:
            lists, silent = yield from self._ask(query, SessionList, self._owners(process_id))
            if not silent and all(each.process_id != process_id for part in lists.values() for each in part.sessions):
                return True
            if self._router.now() >= deadline:
                return False
            yield Sleep(RETRY_SECONDS)

    def statements(self) -> Coro[Listing[StatementList]]:
        """Return the statistics of the cluster, with one entry for each user, database and statement."""
        lists, silent = yield from self._ask(ListStatements(self._listed_user), StatementList, self._nodes)
        merged: dict[tuple[int, int, int], StatementInfo] = {}
        for part in lists.values():
            _merge_into(merged, part.statements)
            yield Sleep(0.0)  # The other work of the caller's process runs between the gateways' lists.
        evictions = sum(each.evictions for each in lists.values())
        reset_at = min((each.reset_at for each in lists.values()), default=0.0)
        return Listing(StatementList(tuple(merged.values()), evictions, reset_at), silent)

    def reset_statements(self, request: ResetStatements) -> Coro[tuple[int, ...]]:
        """Reset statistics on all gateways, and return the nodes that have not confirmed it."""
        return (yield from self._ask(request, Done, self._nodes)).silent

    def metrics(self, protocol: GatewayName) -> Coro[Listing[dict[int, GatewayMetrics]]]:
        """Return the metrics of the gateways of one protocol, by node."""
        return self._ask(GetGatewayMetrics(protocol), GatewayMetrics, self._nodes)


def _merge_into(merged: dict[tuple[int, int, int], StatementInfo], statements: Iterable[StatementInfo]) -> None:
    for each in statements:
        key = each.user, each.database_id, each.query_id
        if (other := merged.get(key)) is None:
            merged[key] = each
            continue
        merged[key] = other.replace(
            calls=each.calls + other.calls,
            rows=each.rows + other.rows,
            requests=each.requests + other.requests,
            retries=each.retries + other.retries,
            seconds=each.seconds + other.seconds,
            squares=each.squares + other.squares,
            shortest=min(each.shortest, other.shortest),
            longest=max(each.longest, other.longest),
            counted_since=min(each.counted_since, other.counted_since),
            extremes_since=min(each.extremes_since, other.extremes_since),
        )
