"""Every message class against every role, sent directly and through a proxy, and the filter of replies."""

from types import SimpleNamespace

import pytest

from argosy.api.mapping.rows import RowFormat
from argosy.node.base import codec
from argosy.node.base.permissions import DIRECTORY_OWNER, NAMELESS, NODE_CERTIFICATE
from argosy.node.protocol.access import Sender
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.access import AccessControl
from argosy.node.raftstore.audit import LINES_MAX, PERMISSION_DENIED
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE, LOCK_MARKS, SQL_SPACE, SYSTEM_SPACE, USER_SPACE
from argosy.ranges.base.messages import Intent
from argosy.ranges.placement.protocol.access import AccessRules, Grant, SetAccessRules, SqlRole, User
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.runtime.preload import load_node
from argosy.txn.access.authority import NodeAuthority
from argosy.txn.access.grants import DatabaseGrants
from argosy.txn.access.privileges import DATABASE, PUBLIC_SCHEMA, Record
from argosy.txn.access.rights import Rights
from argosy.txn.contention.modes import KEY_SHARE, PREFIX_SHARE
from argosy.txn.leases.records import LEASE_OWNER_SHIFT, attachment_key, record_range_key
from argosy.txn.protocol.commit_request import ConflictKeyResponse
from argosy.txn.protocol.replies import Locked, TxnStatusResponse
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.sequences.messages import COUNTERS_PREFIX
from tests.txn.access.support import ROLES, RULES

load_node()  # This defines every message class.
CLASSES = {each.__name__: each for each in codec._message_classes if not each.__module__.startswith("tests")}
ID, KEY, SECRET = bytes(16), USER_SPACE + b"app/k", USER_SPACE + b"secret"
LEASE = RULES.find("app_writer").number << LEASE_OWNER_SHIFT | 7

ADMINS = {"admin"}
WRITERS = ADMINS | {"writer"}
READERS = WRITERS | {"reader"}
# The users who may read and who may write each key.
KEYS = {
    KEY: (READERS | {"app_writer", "app_reader"}, WRITERS | {"app_writer"}),
    COORDINATION_SPACE + b"lock/app/x\x00": (READERS | {"app_writer", "app_reader"}, WRITERS | {"app_writer"}),
    USER_SPACE + b"app0": (READERS, WRITERS),
    SQL_SPACE + b"app/k": (READERS | {"sql_writer", "sql_reader"}, WRITERS | {"sql_writer"}),
    ETCD_SPACE + b"app/k": (READERS | {"app_reader", "app_writer"}, WRITERS | {"app_writer"}),
    b"\x50app/k": (READERS, WRITERS),
    SYSTEM_SPACE + b"app/k": (ADMINS, ADMINS),
}
FOR_ANY_USER = {
    "GetClusterVersion",
    "GetTimestamps",
    "GetStaleTimestamp",
    "GetPastTimestamp",
    "GetRoutes",
    "GetKeptSplits",
    "GetNodeRoutes",
    "GetKnownTimestamp",
    "ReportDemand",
    "GetStoragePlacement",
    "FindLeader",
    "PollWatches",
    "GetConflictKey",
    "UnlockKeys",
    "RenewLocks",
    "ReportWait",
    "ListLockWaits",
    "ListMembers",
    "GetHoldTerms",
    "InspectWindows",
    "ReadConversion",
}


def make(name, *fields):
    return CLASSES[name](*fields)


