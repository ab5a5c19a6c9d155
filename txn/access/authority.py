"""A node's decisions on the requests of users, and its filter of the replies to them."""

from functools import partial
from hashlib import blake2b
from typing import Any, Final

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro
from argosy.node.base.permissions import KeyAccess
from argosy.node.protocol.access import UNCONFIRMED, UNDECIDED, Sender
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import Busy, NotLeader
from argosy.node.protocol.state_machine import Caller
from argosy.node.raftstore.audit import AuditLog
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.messages import Intent
from argosy.ranges.placement.protocol.access import GetAccessRules, SetAccessRules
from argosy.txn.access.follower import RulesFollower
from argosy.txn.access.grants_follower import GrantsFollower
from argosy.txn.access.history import reach_of
from argosy.txn.access.privileges import MONITOR, roles_of
from argosy.txn.access.rights import Rights
from argosy.txn.access.schema_audit import SchemaChangeCaller, catalog_changes
from argosy.txn.access.sql_spans import SqlSpans
from argosy.txn.access.timestamps import IssuedTimestamps, highest_timestamp
from argosy.txn.activity.messages import ListSessions, ListStatements, MemberList
from argosy.txn.contention.lock_messages import ListLocks, LockKeys
from argosy.txn.contention.modes import PREFIX_EXCLUSIVE, PREFIX_SHARE_UPDATE_EXCLUSIVE
from argosy.txn.leases.requests import GrantLease
from argosy.txn.protocol.commit_request import ConflictKeyResponse
from argosy.txn.protocol.holds import HoldTerms
from argosy.txn.protocol.replies import Locked, TxnStatusResponse
from argosy.txn.requests.clear import PushWriters
from argosy.txn.requests.sample import ChooseBlocks, ReadBlocks
from argosy.txn.watch.messages import ChangesRequest, ChangesResponse, PollResponse, PollWatches

WAIT_SECONDS: Final = 0.5  # how long a request waits for current rules; below the timeout of one attempt
# A SQL gateway checks role statements itself, and shows no keys in pg_locks. It lists the sessions of other users
# only to refuse the rename of their database.
_GATEWAY_REQUESTS: Final = (GetAccessRules, SetAccessRules, ListLocks, ListSessions)
_READ_PAST: Final = "read this table as of a time at which the user lacked SELECT on it; use a later time"
_MONITORING_REQUESTS: Final = frozenset((ListSessions, ListStatements, ChooseBlocks, ReadBlocks))
_FILTERED_REPLIES: Final = frozenset(
    (Locked, TxnStatusResponse, ConflictKeyResponse, PollResponse, MemberList, HoldTerms)
)


