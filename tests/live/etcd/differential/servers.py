"""A server of etcd's API as grpcio and aetcd's generated classes see it, so that none of the gateway's code is used.

Requests and responses are in the JSON form, whichever way they travel. A failure is a value too.
"""

import json
import queue
from http.client import HTTPConnection

import grpc
from aetcd.rpc import rpc_pb2
from google.protobuf.json_format import MessageToDict, ParseDict

SECONDS_MAX = 90
STREAM_SECONDS_MAX = 600
GRPC_METHODS = {
    "kv/range": ("KV", "Range"),
    "kv/put": ("KV", "Put"),
    "kv/deleterange": ("KV", "DeleteRange"),
    "kv/txn": ("KV", "Txn"),
    "kv/compaction": ("KV", "Compact"),
    "lease/grant": ("Lease", "LeaseGrant"),
    "lease/revoke": ("Lease", "LeaseRevoke"),
    "lease/keepalive": ("Lease", "LeaseKeepAlive"),
    "lease/timetolive": ("Lease", "LeaseTimeToLive"),
    "lease/leases": ("Lease", "LeaseLeases"),
    "watch": ("Watch", "Watch"),
}


def _method(path):
    """Return the gRPC path of a method, and the functions that encode its requests and decode its responses."""
    service, name = GRPC_METHODS[path]
    method = rpc_pb2.DESCRIPTOR.services_by_name[service].methods_by_name[name]
    request_class, response_class = (getattr(rpc_pb2, each.name) for each in (method.input_type, method.output_type))
    return (
        f"/etcdserverpb.{service}/{name}",
        lambda request: ParseDict(request, request_class()).SerializeToString(),
        lambda data: MessageToDict(response_class.FromString(data), preserving_proto_field_name=True),
    )


class Server:
    def __init__(self, address):
        self._channel = grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)])
        self._http = HTTPConnection(address, timeout=SECONDS_MAX)

    def call(self, path, request, as_json):
        if as_json or path not in GRPC_METHODS:
            self._http.request("POST", f"/v3/{path}", json.dumps(request))
            response = self._http.getresponse()
            body = json.loads(response.read())
            return body.get("result", body) if response.status == 200 else {"status": response.status, **body}
        if path == "lease/keepalive":
            (response,) = self.stream(path, [request], SECONDS_MAX)
            return response
        try:
            return self._channel.unary_unary(*_method(path))(request, timeout=SECONDS_MAX)
        except grpc.RpcError as error:
            return {"code": error.code().name, "message": error.details()}

    def stream(self, path, requests, seconds):
        return self._channel.stream_stream(*_method(path))(iter(requests), timeout=seconds)


class WatchStream:
    """One Watch call. `events` holds what each watch has received, and `endings` its last response."""

    def __init__(self, server):
        self.events, self.endings = {}, {}
        self._requests = queue.SimpleQueue()
        self._responses = server.stream("watch", iter(self._requests.get, None), STREAM_SECONDS_MAX)

    def close(self):
        self._requests.put(None)
        self._responses.cancel()

    def receive(self):
        response = next(self._responses)
        watch_id = int(response.get("watch_id", 0))
        self.events.setdefault(watch_id, []).extend(response.get("events", []))
        if response.get("canceled"):
            self.endings[watch_id] = response
        return response

    def create(self, request):
        self._requests.put({"create_request": request})
        while not (response := self.receive()).get("created"):
            pass
        return response

    def ending(self, watch_id, cancel):
        if cancel:
            self._requests.put({"cancel_request": {"watch_id": watch_id}})
        while watch_id not in self.endings:
            self.receive()
        return self.endings.pop(watch_id)

    def progress(self):
        self._requests.put({"progress_request": {}})
        while (response := self.receive()).get("watch_id") != "-1":
            pass
        return response