def reads_of(key):
    end = key + b"\x00"
    compute = make("ComputeRequest", key, end, b"", b"", 0, 1, 0)
    read, scan, count = (
        ReadRequest((key,), 0),
        ScanRequest(key, end, 0, 0, 0, False),
        make("CountRequest", key, end, (), 0),
    )
    return [
        make("PushWriters", key, end),
        *([make("GetRequest", (key,))] if key.startswith(USER_SPACE) else []),
        spans := make("ScanSpans", ((key, end),), 0, False, 0),
        make("FollowerScanSpans", spans, False),
        make("CountSkipped", key, end),
        make("ChooseBlocks", key, end, 1, 0),
        make("ReadBlocks", ((key, end),), 1, 0, 0, 0),
        *(read, scan, count, make("FollowerCount", count, False)),
        *[make("VersionedRead", each) for each in (read, scan)],
        make("ReadLeases", read),
        make("ScanHeads", scan, 0),
        make("ProbeScan", scan, False),
        make("PeekAttachments", scan),
        *[make(name, each, False) for name in ("FollowerQuery", "FollowerVersionedRead") for each in (read, scan)],
        make("Refresh", ID, 1, 1, 2, (key,), ()),
        make("Refresh", ID, 1, 1, 2, (), ((key, end),)),
        make("CommitChunk", ID, 0, (key,), (), ()),
        make("CommitChunk", ID, 0, (), ((key, end),), ()),
        make("CheckTxnStatus", key, ID, 1, 0.0),
        make("QueryIntent", key, ID, 1),
        make("ChangesRequest", 1, 1, key, end, key, 0, 0, 0, False),
        make("AwaitTurn", key, 0, ID, 1.0, False, True),
        make("EndTurn", key, 0, ID),
        make("GetRival", key, 1),
        make("CheckKeys", (key,), (1,), 0),
        make("ListLocks", key, end),
        compute,
        make("FollowerCompute", compute, False),
    ]


def commits_of(reads, spans, writes):
    checked = reads or (writes[0][0],)
    blind = make("OnePhaseCommit", ID, 1, 1, 1, (), (), writes)
    return [
        *[make("LockedCommit", blind, make("CheckKeys", checked, (1,) * len(checked), 0), ID, 1)] * (not spans),
        make("OnePhaseCommit", ID, 1, 1, 1, reads, spans, writes),
        make("CommitRequest", ID, 1, 1, 1.0, 0, reads, spans, writes),
        make("ExactCommit", ID, 1, 1, 1, reads, spans, writes),
        make("ExactCommitRequest", ID, 1, 1, 1.0, 0, reads, spans, writes),
        make("CommitChunk", ID, 0, reads, spans, writes),
    ]


def writes_of(key):
    return [
        *commits_of((), (), ((key, b"v"),)),
        make("Put", ID, 1, key, b"v"),
        make("Put", ID, 1, key, None),
        make("ConditionalPut", ID, 1, key, b"v", 0),
        make("Add", ID, 1, key, 1),
        make("KeepingPut", ID, 1, key, b"v", 0, False, True, True),
        make("KeepingAdd", ID, 1, key, 1, True, True),
        *([make("DeleteAttached", ((key, 1, 1),))] if key < ETCD_SPACE else []),
        *([make("TryDeleteAttached", ((key, 1, 1),))] if key < ETCD_SPACE else []),
        *[make("LargeNamingPrewrite", ID, 1, 1, 2, ((key, b"v", False),), key, (), False, (1,))] * (key < ETCD_SPACE),
        *[make("CopyingCommitRequest", ID, 1, 1, 1.0, 0, (key,), (), ((key, b""),))] * key.startswith(USER_SPACE),
        make("LockedCommitRequest", ID, 1, 1, 1.0, 0, (key,), (), ((key, b"v"),), 0, (1,), ID, 9),
        make("RollbackKey", key, ID, 1, True),
        make("BeginLargeTxn", key, ID, 1, ((key, key + b"\x00"),)),
        *[make("LargePrewrite", ID, 1, 1, 2, ((key, b"v", False),), key, (), False)] * (key < ETCD_SPACE),
        make("HeartbeatTxn", key, ID, 1, 0.0),
        make("CommitLargeTxn", key, ID, 1, 2),
        make("PutTxnRecord", key, ID, 1, 2, False),
        make("AwaitTurn", key, 0, ID, 1.0, True, False),
        make("LockKeys", ID, 1, key, (key,), KEY_SHARE, 0, True, 0, 0.0, 0, 0),
        make("LockAndRead", ID, 1, key, (key,), KEY_SHARE, 0, True, 0, 0.0, 0, 0),
        make("ClaimPrefix", ID, 1, key, (key,), KEY_SHARE, 0, True, 0, 0.0, 0, 0),
        make("ProbeLocks", ID, 1, key, (key,), KEY_SHARE, 0, True, 0, 0.0, 0, 0),
        make("LockKeys", ID, 1, key, (key,), PREFIX_SHARE, 0, True, 0, 0.0, 0, 0),
    ]


