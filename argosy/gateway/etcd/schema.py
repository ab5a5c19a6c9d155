"""The protobuf messages of etcd's API and of gRPC's health service, built at import from the table below.

Only numbers and types reach gRPC clients, and field names reach JSON clients. All messages therefore share one package.
"""

from types import SimpleNamespace
from typing import Any, Final

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

# The values are numbered from 0.
ENUMS: Final = {
    "EventType": "PUT DELETE",
    "SortOrder": "NONE ASCEND DESCEND",
    "SortTarget": "KEY VERSION CREATE MOD VALUE",
    "CompareResult": "EQUAL GREATER LESS NOT_EQUAL",
    "CompareTarget": "VERSION CREATE MOD VALUE LEASE",
    "FilterType": "NOPUT NODELETE",
    "AlarmAction": "GET ACTIVATE DEACTIVATE",
    "ServingStatus": "UNKNOWN SERVING NOT_SERVING SERVICE_UNKNOWN",
}
_HEADER: Final = "1 header ResponseHeader"
# Each field is "number name type". `*` marks a repeated field, and `|` the members of the message's one union.
MESSAGES: Final = {
    "Empty": "",
    "ResponseHeader": "1 cluster_id uint64, 2 member_id uint64, 3 revision int64, 4 raft_term uint64",
    "HeaderResponse": _HEADER,
    "KeyValue": "1 key bytes, 2 create_revision int64, 3 mod_revision int64, 4 version int64, 5 value bytes,"
    "6 lease int64",
    # KV
    "RangeRequest": "1 key bytes, 2 range_end bytes, 3 limit int64, 4 revision int64, 5 sort_order SortOrder,"
    "6 sort_target SortTarget, 7 serializable bool, 8 keys_only bool, 9 count_only bool, 10 min_mod_revision int64,"
    "11 max_mod_revision int64, 12 min_create_revision int64, 13 max_create_revision int64",
    "RangeResponse": f"{_HEADER}, 2 kvs *KeyValue, 3 more bool, 4 count int64",
    "PutRequest": "1 key bytes, 2 value bytes, 3 lease int64, 4 prev_kv bool, 5 ignore_value bool, 6 ignore_lease bool",
    "PutResponse": f"{_HEADER}, 2 prev_kv KeyValue",
    "DeleteRangeRequest": "1 key bytes, 2 range_end bytes, 3 prev_kv bool",
    "DeleteRangeResponse": f"{_HEADER}, 2 deleted int64, 3 prev_kvs *KeyValue",
    "Compare": "1 result CompareResult, 2 target CompareTarget, 3 key bytes, 4 version |int64,"
    "5 create_revision |int64, 6 mod_revision |int64, 7 value |bytes, 8 lease |int64, 64 range_end bytes",
    "RequestOp": "1 request_range |RangeRequest, 2 request_put |PutRequest, 3 request_delete_range |DeleteRangeRequest,"
    "4 request_txn |TxnRequest",
    "ResponseOp": "1 response_range |RangeResponse, 2 response_put |PutResponse,"
    "3 response_delete_range |DeleteRangeResponse, 4 response_txn |TxnResponse",
    "TxnRequest": "1 compare *Compare, 2 success *RequestOp, 3 failure *RequestOp",
    "TxnResponse": f"{_HEADER}, 2 succeeded bool, 3 responses *ResponseOp",
    "CompactionRequest": "1 revision int64",
    # Watch
    "WatchRequest": "1 create_request |WatchCreateRequest, 2 cancel_request |WatchCancelRequest,"
    "3 progress_request |Empty",
    "WatchCreateRequest": "1 key bytes, 2 range_end bytes, 3 start_revision int64, 4 progress_notify bool,"
    "5 filters *FilterType, 6 prev_kv bool, 7 watch_id int64, 8 fragment bool",
    "WatchCancelRequest": "1 watch_id int64",
    "Event": "1 type EventType, 2 kv KeyValue, 3 prev_kv KeyValue",
    "WatchResponse": f"{_HEADER}, 2 watch_id int64, 3 created bool, 4 canceled bool, 5 compact_revision int64,"
    "6 cancel_reason string, 7 fragment bool, 11 events *Event",
    # Lease
    "LeaseGrantRequest": "1 TTL int64, 2 ID int64",
    "LeaseId": "1 ID int64",
    "LeaseResponse": f"{_HEADER}, 2 ID int64, 3 TTL int64",
    "LeaseTimeToLiveRequest": "1 ID int64, 2 keys bool",
    "LeaseTimeToLiveResponse": f"{_HEADER}, 2 ID int64, 3 TTL int64, 4 grantedTTL int64, 5 keys *bytes",
    "LeaseLeasesResponse": f"{_HEADER}, 2 leases *LeaseId",
    # Lock and Election
    "LockRequest": "1 name bytes, 2 lease int64",
    "LockResponse": f"{_HEADER}, 2 key bytes",
    "UnlockRequest": "1 key bytes",
    "LeaderKey": "1 name bytes, 2 key bytes, 3 rev int64, 4 lease int64",
    "CampaignRequest": "1 name bytes, 2 lease int64, 3 value bytes",
    "CampaignResponse": f"{_HEADER}, 2 leader LeaderKey",
    "ProclaimRequest": "1 leader LeaderKey, 2 value bytes",
    "ResignRequest": "1 leader LeaderKey",
    "LeaderRequest": "1 name bytes",
    "LeaderResponse": f"{_HEADER}, 2 kv KeyValue",
    # Cluster, Maintenance, Auth and Health
    "Member": "1 ID uint64, 2 name string, 3 peerURLs *string, 4 clientURLs *string",
    "MemberListResponse": f"{_HEADER}, 2 members *Member",
    "StatusResponse": f"{_HEADER}, 2 version string, 3 dbSize int64, 4 leader uint64, 5 raftIndex uint64,"
    "6 raftTerm uint64, 7 raftAppliedIndex uint64, 8 errors *string, 9 dbSizeInUse int64",
    "AlarmRequest": "1 action AlarmAction",
    "AuthenticateRequest": "1 name string, 2 password string",
    "AuthenticateResponse": f"{_HEADER}, 2 token string",
    "AuthStatusResponse": f"{_HEADER}, 2 enabled bool, 3 authRevision uint64",
    "HealthCheckRequest": "1 service string",
    "HealthCheckResponse": "1 status ServingStatus",
}
_PACKAGE: Final = "etcd"
_Field: Final = descriptor_pb2.FieldDescriptorProto


