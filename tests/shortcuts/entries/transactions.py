"""The shortcuts of the transaction layer, in clients and at the ranges."""

from argosy.txn.client.reads.spans import scan_separately
from argosy.txn.protocol.replies import ReadResponse
from argosy.txn.requests.read import ReadRequest
from tests.shortcuts.hooks import (
    Shortcut,
    always,
    around,
    declining,
    forgetting,
    never,
    recomputing,
    replaced,
    together,
)

DATABASE = "txn.client.database:KvDatabase"
STATE = "txn.client.attempt.state:TxnState"
SNAPSHOT = "txn.client.attempt.snapshot:Snapshot"
PLAN = "txn.client.commit.plan"
PINNED = "txn.client.reads.pinned:PinnedKey"
INTENTS = "txn.evaluation.intents"
AUTHORITY = "txn.access.authority:NodeAuthority"
GRANTS = "txn.access.grants:DatabaseGrants"
GRANT_ENTRIES = {
    f"{GRANTS}._roles": lambda grants, rules, role: (grants._memberships, role),
    f"{GRANTS}.for_client": lambda grants, rules, role: (grants._for_clients, role),
    f"{GRANTS}.for_gateway": lambda grants, rules, role: (grants._for_gateways, role),
}


def _compare_with_stored(hook, state, key: bytes, value: bytes | None, locked_ts: int = 0):
    """Compare a value with that of a range key at a transaction's snapshot, unless a fault prevents the read."""
    result = yield from state._router.call(key, ReadRequest((key,), state.start_ts), state.timeout)
    if locked_ts and type(result.reply) is ReadResponse and result.reply.values[0] != value:
        result = yield from state._router.call(key, ReadRequest((key,), locked_ts), state.timeout)
    if type(result.reply) is ReadResponse:
        hook.compare(value, result.reply.values[0], key)


def _audit_pin(hook, original, pinned, state):
    value = yield from original(pinned, state)
    yield from _compare_with_stored(hook, state, pinned.key, value)
    return value


def _audit_presumed_pin(hook, original, compiled, params, schema, state, look_up):
    result = yield from original(compiled, params, schema, state, look_up)
    yield from _compare_with_stored(hook, state.transaction.state, state.catalog.key, schema.version)
    return result


def _audit_early_value(hook, original, state, keyspace, key, *arguments):
    range_key = keyspace.range_key(key)
    if range_key in state._prefetched:
        value = state._prefetched[range_key]
        lock = state.locks and state.locks.wanted.get(range_key)
        # A row that is read again may have lost its lock. The commit checks it from the time of that lock (rule N14).
        is_reread = state.is_read_committed and lock and lock.is_value_known and lock.value == value
        yield from _compare_with_stored(hook, state, range_key, value, lock.valid_from if is_reread else 0)
    return (yield from original(state, keyspace, key, *arguments))


def _audit_locked_value(hook, original, locks, key, *arguments):
    value = yield from original(locks, key, *arguments)
    if key not in locks._state.writes:
        yield from _compare_with_stored(hook, locks._state, key, value)
    return value


def _audit_remaining_count(hook, original, counts, transaction, start, end):
    count = yield from original(counts, transaction, start, end)
    hook.compare(count, (yield from transaction.count(start, end)), (start, end))
    return count


def _audit_rights(hook, original, authority, sender):
    known = authority._rights.get(sender)
    rights = original(authority, sender)
    if known is not None and rights is known:
        del authority._rights[sender]
        fresh = original(authority, sender)
        hook.compare(_spans_with_rights(rights, rights), _spans_with_rights(fresh, rights), sender)
        authority._rights[sender] = rights
    return rights


def _spans_with_rights(rights, known) -> tuple:
    """Return which of the spans that `known` has found so far are readable and writable under `rights`."""
    pairs = ((rights.readable, known.readable), (rights.writable, known.writable))
    return rights.is_admin, [list(map(own.has_span, other._bounds[::2], other._bounds[1::2])) for own, other in pairs]