def key_cases():
    """Return (request, the users who may send it) for the requests that name keys."""
    cases = []
    for key, (readers, writers) in KEYS.items():
        cases += [(each, readers) for each in reads_of(key)] + [(each, writers) for each in writes_of(key)]
    for reads, spans in (((SECRET,), ()), ((), ((KEY, SECRET),))):
        cases += [(each, WRITERS) for each in commits_of(reads, spans, ((KEY, b"v"),))]
    cases += [(each, WRITERS) for each in commits_of((), (), ((KEY, b"v"), (SECRET, None)))]
    owners, row = WRITERS | {"app_writer"}, COORDINATION_SPACE + attachment_key(LEASE, KEY)
    leased = ID, 1, ETCD_SPACE + KEY[1:], b"v", (), 7
    return [
        *cases,
        (make("EtcdWrite", ID, 1, ETCD_SPACE + KEY[1:], b"v", ()), owners),
        (make("EtcdWrite", ID, 1, ETCD_SPACE + SECRET[1:], None, ()), WRITERS),
        (make("LeasedEtcdWrite", *leased, LEASE, None), owners),
        (make("LeasedEtcdWrite", *leased, 1, None), WRITERS),
        (make("LeasedEtcdWrite", *leased, LEASE, (ETCD_SPACE + b"app/", ETCD_SPACE + b"b")), WRITERS),
        (make("DrawValues", ID, COUNTERS_PREFIX, (1, 1, 1, 9, False), 1, None, True, 0), WRITERS | {"sql_writer"}),
        (make("ReadCounter", COUNTERS_PREFIX, 0), KEYS[SQL_SPACE + b"app/k"][0]),
        (make("PauseWrites", ETCD_SPACE + b"app/", ETCD_SPACE + b"app0", 1, 0.1), owners),
        (make("PauseWrites", ETCD_SPACE + b"app/", ETCD_SPACE + b"b", 1, 0.1), WRITERS),
        (make("Put", ID, 1, ETCD_SPACE, b"compacted"), WRITERS),
        (make("LockKeys", ID, 1, KEY, (USER_SPACE + b"app",), PREFIX_SHARE, 0, True, 0, 0.0, 0, 0), WRITERS),
        (make("Put", ID, 1, LOCK_MARKS + KEY[1:], None), owners),
        (make("SplitUnpublished", b"app/k"), KEYS[SQL_SPACE + b"app/k"][1]),
        (make("PinKey", SQL_SPACE + b"\x20\x20", 0), KEYS[SQL_SPACE + b"app/k"][0]),
        (ScanRequest(KEY, SECRET, 0, 1, 0, False), READERS),
        (make("LargeRefresh", ID, 1, 1, 2, (SECRET,), ()), READERS),
        (make("GrantLease", ID, 1, LEASE, 5000), owners),
        (make("KeepLeasesAlive", (LEASE,), True), owners),
        (make("KeepLeasesAlive", (1, LEASE), True), WRITERS),
        (make("KeepLeasesAlive", (LEASE,), False), READERS | owners),
        (make("ExpireLeases", (LEASE,), (1,), True), owners),
        (make("Put", ID, 1, row, KEY), owners),
        (make("Put", ID, 1, row, SECRET), WRITERS),
        (make("Put", ID, 1, row, SYSTEM_SPACE + b"samples"), ADMINS),
        (make("Add", ID, 1, row, 1), ADMINS),
        (make("Put", ID, 1, record_range_key(LEASE), b"forged"), ADMINS),
    ]