class NodeAuthority:
    """The `Authority` of a node (node/protocol/access.py). Its owner runs `follower`."""

    def __init__(
        self, follower: RulesFollower, grants: GrantsFollower, issued: IssuedTimestamps, audit: AuditLog
    ) -> None:
        self.follower = follower
        self.audit = audit
        self._rules = follower.rules
        self.grants = grants
        self.issued = issued
        self._spans = SqlSpans()
        self._rights: dict[Sender, Rights] = {}  # those of recent senders, under `_rules` and `_spans`

    def is_current(self) -> bool:
        """Return whether the rules are recent enough to decide by."""
        return self.follower.is_current()

    def wait_until_current(self) -> Coro[bool]:
        """Wait briefly for current rules, and return whether they have arrived."""
        return self.follower.wait_until_current(WAIT_SECONDS)

    def refresh_grants(self) -> Coro[bool]:
        """Wait briefly for all grants that were committed before this call, and return whether they have arrived."""
        return self.grants.refresh(WAIT_SECONDS)

    def refresh_timestamp(self) -> Coro[bool]:
        """Wait briefly for a fresh timestamp, and return whether it has arrived."""
        return self.issued.refresh(WAIT_SECONDS)

    def caller(self, sender: Sender, is_refreshed: bool = False, has_timestamp: bool = False) -> "UserCaller | None":
        """Return the checks for a sender's requests, or None if it is not limited and its key is not revoked."""
        is_checked = self.limits(sender) or sender.key_id in self.follower.rules.revoked_keys
        return UserCaller(self, sender, is_refreshed, has_timestamp) if is_checked else None

    def limits(self, sender: Sender) -> bool:
        """Return whether a sender has only its user's rights. A gateway's user has them even without access control."""
        return self.follower.rules.enabled or sender.is_login

    def rights(self, sender: Sender) -> Rights | None:
        """Return a sender's present rights, or None if it may not connect."""
        if self._rules is not self.follower.rules or self._spans.databases is not self.grants.databases:
            self._rules = self.follower.rules
            self._spans.update(self.grants.databases)
            self._rights = {}
        rights = self._rights.get(sender)
        if rights is not None and (not rights.depends_on_grants or self.grants.is_current()):
            return rights
        user = self._rules.find(sender.user)
        if user is None or not user.can_login or sender.key_id in self._rules.revoked_keys:
            return None
        rights = Rights(user)
        if user.sql is not None and rights.depends_on_grants:
            if not self.grants.is_current():
                return rights
            find = self._spans.for_gateway if sender.is_sql_gateway else self._spans.for_client
            rights = Rights(user, partial(find, self._rules, user.sql.id))
        self._rights[sender] = rights
        return rights

    def had_grants(self, sender: Sender, rights: Rights, message: Message, access: KeyAccess) -> bool | None:
        """Return whether a client could read the tables of a permitted request at its timestamp too (rule AC11).

        Returns None if that needs `refresh_grants`. A gateway checks this itself.
        """
        if not rights.reads_by_role_id or sender.is_sql_gateway:
            return True
        answer: bool | None = True
        for database_id, storage in self._spans.storage_in(access):
            roles = self._spans.databases[database_id].roles(self._rules, rights.reads_by_role_id)
            showed = self.grants.showed_rows(database_id, storage, roles, reach_of(message))
            if showed is False:
                return False
            answer = answer and showed
        return answer

    def audit_schema_change(self, user: str, message: Message, caller: Caller | None) -> Caller | None:
        """Return `caller`, or one that also logs the request if that changes a SQL catalog."""
        changes = catalog_changes(message)
        return SchemaChangeCaller(self.audit, user, changes, caller) if changes else caller

    def check_lockout(self, user: str, message: Any) -> Denied | None:
        """Refuse rules under which their sender is no admin. Every change thus leaves an admin that can connect."""
        if type(message) is not SetAccessRules or not message.rules.enabled:
            return None
        sender = message.rules.find(user)
        if sender is not None and sender.is_admin and sender.can_login:
            return None
        return self.deny(
            user,
            f"user {user} would have no admin role after this change, and could not undo it; connect with the "
            "certificate of a user who stays an admin (`argosy cert client --user`)",
        )

    def deny(self, user: str, reason: str) -> Denied:
        """Log a refusal and return its reply."""
        self.audit.refused(user, reason)
        return Denied(user, f"permission denied: {reason}")


