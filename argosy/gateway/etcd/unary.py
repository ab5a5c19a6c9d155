"""The methods that are one coroutine, from a request message to a response message."""

from typing import Any, Final

from argosy.gateway.etcd import convert
from argosy.gateway.etcd.convert import Responses
from argosy.gateway.etcd.schema import pb
from argosy.node.base.coroutine import Coro
from argosy.txn.etcd import concurrency, model
from argosy.txn.etcd.errors import EtcdError, InvalidRequest, LeaseNotFound
from argosy.txn.etcd.store import EtcdStore

FEW_KEYS: Final = 16


def reads_many_keys(request: Any) -> bool:
    """Return whether the response to a request can be large."""
    if type(request) is pb.RangeRequest:
        return bool(request.range_end) and not request.count_only and not 0 < request.limit <= FEW_KEYS
    if type(request) is pb.DeleteRangeRequest:
        return bool(request.range_end)
    if type(request) is pb.TxnRequest:
        if len(request.success) + len(request.failure) > FEW_KEYS:
            return True
        parts = [value for each in (*request.success, *request.failure) for _, value in each.ListFields()]
        return any(type(each) is pb.TxnRequest or reads_many_keys(each) for each in parts)
    return False


def get_range(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer KV.Range."""
    response = yield from store.range(convert.range_request(request))
    return convert.fill_range(responses.new(pb.RangeResponse, response.revision), response)


def put(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer KV.Put."""
    response = yield from store.put(convert.put_request(request))
    return convert.fill_put(responses.new(pb.PutResponse, response.revision), response)


def delete_range(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer KV.DeleteRange."""
    response = yield from store.delete_range(convert.delete_request(request))
    return convert.fill_delete(responses.new(pb.DeleteRangeResponse, response.revision), response)


def txn(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer KV.Txn."""
    response = yield from store.txn(convert.txn_request(request))
    return convert.fill_txn(responses.new(pb.TxnResponse, response.revision), response)


def compact(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer KV.Compact."""
    return responses.new(pb.HeaderResponse, (yield from store.compact(request.revision)))


def grant(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer Lease.LeaseGrant."""
    return responses.lease((yield from store.leases.grant(request.TTL, request.ID)))


def revoke(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer Lease.LeaseRevoke."""
    return responses.new(pb.HeaderResponse, (yield from store.leases.revoke(request.ID)))


def time_to_live(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer Lease.LeaseTimeToLive."""
    lease = yield from store.leases.time_to_live(request.ID, request.keys)
    fields = {"ID": lease.id, "TTL": lease.ttl, "grantedTTL": lease.granted_ttl, "keys": lease.keys}
    return responses.new(pb.LeaseTimeToLiveResponse, lease.revision, **fields)


def list_leases(store: EtcdStore, responses: Responses, _: Any) -> Coro[Any]:
    """Answer Lease.LeaseLeases."""
    response = yield from store.leases.list_all()
    return responses.new(pb.LeaseLeasesResponse, response.revision, leases=[{"ID": each} for each in response.leases])


def relay[T](coroutine: Coro[T]) -> Coro[T]:
    """Run a step of a lock or an election. etcd passes on the text of a refusal there, but with the code Unknown."""
    try:
        return (yield from coroutine)
    except (InvalidRequest, LeaseNotFound) as error:
        raise EtcdError(error.message) from error


def unlock(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer Lock.Unlock."""
    return responses.new(pb.HeaderResponse, (yield from relay(concurrency.unlock(store, request.key))))


def proclaim(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer Election.Proclaim."""
    revision = yield from relay(concurrency.proclaim(store, _leader_key(request), request.value))
    return responses.new(pb.HeaderResponse, revision)


def resign(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer Election.Resign."""
    return responses.new(pb.HeaderResponse, (yield from relay(concurrency.resign(store, _leader_key(request)))))


def leader(store: EtcdStore, responses: Responses, request: Any) -> Coro[Any]:
    """Answer Election.Leader."""
    return responses.leader((yield from concurrency.leader(store, request.name)))


def _leader_key(request: Any) -> model.LeaderKey:
    if not request.HasField("leader"):
        raise EtcdError('"leader" field must be provided')
    return model.LeaderKey(request.leader.name, request.leader.key, request.leader.rev, request.leader.lease)