class Node:
    """The access control of a node whose rules are always current."""

    def __init__(self, rules=RULES, databases=None):
        self.replies, self.tasks, self.lines = [], [], []
        store = SimpleNamespace(start_task=self.tasks.append, reply=lambda _, reply: self.replies.append(reply))
        follower = SimpleNamespace(rules=rules, is_current=lambda: True)
        grants = self.grants = SimpleNamespace(databases=databases or {}, is_current=lambda: True)
        grants.showed_rows = lambda *_: True
        self.access = AccessControl(store, lambda: NodeAuthority(follower, grants, None, self.access.audit))
        self.access.audit.write = lambda event, **fields: self.lines.append((event, fields))

    def admit(self, user, message):
        """Return the request if it is permitted, and otherwise None."""
        permitted = self.access.authorize(Sender(user), [Request(1, 1, 1, 1, b"", message, 0.0)], is_refreshed=True)
        assert permitted or type(self.replies.pop()) in (Denied, Refused)
        return permitted[0] if permitted else None

    def permitted(self, message):
        return {user for user in (*ROLES, "removed", NAMELESS) if self.admit(user, message)}


def test_requests_for_keys_need_a_role_that_covers_them():
    node, cases = Node(), key_cases()
    assert {type(each).__name__ for each, _ in cases} == {
        name for name, each in CLASSES.items() if each.permission == "keys"
    }
    for message, users in cases:
        assert node.permitted(message) == users, message
        assert node.permitted(ProxyRequest(2, 1, 1, codec.encode(message))) == users, message


def test_grants_that_a_node_cannot_confirm_permit_nothing():
    owner = User("owner", 1, sql=SqlRole(16))
    records = (
        Record(DATABASE, "database", "argosy"),
        Record(PUBLIC_SCHEMA, "schema", "public", owner=16),
        Record(17, "table", "t", owner=16, storage=b"\x21\x11"),
    )
    node = Node(AccessRules(1, True, (owner,)), {0: DatabaseGrants({each.id: each for each in records})})
    read = make("ReadRequest", (SQL_SPACE + b"\x21\x11\x21\x01",), 0)
    assert node.admit("owner", read)
    node.grants.is_current = lambda: False
    assert not node.admit("owner", read)


def test_user_may_ask_only_for_its_own_sessions_and_holds():
    node, number = Node(), RULES.find("sql_reader").number
    for user, permitted in ((number, ADMINS | {"sql_reader"}), (0, ADMINS)):
        cases = (
            make("ListSessions", user, False),
            make("ListStatements", user),
            make("RenewHold", user, 1, 1, 0.0, ""),
            make("ReleaseHold", user, 1),
            make("SignalOwnSession", 1, True, user, b""),
        )
        assert {type(each) for each in cases} == {each for each in CLASSES.values() if each.permission == "own"}
        for message in cases:
            assert node.permitted(message) == node.permitted(ProxyRequest(2, 0, 0, codec.encode(message))) == permitted
    for name, expected in (("sql_reader", number), ("admin", 0)):
        assert node.admit(name, make("ListMembers")).caller.filter_reply(make("MemberList", ())).user == expected
        assert node.admit(name, make("GetHoldTerms")).caller.filter_reply(make("HoldTerms", 1, 1)).user == expected


def test_a_pause_needs_write_access_to_its_whole_span():
    user = User("mixed", 1, (Grant("read"), Grant("write", "prefix", b"app/")))
    node = Node(AccessRules(1, True, (user,), 1))
    for end, is_permitted in ((b"app/z", True), (b"app0", True), (b"app0\x00", False), (b"\xff", False)):
        pause = make("PauseWrites", ETCD_SPACE + b"app/", ETCD_SPACE + end, 1, 0.1)
        assert bool(node.admit("mixed", pause)) == is_permitted, end


@pytest.mark.parametrize("name", sorted(name for name, each in CLASSES.items() if each.permission != "keys"))
def test_other_messages_need_an_admin_or_a_node(name):
    message_class = CLASSES[name]
    message = message_class(**dict.fromkeys(message_class.__struct_fields__))
    if message_class is ProxyRequest:
        message = ProxyRequest(2, 0, 0, codec.encode(ProxyRequest(3, 0, 0, b"")))
    elif message_class is SetAccessRules:
        message = SetAccessRules(RULES)
    for_clients = message_class.permission != "node"
    assert Node().permitted(message) == (set(ROLES) if name in FOR_ANY_USER else ADMINS if for_clients else set())
    assert Node().admit(NODE_CERTIFICATE, message)
    assert bool(Node().admit(DIRECTORY_OWNER, message)) == for_clients
    assert bool(Node(AccessRules()).admit("admin", message)) == for_clients


