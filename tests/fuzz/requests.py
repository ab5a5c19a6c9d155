"""The fuzzer of requests. It sends random ones to real nodes that follow the checklist for production.

The sender is an application, or an admin for the requests that only inspect. An admin may stop a node on purpose, and
nodes trust each other, so their other requests are left out. Any reply is right, but the monitor must find no problem,
and a snapshot must still see a new write.
"""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from random import Random

import click
import msgspec
from msgspec import inspect

import argosy
from argosy.node.base import codec
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Gather, Send
from argosy.node.base.errors import Malformed
from argosy.node.protocol.versions import decode_request
from argosy.ranges.base.keys import USER_SPACE
from tests.compat.message_formats import message_classes
from tests.fuzz.inputs import blob, mutate_tree, natural, typed
from tests.fuzz.targets import read_any, type_info
from tests.production.checklist import ADMIN, APPLICATION
from tests.production.cluster import ProductionCluster

NODES = 3
BATCH_CASES = 100
PROGRESS_CASES = 1_000
REPLY_SECONDS = 2.0  # Some requests wait for as long as they ask to.
DRAWS_MAX = 30
UNKNOWN_TAG = 9_999


@cache
def _request_classes() -> list[type]:
    requests = [cls for cls in message_classes() if cls.kind is not None and cls.permission != "node"]
    return sorted(requests, key=lambda cls: cls.__struct_config__.tag)


@cache
def _unchecked_class(tag: int, size: int) -> type:
    """Return a class that is encoded like a message, but has fields of any type and passes the client's checks."""
    fields = [f"field{index}" for index in range(size)]
    return msgspec.defstruct("Unchecked", fields, bases=(msgspec.Struct, codec.Dispatchable), array_like=True, tag=tag)


def _plausible(rng: Random, name: str, kind: inspect.Type, now: int) -> object:
    """Return a value that is more likely than a random one to pass the checks of the field `name`."""
    if rng.random() < 0.9:
        match kind:
            case inspect.BytesType() if name.endswith("id"):
                return bytes([rng.randrange(8)]) * 16
            case inspect.BytesType():
                return USER_SPACE + b"k" + blob(rng, limit=2)
            case inspect.IntType():
                return now if name.endswith(("ts", "timestamp")) else rng.randrange(4)
            case inspect.VarTupleType():
                return tuple(_plausible(rng, name, kind.item_type, now) for _ in range(rng.randrange(3)))
            case inspect.TupleType():
                return tuple(_plausible(rng, name, each, now) for each in kind.item_types)
            case inspect.UnionType():
                return _plausible(rng, name, rng.choice(kind.types), now)
            case inspect.StructType():
                return kind.cls(**{each.name: _plausible(rng, each.name, each.type, now) for each in kind.fields})
    return typed(rng, kind)


def _request(rng: Random, cls: type, now: int) -> codec.Dispatchable:
    """Return a request that is usually well formed, and otherwise damaged or of a later release."""
    for _ in range(DRAWS_MAX):
        body = codec.encode(_plausible(rng, "", type_info(cls), now))
        with suppress(Malformed):
            codec.decode(body)
            break
    tag, *fields = read_any(body)
    match rng.randrange(10):
        case 0:
            tag = UNKNOWN_TAG
        case 1:
            fields.append(natural(rng))
        case 2 if fields:
            index = rng.randrange(len(fields))
            fields[index] = mutate_tree(rng, fields[index])
    return _unchecked_class(tag, len(fields))(*fields)


def _case(seed: int, now: int) -> tuple[str, codec.Dispatchable]:
    """Return a user and a request. Bytes that are no message would close the connection of the whole batch."""
    rng = Random(seed)
    cls = rng.choice(_request_classes())
    while True:
        request = _request(rng, cls, now)
        with suppress(Malformed):
            decode_request(codec.encode(request))
            return (ADMIN if cls.permission == "inspect" else APPLICATION), request


def _write_clock(db: argosy.Database) -> int:
    """Return the timestamp of a write, which no earlier request may have pushed into the future."""
    written_ts = db.put("clock", "")
    with db.snapshot() as snapshot:
        assert snapshot.get_versioned("clock")[1] == written_ts, "a snapshot misses an acknowledged write"
    return written_ts


def _send_batch(cluster: ProductionCluster, databases: dict[str, argosy.Database], seeds: Sequence[int]) -> list:
    """Send each case to the placement driver and to the only range, on every node. Returns the replies."""
    now = _write_clock(databases[APPLICATION])
    descriptor = cluster.ranges()[0].descriptor
    groups = ((PD_GROUP_ID, 0), (descriptor.group_id, descriptor.range_version))

    def perform(instruction):
        return (yield instruction)

    sends = {user: [] for user in databases}
    for seed in seeds:
        user, request = _case(seed, now)
        sends[user] += [Send(node, *group, request, REPLY_SECONDS) for node in cluster.slots for group in groups]
    replies = []
    for user, db in databases.items():
        replies += db.runner.run(perform(Gather(tuple(map(perform, sends[user])))))
    return replies


def run(seed: int, cases: int) -> Counter[str]:
    """Run the cases from `seed` on, and count the replies by class. Raises any failure."""
    replies: Counter[str] = Counter()
    with ProductionCluster(NODES) as cluster:
        cluster.start(is_sharded=False)  # Each random key must lie in the range that gets the request.
        with (
            argosy.connect(cluster.address(), tls_dir=cluster.checklist.tls_dir(ADMIN)) as admin,
            argosy.connect(cluster.address(), tls_dir=cluster.checklist.tls_dir(APPLICATION)) as application,
        ):
            for first in range(seed, seed + cases, BATCH_CASES):
                seeds = range(first, min(first + BATCH_CASES, seed + cases))
                batch = _send_batch(cluster, {ADMIN: admin, APPLICATION: application}, seeds)
                replies.update(type(reply).__name__ for reply in batch)
                cluster.monitor.check()
                if (done := seeds.stop - seed) % PROGRESS_CASES == 0:
                    click.echo(f"requests: {done:,} cases ...")
        cluster.wait_until_healthy()
        cluster.command("check")
    return replies


@click.command(context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
@click.option("--seed", type=click.IntRange(0), default=lambda: Random().randrange(10**9), help="Begin with this case.")
@click.option("--cases", type=click.IntRange(1), default=3_000, help="Send this many requests to each node.")
def main(seed: int, cases: int) -> None:
    """Send random requests to three real nodes. None may exit, report an internal error or fail a scrape."""
    click.echo(f"`python -m tests.fuzz.requests --seed {seed}` repeats these requests, but not their timing")
    replies = run(seed, cases)
    unanswered = replies.pop("NoneType", 0)
    click.echo(
        f"requests: passed, with {replies.total():,} replies of {len(replies)} kinds, and {unanswered:,} timeouts"
    )


if __name__ == "__main__":
    main()
