"""The methods that the gateway serves. All others are unimplemented."""

import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Final

from argosy.gateway.etcd import streams, unary
from argosy.gateway.etcd.context import CallContext
from argosy.gateway.etcd.convert import Responses
from argosy.gateway.etcd.long_ranges import serve_long_range
from argosy.gateway.etcd.schema import pb
from argosy.gateway.etcd.watches import serve_watches
from argosy.node.base.coroutine import Coro
from argosy.txn.etcd.store import EtcdStore


@dataclass(frozen=True, slots=True)
class Method:
    """A method, which has either a `coroutine` or a `task`. `json_paths` are separated by spaces.

    The dispatcher logs in for a coroutine, and runs it to its end even if the client leaves. A task logs in by itself
    if it needs an account, and is cancelled with its call. It gets None as the request if those are a stream.
    """

    path: str
    json_paths: str
    request: Any
    coroutine: Callable[[EtcdStore, Responses, Any], Coro[Any]] | None = None
    task: Callable[[CallContext, Any], Awaitable[None]] | None = None
    many_requests: bool = False
    many_responses: bool = False


_KV, _LEASE, _ETCD = "/etcdserverpb.KV/", "/etcdserverpb.Lease/", "/etcdserverpb."
_LOCK, _ELECTION, _HEALTH = "/v3lockpb.Lock/", "/v3electionpb.Election/", "/grpc.health.v1.Health/"
_BIDIRECTIONAL: Final[dict[str, Any]] = {"many_requests": True, "many_responses": True}
METHODS: Final = (
    Method(_KV + "Range", "kv/range", pb.RangeRequest, unary.get_range),
    Method(_KV + "Put", "kv/put", pb.PutRequest, unary.put),
    Method(_KV + "DeleteRange", "kv/deleterange", pb.DeleteRangeRequest, unary.delete_range),
    Method(_KV + "Txn", "kv/txn", pb.TxnRequest, unary.txn),
    Method(_KV + "Compact", "kv/compaction", pb.CompactionRequest, unary.compact),
    Method(_ETCD + "Watch/Watch", "watch", pb.WatchRequest, task=serve_watches, **_BIDIRECTIONAL),
    Method(_LEASE + "LeaseGrant", "lease/grant", pb.LeaseGrantRequest, unary.grant),
    Method(_LEASE + "LeaseRevoke", "lease/revoke kv/lease/revoke", pb.LeaseId, unary.revoke),
    Method(_LEASE + "LeaseKeepAlive", "lease/keepalive", pb.LeaseId, task=streams.keep_alive, **_BIDIRECTIONAL),
    Method(
        _LEASE + "LeaseTimeToLive",
        "lease/timetolive kv/lease/timetolive",
        pb.LeaseTimeToLiveRequest,
        unary.time_to_live,
    ),
    Method(_LEASE + "LeaseLeases", "lease/leases kv/lease/leases", pb.Empty, unary.list_leases),
    Method(_LOCK + "Lock", "lock/lock", pb.LockRequest, task=streams.lock),
    Method(_LOCK + "Unlock", "lock/unlock", pb.UnlockRequest, unary.unlock),
    Method(_ELECTION + "Campaign", "election/campaign", pb.CampaignRequest, task=streams.campaign),
    Method(_ELECTION + "Proclaim", "election/proclaim", pb.ProclaimRequest, unary.proclaim),
    Method(_ELECTION + "Leader", "election/leader", pb.LeaderRequest, unary.leader),
    Method(_ELECTION + "Observe", "election/observe", pb.LeaderRequest, task=streams.observe, many_responses=True),
    Method(_ELECTION + "Resign", "election/resign", pb.ResignRequest, unary.resign),
    Method(_ETCD + "Cluster/MemberList", "cluster/member/list", pb.Empty, task=streams.member_list),
    Method(_ETCD + "Maintenance/Status", "maintenance/status", pb.Empty, task=streams.status),
    Method(_ETCD + "Maintenance/Alarm", "maintenance/alarm", pb.AlarmRequest, task=streams.alarm),
    Method(_ETCD + "Auth/Authenticate", "auth/authenticate", pb.AuthenticateRequest, task=streams.authenticate),
    Method(_ETCD + "Auth/AuthStatus", "auth/status", pb.Empty, task=streams.auth_status),
    Method(_HEALTH + "Check", "", pb.HealthCheckRequest, task=streams.check_health),
    Method(_HEALTH + "Watch", "", pb.HealthCheckRequest, task=streams.watch_health, many_responses=True),
)
LONG_RANGE: Final = Method(_KV + "Range", "", pb.RangeRequest, task=serve_long_range)
JSON_PREFIXES: Final = (b"/v3/", b"/v3beta/", b"/v3alpha/")
GRPC_METHODS: Final = {method.path.encode(): method for method in METHODS}
JSON_METHODS: Final = {
    prefix + path.encode(): method
    for method in METHODS
    for path in method.json_paths.split()
    for prefix in JSON_PREFIXES
}
# What to do in place of the methods whose gRPC or JSON paths match, in any case.
_ALTERNATIVES: Final = {
    "maintenance/snapshot": "take a backup with `argosy backup`",
    "maintenance/defragment": "freed space is reused, and `argosy compact` shrinks the files of a stopped node",
    "maintenance/hash": "compare the replicas with `argosy check`",
    "maintenance/(moveleader|transfer-leadership)": "move the leaders off a node with `argosy drain`",
    "maintenance/downgrade": "keep a downgrade possible with `argosy upgrade hold`",
    "member/?(add|promote)": "add a node with `argosy start --join`",
    "member/?remove": "remove a node with `argosy decommission`",
    "member/?update": "restart the node with `argosy start --advertise`",
    "auth/": "manage users and roles with `argosy auth`",
}


def unimplemented_text(path: str) -> str:
    """Return the error text for a method that the gateway does not serve."""
    advice = [text for pattern, text in _ALTERNATIVES.items() if re.search(pattern, path, re.IGNORECASE)]
    return "; ".join([f"argosy: the method {path} is not implemented", *advice[:1]])