@pytest.mark.parametrize("enabled", [False, True])
def test_change_must_leave_its_sender_an_admin(enabled):
    successor = AccessRules(2, True, (User("successor", 99, (Grant("admin"),)),))
    assert Node(RULES.replace(enabled=enabled)).permitted(SetAccessRules(successor)) == set()


def test_replies_name_no_other_keys_and_no_other_transactions():
    caller = Node().admit("app_writer", make("Put", ID, 1, KEY, b"")).caller
    intent = Intent(KEY, ID, 1, 1, 2, SECRET, (KEY, SECRET), False)
    locked = caller.filter_reply(Locked(intent))
    assert locked.intent.key == KEY
    assert SECRET not in codec.encode(locked) and ID not in codec.encode(locked)
    assert type(caller.filter_reply(TxnStatusResponse(None, intent))) is Denied
    own = TxnStatusResponse(None, intent.replace(primary=KEY, write_keys=(KEY,)))
    assert caller.filter_reply(own) == own
    assert [caller.filter_reply(ConflictKeyResponse(key)).key for key in (KEY, SECRET)] == [KEY, None]


def test_prefixes_with_extreme_bytes_cover_nothing_more():
    rights = Rights(User("u", 1, (Grant("write", "prefix", b"\xff"), Grant("write", "prefix", b"a\x00"))))
    assert rights.writable.has_span(USER_SPACE + b"\xff", b"\x11")
    assert not rights.readable.has_key(b"\x11")
    assert not rights.readable.has_key(COORDINATION_SPACE + b"lock/a\x00entry")


def test_prefix_covers_exactly_the_mappings_whose_names_have_it():
    names = ["a", "ab", "a\0", "a\0b", "a\1", "a\1\1", "a\1\2", "a\2", "b", "é"]
    for prefix in [*map(str.encode, names), b"", b"\xc3"]:
        rights = Rights(User("u", 1, (Grant("write", "prefix", prefix),)))
        covered = [
            name for name in names if rights.writable.has_key(USER_SPACE + RowFormat(name, "json").encode_key(1))
        ]
        assert covered == [name for name in names if name.encode().startswith(prefix)]


def test_only_admins_see_placement_rules_and_their_changes_are_logged():
    rule = PlacementRule(b"s", "table t", replicas=5, required=(("region", "east"),))
    changes = [make("SetPlacementRule", rule), make("RemovePlacementRule", b"s", "table t")]
    queries = [make("GetPlacementPlan", rule), make("ListPlacementRules"), make("ListRanges", KEY, 1)]
    for message in changes + queries:
        assert Node().permitted(message) == ADMINS
    node, admin = Node(), min(ADMINS)
    for message in changes:
        node.admit(admin, message).caller.filter_reply(Done())
    assert [(fields["user"], fields["action"], fields["result"]) for _, fields in node.lines] == [
        (admin, "set the placement rule of table t: replicas 5, labels region=east, leaders inherited", "done"),
        (admin, "remove the placement rule of table t (b's')", "done"),
    ]


def test_log_escapes_and_limits_refusals():
    node, limit = Node(), LINES_MAX[PERMISSION_DENIED][0]
    for _ in range(limit + 7):
        node.admit("nobody", ReadRequest((USER_SPACE + b"a\n\x1b",), 0))
    node.admit("removed", ReadRequest((KEY,), 0))
    assert [fields["user"] for _, fields in node.lines] == ["nobody"] * limit + ["removed"]
    assert node.lines[0][1]["why"].isprintable()
    list(node.tasks.pop())
    assert node.lines[-1] == ("audit lines omitted", {"kind": PERMISSION_DENIED, "user": "nobody", "count": 7})
