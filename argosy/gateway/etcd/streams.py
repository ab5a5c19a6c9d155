"""The methods that wait: keep-alives, locks, elections, logins, and the state of the cluster."""

from typing import Any, Final

import trio

from argosy.gateway.etcd.cluster import VERSION
from argosy.gateway.etcd.context import CallContext
from argosy.gateway.etcd.convert import RAFT_TERM
from argosy.gateway.etcd.schema import pb
from argosy.gateway.etcd.unary import relay
from argosy.gateway.rpc.status import Code, RpcError
from argosy.node.base.coroutine import Gather
from argosy.txn.etcd.concurrency import Contender, Observer
from argosy.txn.etcd.model import CampaignResponse

KEEP_ALIVES_AT_ONCE: Final = 128
HEALTH_POLL_SECONDS: Final = 1.0
NO_LEADER: Final = "etcdserver: no leader"


async def keep_alive(context: CallContext, _: None) -> None:
    """Answer Lease.LeaseKeepAlive in order. One stream renews all leases of a client, so they do not take turns."""
    leases = (await context.log_in()).store.leases
    context.call.open()
    while (request := await context.receive()) is not None:
        ids = [request.ID]
        while len(ids) < KEEP_ALIVES_AT_ONCE and (request := context.take_request()) is not None:
            ids.append(request.ID)
        for response in await context.run(iter(Gather(tuple(map(leases.keep_alive, ids))))):
            context.call.send(context.responses.lease(response))


async def lock(context: CallContext, request: Any) -> None:
    """Answer Lock.Lock."""
    response = await _acquire(context, request, None)
    context.call.send(context.responses.new(pb.LockResponse, response.revision, key=response.leader.key))


async def campaign(context: CallContext, request: Any) -> None:
    """Answer Election.Campaign."""
    response = await _acquire(context, request, request.value)
    key = response.leader
    leader = pb.LeaderKey(name=key.name, key=key.key, rev=key.rev, lease=key.lease)
    context.call.send(context.responses.new(pb.CampaignResponse, response.revision, leader=leader))


async def _acquire(context: CallContext, request: Any, value: bytes | None) -> CampaignResponse:
    """Wait for a turn. The key of a caller that gives up is deleted, or it would hold the lock without knowing."""
    account = await context.log_in()
    contender = Contender(account.store, request.name, request.lease, value)
    try:
        response = await context.run(relay(contender.acquire()))
        await trio.lowlevel.checkpoint_if_cancelled()
        return response
    except BaseException:
        # This runs in the background, because a gateway that is stopping must not wait for the cluster.
        context.services.gateway.spawn(account.limit(contender.withdraw()))
        raise


async def observe(context: CallContext, request: Any) -> None:
    """Answer Election.Observe."""
    observer = Observer((await context.log_in()).store, request.name)
    context.call.open()
    try:
        while True:
            context.call.send(context.responses.leader(await context.run(observer.next_leader())))
            await context.drained()
    finally:
        observer.close()


async def authenticate(context: CallContext, request: Any) -> None:
    """Answer Auth.Authenticate."""
    accounts = context.services.accounts
    token = await accounts.authenticate(request.name, request.password.encode(), context.call.peer.host)
    revision = accounts.unlimited.store.known_revision
    context.call.send(context.responses.new(pb.AuthenticateResponse, revision, token=token))


async def auth_status(context: CallContext, _: Any) -> None:
    """Answer Auth.AuthStatus."""
    await context.log_in()
    rules = await context.services.accounts.logins.rules()
    fields = {"enabled": rules.enabled, "authRevision": rules.version + 1}  # etcd counts from 1.
    context.call.send(context.responses.new(pb.AuthStatusResponse, await context.services.cluster.revision(), **fields))


async def member_list(context: CallContext, _: Any) -> None:
    """Answer Cluster.MemberList. Without a leader, the list is the last one known."""
    view = await context.services.cluster.view.get()
    if not view.members:
        raise RpcError(Code.UNAVAILABLE, NO_LEADER)
    context.call.send(context.responses.new(pb.MemberListResponse, view.revision, members=view.members))


async def status(context: CallContext, _: Any) -> None:
    """Answer Maintenance.Status."""
    cluster = context.services.cluster
    view = await cluster.view.get()
    revision = await cluster.revision() if view.leader else view.revision
    size = max(view.size, 1)  # Tools divide by it.
    fields = {
        "version": VERSION,
        "dbSize": size,
        "dbSizeInUse": size,
        "leader": view.leader,
        "raftTerm": RAFT_TERM,
        "raftIndex": revision,
        "raftAppliedIndex": revision,
        "errors": [] if view.leader else [NO_LEADER],
    }
    context.call.send(context.responses.new(pb.StatusResponse, revision, **fields))


async def alarm(context: CallContext, request: Any) -> None:
    """Answer Maintenance.Alarm. The list is empty, because nothing here stays blocked until it is disarmed."""
    if request.action:
        text = "argosy: alarms can only be listed; `argosy status` shows problems, which end without being disarmed"
        raise RpcError(Code.UNIMPLEMENTED, text)
    context.call.send(context.responses.new(pb.HeaderResponse, await context.services.cluster.revision()))


def _serving_status(context: CallContext, request: Any) -> str:
    if request.service:
        return "SERVICE_UNKNOWN"
    return "SERVING" if context.services.cluster.has_leader else "NOT_SERVING"


async def check_health(context: CallContext, request: Any) -> None:
    """Answer grpc.health.v1.Health.Check."""
    if request.service:
        raise RpcError(Code.NOT_FOUND, "unknown service")
    context.call.send(pb.HealthCheckResponse(status=_serving_status(context, request)))


async def watch_health(context: CallContext, request: Any) -> None:
    """Answer grpc.health.v1.Health.Watch."""
    sent = ""
    while True:
        if (current := _serving_status(context, request)) != sent:
            sent = current
            context.call.send(pb.HealthCheckResponse(status=current))
        await trio.sleep(HEALTH_POLL_SECONDS)
