"""A reference model of etcd's KV service, with consecutive revisions and a copy of all keys at each of them."""

import operator
from dataclasses import replace

from argosy.txn.etcd import model as m
from argosy.txn.etcd.errors import Compacted, FutureRevision, KeyNotFound, LeaseNotFound

COMPARED = ("version", "create_revision", "mod_revision", "value", "lease")
SORTED_BY = ("key", "version", "create_revision", "mod_revision", "value")
RELATIONS = (operator.eq, operator.gt, operator.lt, operator.ne)


def within(keys, request):
    start, end = request.key, request.range_end
    return [
        kv
        for key, kv in sorted(keys.items())
        if (key == start if not end else start <= key and (end == b"\0" or key < end))
    ]


class ReferenceEtcd:
    def __init__(self):
        self.history = [{}, {}]  # by revision
        self.events = []
        self.leases = set()
        self.compacted = -1

    @property
    def revision(self):
        return len(self.history) - 1

    def execute(self, request):
        """Return the response to a request of the KV service. Headers are left out."""
        keys = dict(self.history[-1])
        for put in self._chosen(request):
            if isinstance(put, m.PutRequest):
                lacks_lease = put.lease and put.lease not in self.leases
                lacks_key = (put.ignore_value or put.ignore_lease) and put.key not in keys
                if lacks_lease and (put is request or not lacks_key):
                    raise LeaseNotFound()
                if lacks_key:
                    raise KeyNotFound()
        response = self._apply(keys, request)
        self._commit(keys)
        return response

    def revoke(self, lease):
        self.leases.remove(lease)
        self._commit({key: kv for key, kv in self.history[-1].items() if kv.lease != lease})

    def _commit(self, keys):
        old = self.history[-1]
        if keys != old:
            self.history.append(keys)
            for key in sorted(old | keys):
                if key not in keys:
                    self.events.append(m.Event(m.DELETE, m.KeyValue(key, 0, self.revision), old[key]))
                elif keys[key] != old.get(key):
                    self.events.append(m.Event(m.PUT, keys[key], old.get(key)))

    def _succeeds(self, request):
        for compare in request.compare:
            name, kvs = COMPARED[compare.target], within(self.history[-1], compare)
            if not kvs and name == "value":
                return False
            for kv in kvs or [m.KeyValue(b"")]:
                if not RELATIONS[compare.result](getattr(kv, name), getattr(compare, name)):
                    return False
        return True

    def _chosen(self, request):
        if not isinstance(request, m.TxnRequest):
            return [request]
        branch = request.success if self._succeeds(request) else request.failure
        return [each for operation in branch for each in self._chosen(operation)]

    def _apply(self, keys, request):
        if isinstance(request, m.RangeRequest):
            return self._range(keys, request)
        if isinstance(request, m.TxnRequest):
            succeeded = self._succeeds(request)
            branch = request.success if succeeded else request.failure
            return m.TxnResponse(0, succeeded, [self._apply(keys, each) for each in branch])
        if isinstance(request, m.DeleteRangeRequest):
            deleted = [keys.pop(kv.key) for kv in within(keys, request)]
            return m.DeleteRangeResponse(0, len(deleted), deleted if request.prev_kv else [])
        old, revision = keys.get(request.key), self.revision + 1
        keys[request.key] = m.KeyValue(
            request.key,
            old.create_revision if old else revision,
            revision,
            old.version + 1 if old else 1,
            old.value if request.ignore_value else request.value,
            old.lease if request.ignore_lease else request.lease,
        )
        return m.PutResponse(0, old if request.prev_kv else None)

    def _range(self, keys, request):
        if request.revision > self.revision:
            raise FutureRevision()
        if 0 < request.revision < self.compacted:
            raise Compacted()
        kvs = within(self.history[request.revision] if request.revision > 0 else keys, request)
        count, limit = len(kvs), request.limit
        low_mod, high_mod = request.min_mod_revision, request.max_mod_revision
        low_create, high_create = request.min_create_revision, request.max_create_revision
        if request.count_only:
            kvs = []
        if limit > 0 and not (request.sort_order or low_mod or high_mod or low_create or high_create):
            kvs = kvs[: limit + 1]
        kvs = [kv for kv in kvs if low_mod <= kv.mod_revision <= (high_mod or kv.mod_revision)]
        kvs = [kv for kv in kvs if low_create <= kv.create_revision <= (high_create or kv.create_revision)]
        kvs.sort(key=operator.attrgetter(SORTED_BY[request.sort_target]), reverse=request.sort_order == m.SORT_DESCEND)
        shown = [replace(kv, value=b"") if request.keys_only else kv for kv in (kvs[:limit] if limit > 0 else kvs)]
        return m.RangeResponse(0, shown, len(shown) < len(kvs), count)
