"""The place of a get without a timestamp in the serial order (rule R7)."""

from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_MAX
from argosy.ranges.placement.protocol.messages import TimestampsResponse
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import ReadResponse, VersionedResponse
from argosy.txn.requests.get import GetRequest


class GetPositions:
    """An observer of all nodes, which gives each such get the lowest timestamp that real time allows.

    That is above every timestamp that any node had used when the get arrived, and above the versions that it returned.
    """

    def __init__(self) -> None:
        self._newest_ts = 0
        self._newest_at_arrival: dict[tuple[int, int, int], int] = {}  # by node, connection and request id
        self.count = 0

    def attach(self, store: Store) -> None:
        """Intercept the requests that arrive at a newly started `ObservedStore`."""
        handle_requests = store.handle_requests

        def noting_arrivals(requests: list[Request]) -> None:
            for each in requests:
                if type(each.message) is GetRequest:
                    self._newest_at_arrival[store.identity.node, each.conn_id, each.request_id] = self._newest_ts
            handle_requests(requests)

        store.handle_requests = noting_arrivals  # type: ignore[method-assign]

    def with_timestamp(self, store: Store, request: Request, response: object) -> object:
        """Note any reply, and return it with the `read_ts` at which it must hold if it lacks one."""
        self._newest_ts = max(self._newest_ts, response.first if type(response) is TimestampsResponse else request.ts)
        if type(request.message) is not GetRequest:
            return response
        read_ts = self._newest_at_arrival.pop((store.identity.node, request.conn_id, request.request_id), 0)
        if not isinstance(response, (ReadResponse, VersionedResponse)) or response.read_ts:
            return response
        self.count += 1
        machine = store.replicas.by_group[request.group_id].machine
        assert isinstance(machine, RangeStateMachine), "only a range answers a get"
        for prefix in map(encode_key, request.message.keys):
            latest_ts = next(machine.mvcc.history(prefix, TIMESTAMP_MAX, cut=True), (0, b""))[0]
            read_ts = max(read_ts, latest_ts)
        read_ts = max(read_ts, machine.safe_point) | LOGICAL_MAX  # A collected tombstone lies below the safe point.
        if isinstance(response, VersionedResponse):
            return response.replace(response=response.response.replace(read_ts=read_ts))
        return response.replace(read_ts=read_ts)