class UserCaller:
    """The `Caller` for a user. It always applies the newest rules, because a watch's request waits for seconds."""

    def __init__(self, authority: NodeAuthority, sender: Sender, is_refreshed: bool, has_timestamp: bool) -> None:
        self._authority = authority
        self._sender = sender
        self.user = sender.user
        self._is_refreshed = is_refreshed
        self._has_timestamp = has_timestamp

    def check(self, message: Any) -> Denied | Busy | None:
        """Return the refusal of a request, UNDECIDED, UNCONFIRMED, or None if the user may send it."""
        refusal = self._check_rights(message)
        if refusal is not None or not self._sender.key_id:  # A gateway checks the timestamps of its users itself.
            return refusal
        timestamp = highest_timestamp(message)
        if self._authority.issued.covers(timestamp):
            return None
        return self._deny(f"use the future timestamp {timestamp}") if self._has_timestamp else UNCONFIRMED

    def _check_rights(self, message: Any) -> Denied | Busy | None:
        rights, permission = self._authority.rights(self._sender), message.permission
        if rights is None:
            return self._deny_unknown()
        if rights.is_admin or (self._sender.is_sql_gateway and type(message) in _GATEWAY_REQUESTS):
            return None
        if type(message) in _MONITORING_REQUESTS and self._may_monitor(message):
            return None
        if permission == "user":
            added = message.add if rights.depends_on_grants and type(message) is PollWatches else ()
            return UNDECIDED if [each for _, each in added if self._must_wait(rights, each)] else None
        if permission == "own":
            is_own = message.user == rights.number
            return None if is_own else self._deny(f"send {type(message).__name__} for other users")
        access = message.key_access() if permission == "keys" else None
        if access is None:
            return self._deny(f"send {type(message).__name__}, which needs the admin role")
        action = rights.refused_action(access)
        if not action:
            had_grants = self._authority.had_grants(self._sender, rights, message, access)
            return None if had_grants else UNDECIDED if had_grants is None else self._deny(_READ_PAST)
        if self._sender.is_sql_gateway and _holds_off_writers(message):
            return None
        may_change = rights.depends_on_grants and not self._is_refreshed
        if may_change and not (type(message) is GrantLease and rights.first_lease_id):
            return UNDECIDED
        if type(message) is GrantLease:
            if not rights.first_lease_id:
                return self._deny("have a lease, which needs the write role")
            # This is how a client learns the ids of its leases, so it is not logged.
            reason = f"permission denied: user {self.user} may not choose the id of a lease; let the cluster choose it"
            return Denied(self.user, reason, rights.first_lease_id)
        return self._deny(action)

    def _must_wait(self, rights: Rights, watch: ChangesRequest) -> bool:
        """Return whether a watch needs `refresh_grants`. The watch service checks it too, but cannot wait."""
        access = watch.key_access()
        if rights.refused_action(access):
            return not self._is_refreshed
        return self._authority.had_grants(self._sender, rights, watch, access) is None

    def filter_reply(self, reply: Any) -> Any:
        """Remove from a reply what the user may not know.

        That is every key outside its roles, and the ids of other transactions. An id lets its holder decide the
        transaction's outcome, also for keys that it may not write. MemberList and HoldTerms gain the user's number,
        which the user needs for its own sessions and holds.
        """
        kind = type(reply)
        if kind not in _FILTERED_REPLIES or not self._authority.limits(self._sender):
            return reply
        if kind is PollResponse and not self._authority.is_current():
            return NotLeader(0, 0)
        rights = self._authority.rights(self._sender)
        if rights is None:
            return self._deny_unknown()
        if rights.is_admin:
            return reply
        if kind is PollResponse:
            answers = [(request_id, self._filter_changes(rights, answer)) for request_id, answer in reply.answers]
            is_unsure = rights.depends_on_grants and self._authority.grants.has_lapsed()
            if is_unsure and any(type(answer) is Denied for _, answer in answers):
                return NotLeader(0, 0)
            return reply.replace(answers=tuple(answers))
        if kind is MemberList:
            return reply.replace(user=rights.number, is_monitor=self._is_monitor())
        if kind is HoldTerms:
            return reply.replace(user=rights.number)
        if kind is Locked:
            return Locked(_anonymous(reply.intent))
        if kind is ConflictKeyResponse:
            return reply if reply.key is None or rights.readable.has_key(reply.key) else ConflictKeyResponse(None)
        if reply.intent is not None and not all(map(rights.readable.has_key, reply.intent.write_keys)):
            return self._deny("look up a transaction that writes keys outside its roles")
        return reply

    def _is_monitor(self) -> bool:
        rules = self._authority.follower.rules
        user = rules.find(self.user)
        return user is not None and user.sql is not None and MONITOR in roles_of(rules, user.sql.id)

    def _may_monitor(self, message: Message) -> bool:
        """Return whether pg_monitor permits a request. The bounds of blocks are keys, so only a gateway gets those."""
        is_size = isinstance(message, ChooseBlocks) or (isinstance(message, ReadBlocks) and not message.rank_limit)
        is_listing = isinstance(message, (ListSessions, ListStatements))
        return (is_listing or (is_size and self._sender.is_sql_gateway)) and self._is_monitor()

    def _filter_changes(self, rights: Rights, answer: Any) -> Any:
        if type(answer) is not ChangesResponse:
            return answer
        if action := rights.refused_action(KeyAccess(spans=((answer.start, answer.end),))):
            return self._deny(action)
        changes = [(ts, key, value, old, _alias(txn_id)) for ts, key, value, old, txn_id in answer.changes]
        return answer.replace(changes=tuple(changes))

    def _deny(self, action: str) -> Denied:
        return self._authority.deny(self.user, f"user {self.user} may not {action}")

    def _deny_unknown(self) -> Denied:
        rules = self._authority.follower.rules
        if self._sender.key_id in rules.revoked_keys:
            return self._deny("use this certificate, which was revoked; create one in a new directory")
        if rules.find(self.user) is not None:
            return self._deny("connect, because it has NOLOGIN")
        return self._authority.deny(
            self.user, f"there is no user {self.user}; an admin can add it with `argosy auth user add`"
        )


def _holds_off_writers(message: object) -> bool:
    """Return whether a request locks a table or pushes its writers, as a schema change does. Neither reads a row.

    The change can cascade to any owner (rule AC6). The push follows its commit, which may have ended the user's rights.
    """
    if type(message) is PushWriters:
        return message.start.startswith(SQL_SPACE) and message.end.startswith(SQL_SPACE)
    return (
        type(message) is LockKeys
        and message.modes in (PREFIX_EXCLUSIVE, PREFIX_SHARE_UPDATE_EXCLUSIVE)
        and message.keys[0].startswith(SQL_SPACE)
    )


def _alias(txn_id: bytes) -> bytes:
    """Return an id that tells transactions apart, and reveals neither this id nor the next ones of its client."""
    return blake2b(txn_id, digest_size=TXN_ID_BYTES).digest()


def _anonymous(intent: Intent) -> Intent:
    return intent.replace(txn_id=_alias(intent.txn_id), primary=intent.key, write_keys=())
