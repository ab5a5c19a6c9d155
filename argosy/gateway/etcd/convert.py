"""Conversion between protobuf messages and the structs of `txn/etcd/model.py`.

Responses are filled in place, because protobuf copies a message that is passed to a constructor.
"""

from collections.abc import Iterable
from typing import Any, Final

from argosy.gateway.etcd.schema import pb
from argosy.txn.etcd import model
from argosy.txn.etcd.errors import InvalidRequest
from argosy.txn.etcd.validation import EMPTY_OPERATION

RAFT_TERM: Final = 1  # Ranges have terms of their own. Some clients only require that this one never falls.
# The comparisons and operations of a Txn at all levels. This bounds the work before `txn/etcd/validation.py` sees it.
TXN_PARTS_MAX: Final = 10_000


class Responses:
    """The responses of one member."""

    def __init__(self, member_id: int, cluster_id: int) -> None:
        self.member_id, self.cluster_id = member_id, cluster_id

    def new(self, message_class: Any, revision: int, **fields: Any) -> Any:
        """Return a response with its header."""
        message = message_class(**fields)
        header = message.header
        header.cluster_id, header.member_id = self.cluster_id, self.member_id
        header.revision, header.raft_term = revision, RAFT_TERM
        return message

    def leader(self, response: model.LeaderResponse) -> Any:
        """Return a LeaderResponse."""
        message = self.new(pb.LeaderResponse, response.revision)
        fill_key_value(message.kv, response.kv)
        return message

    def lease(self, response: model.LeaseResponse) -> Any:
        """Return the response to a grant or a keep-alive."""
        return self.new(pb.LeaseResponse, response.revision, ID=response.id, TTL=response.ttl)


def range_request(message: Any) -> model.RangeRequest:
    """Convert a RangeRequest. Most have only one or two fields, so reading just those is faster."""
    return model.RangeRequest(**{field.name: value for field, value in message.ListFields()})


def put_request(message: Any) -> model.PutRequest:
    """Convert a PutRequest."""
    return model.PutRequest(
        message.key, message.value, message.lease, message.prev_kv, message.ignore_value, message.ignore_lease
    )


def delete_request(message: Any) -> model.DeleteRangeRequest:
    """Convert a DeleteRangeRequest."""
    return model.DeleteRangeRequest(message.key, message.range_end, message.prev_kv)


def txn_request(message: Any) -> model.TxnRequest:
    """Convert a TxnRequest. Raises InvalidRequest."""
    parts = 0

    def txn(message: Any) -> model.TxnRequest:
        nonlocal parts
        parts += len(message.compare) + len(message.success) + len(message.failure)
        if parts > TXN_PARTS_MAX:
            raise InvalidRequest("etcdserver: too many operations in txn request")
        compares = [
            model.Compare(**{field.name: value for field, value in each.ListFields()}) for each in message.compare
        ]
        return model.TxnRequest(compares, list(map(operation, message.success)), list(map(operation, message.failure)))

    def operation(message: Any) -> model.RequestOp:
        match message.WhichOneof("union"):
            case "request_range":
                return range_request(message.request_range)
            case "request_put":
                return put_request(message.request_put)
            case "request_delete_range":
                return delete_request(message.request_delete_range)
            case "request_txn":
                return txn(message.request_txn)
        return EMPTY_OPERATION

    return txn(message)


def watch_request(message: Any) -> model.WatchCreateRequest:
    """Convert a WatchCreateRequest."""
    filters = tuple(each for each in (model.PUT, model.DELETE) if each in message.filters)
    return model.WatchCreateRequest(
        message.key, message.range_end, message.start_revision, message.progress_notify, filters, message.prev_kv
    )


def fill_key_value(message: Any, kv: model.KeyValue) -> None:
    """Fill a KeyValue."""
    message.key, message.value, message.version = kv.key, kv.value, kv.version
    message.create_revision, message.mod_revision = kv.create_revision, kv.mod_revision
    if kv.lease:
        message.lease = kv.lease


def _add_key_values(field: Any, kvs: Iterable[model.KeyValue]) -> None:
    for kv in kvs:
        fill_key_value(field.add(), kv)


def encode_key_values(kvs: Iterable[model.KeyValue]) -> bytes:
    """Return a RangeResponse that has only these keys. Encoded messages merge when they are concatenated."""
    message = pb.RangeResponse()
    _add_key_values(message.kvs, kvs)
    encoded: bytes = message.SerializeToString()
    return encoded


def encoded_size(kv: model.KeyValue, value_bytes: int) -> int:
    """Return what a key without its value would add to `encode_key_values` if it had a value of this size."""
    message = pb.KeyValue()
    fill_key_value(message, kv)
    return _field_size(message.ByteSize() + (_field_size(value_bytes) if value_bytes else 0))


def _field_size(size: int) -> int:
    """Return the size of a field with a one-byte tag, a length as a varint, and `size` bytes."""
    return 1 + max(1, (size.bit_length() + 6) // 7) + size


def fill_range(message: Any, response: model.RangeResponse) -> Any:
    """Fill and return a RangeResponse."""
    message.more, message.count = response.more, response.count
    _add_key_values(message.kvs, response.kvs)
    return message


def fill_put(message: Any, response: model.PutResponse) -> Any:
    """Fill and return a PutResponse."""
    if response.prev_kv is not None:
        fill_key_value(message.prev_kv, response.prev_kv)
    return message


def fill_delete(message: Any, response: model.DeleteRangeResponse) -> Any:
    """Fill and return a DeleteRangeResponse."""
    message.deleted = response.deleted
    _add_key_values(message.prev_kvs, response.prev_kvs)
    return message


def fill_txn(message: Any, response: model.TxnResponse) -> Any:
    """Fill and return a TxnResponse. As in etcd, its operations' headers have only a revision, and a Txn's none."""
    message.succeeded = response.succeeded
    for each in response.responses:
        operation = message.responses.add()
        if isinstance(each, model.RangeResponse):
            part = fill_range(operation.response_range, each)
        elif isinstance(each, model.PutResponse):
            part = fill_put(operation.response_put, each)
        elif isinstance(each, model.DeleteRangeResponse):
            part = fill_delete(operation.response_delete_range, each)
        else:
            fill_txn(operation.response_txn, each).header.SetInParent()
            continue
        part.header.revision = each.revision
    return message


def fill_events(message: Any, events: Iterable[model.Event]) -> Any:
    """Fill and return a WatchResponse."""
    for event in events:
        part = message.events.add(type=event.type)
        fill_key_value(part.kv, event.kv)
        if event.prev_kv is not None:
            fill_key_value(part.prev_kv, event.prev_kv)
    return message