def _add_field(message: descriptor_pb2.DescriptorProto, declaration: str) -> None:
    number, name, marked_type = declaration.split()
    type_name = marked_type.lstrip("*|")
    label = _Field.LABEL_REPEATED if marked_type.startswith("*") else _Field.LABEL_OPTIONAL
    in_union = marked_type.startswith("|")
    if in_union and not message.oneof_decl:
        message.oneof_decl.add(name="union")
    field = message.field.add(name=name, number=int(number), label=label, oneof_index=0 if in_union else None)
    if type_name in ENUMS:
        field.type, field.type_name = _Field.TYPE_ENUM, f".{_PACKAGE}.{type_name}.Value"
    elif type_name in MESSAGES:
        field.type, field.type_name = _Field.TYPE_MESSAGE, f".{_PACKAGE}.{type_name}"
    else:
        field.type = _Field.Type.Value(f"TYPE_{type_name.upper()}")


def _build_classes() -> dict[str, Any]:
    file = descriptor_pb2.FileDescriptorProto(name="etcd.proto", package=_PACKAGE, syntax="proto3")
    for name, values in ENUMS.items():
        enum = file.message_type.add(name=name).enum_type.add(name="Value")  # Each needs a scope for its names.
        for number, value in enumerate(values.split()):
            enum.value.add(name=value, number=number)
    for name, fields in MESSAGES.items():
        message = file.message_type.add(name=name)
        for declaration in filter(None, fields.split(",")):
            _add_field(message, declaration)
    descriptors = descriptor_pool.DescriptorPool().AddSerializedFile(file.SerializeToString()).message_types_by_name
    return {name: message_factory.GetMessageClass(descriptors[name]) for name in MESSAGES}


pb: Final[Any] = SimpleNamespace(**_build_classes())  # the message classes by name