SHORTCUTS = (
    Shortcut(
        "rights",
        "A sender's rights change only with the users or the grants.",
        "access-checks",
        forgetting(f"{AUTHORITY}.rights", lambda authority, sender: (authority._rights, sender)),
        around(f"{AUTHORITY}.rights", _audit_rights),
        (f"{AUTHORITY}._rights",),
    ),
    Shortcut(
        "direct-gets",
        "A request to a stale leader fails, and the router then repeats it.",
        "remote-gets",
        never(f"{DATABASE}.get", "route is not None"),
    ),
    Shortcut(
        "untimed-gets",
        "A later write of the key commits above a timestamp from after the get (rule R8).",
        "remote-gets",
        together(
            never(f"{DATABASE}._sends_gets", "self.keyspace.prefix == USER_SPACE"),
            never("runtime.direct_reads:DirectReader.try_read", "key[:1] == USER_SPACE"),
        ),
    ),
    Shortcut(
        "direct-puts",
        "The router's retry knows whether the first request may have applied.",
        "concurrent-puts",
        always(f"{DATABASE}._put", "route is None"),
    ),
    Shortcut(
        "direct-reads",
        "A request to a stale leader fails, and the router then repeats it.",
        "transaction-reads",
        together(never(f"{STATE}.get", "route is not None"), never(f"{SNAPSHOT}.query", "route is not None")),
    ),
    Shortcut(
        "direct-timestamps",
        "A request to a stale leader fails, and the router then repeats it.",
        "timestamps",
        never("ranges.routing.router:Router.get_timestamps", "node and reply is None"),
    ),
    Shortcut(
        "one-phase-commits",
        "One range can check and write the whole transaction (rule C2).",
        "transfer",
        declining(f"{PLAN}:_is_small", False),
    ),
    Shortcut(
        "replicated-commits",
        "Records sort before versions, and resolutions commute with admission.",
        "replicated-commits",
        together(
            never(f"{INTENTS}:apply_prewrite", "writes[0][0] == primary"),
            never("txn.requests.resolve:ResolveIntents.admit", "size <= SHARED_VALUE_BYTES_MAX"),
        ),
    ),
    Shortcut(
        "locked-commits",
        "One leader can check, commit and unlock (rule N13).",
        "tpcb-like",
        declining(f"{PLAN}:_leaders_can_check", False),
    ),
    Shortcut(
        "early-values",
        "A value that came with a lock or with another key holds at the snapshot.",
        "tpcb-like",
        together(
            never(f"{STATE}.get", "range_key in self._prefetched"),
            never("sql.executor.scan:PointGet.next", "self._execution.first_row"),
        ),
        together(
            around(f"{STATE}.get", _audit_early_value),
            around("txn.client.locks.held:HeldLocks.acquire_early", _audit_locked_value),
        ),
    ),
    Shortcut(
        "locked-rereads",
        "A locked row cannot change, and the commit checks that (rule N14).",
        "tpcb-like",
        declining("txn.client.locks.held:HeldLocks.reread", False),
    ),
    Shortcut(
        "pins",
        "No write of a pinned key commits before the end of the pin (rule R5).",
        "tpcb-like",
        together(
            declining(f"{PINNED}.current"),
            never(f"{PINNED}.read", "self._pin.since_ts <= state.start_ts <= self._pin.until_ts"),
        ),
        together(
            around(f"{PINNED}.read", _audit_pin), around("sql.session.planned:_run_presumed", _audit_presumed_pin)
        ),
    ),
    Shortcut(
        "read-ahead",
        "A page that was requested early is dropped when the snapshot moves.",
        "remote-scans",
        never("txn.client.reads.read_ahead:ReadAhead.advance", "min(allowance, BATCHES_IN_FLIGHT)", instead=0),
    ),
    Shortcut(
        "span-batches",
        "One request for several spans returns the first page of each.",
        f"SELECT l_comment FROM lineitem WHERE l_orderkey IN {tuple(range(1, 200, 5))}",
        replaced("txn.client.reads.spans:scan_pages", scan_separately),
    ),
    Shortcut(
        "bulk-scans",
        "No memtable has a key of the span that is read from the disk.",
        "long-scans",
        declining("txn.evaluation.stored:scan_stored"),
    ),
    Shortcut(
        "sorted-writes",
        "A key without a recent row, read or write cannot fail a check.",
        "batches",
        together(
            always("txn.evaluation.sorted_writes:keys_to_check", "len(keys) < SORTED_WRITES_MIN"),
            always("txn.evaluation.sorted_writes:keys_to_admit", "len(keys) < SORTED_WRITES_MIN"),
            never(f"{INTENTS}:resolve_intents", "count >= SORTED_WRITES_MIN"),
            never("txn.requests.check:CheckKeys.read", "len(self.keys) >= SORTED_WRITES_MIN"),
            never("txn.requests.write:OnePhaseCommit.apply", "len(self.writes) >= SORTED_WRITES_MIN"),
        ),
    ),
    Shortcut(
        "etcd-counts",
        "The keys of a revision never change.",
        "etcd-listing",
        never("txn.etcd.counts:RemainingCounts.count", "known is not None"),
        around("txn.etcd.counts:RemainingCounts.count", _audit_remaining_count),
    ),
    Shortcut(
        "grants",
        "A role's rights follow from the records and the version of the users.",
        "rights",
        together(*(forgetting(*each) for each in GRANT_ENTRIES.items())),
        together(*(recomputing(*each) for each in GRANT_ENTRIES.items())),
        (f"{GRANTS}._memberships", f"{GRANTS}._for_clients", f"{GRANTS}._for_gateways"),
    ),
)
