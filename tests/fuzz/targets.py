"""The fuzz targets. Each runs one case: valid input must round-trip, and damaged input may raise only one error.

Where a decoder reads from the network, the damaged input gets a correct checksum, because a faulty peer can compute
one. Stored SQL rows and MVCC keys are covered by the checksum of their row, so only valid input reaches their decoders.
"""

import shutil
from collections.abc import Callable
from contextlib import closing, suppress
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import cache
from pathlib import Path
from random import Random
from struct import unpack_from
from typing import Any
from zlib import crc32

from msgspec import inspect

from argosy.node.base import codec
from argosy.node.base.errors import DiskError, Malformed
from argosy.node.protocol.events import FrameKind, GroupRecord, Hello, PeerRole
from argosy.node.raft import messages as raft
from argosy.node.raft.rows import decode_row, encode_row
from argosy.node.raftstore.inbox import check_raft_rows
from argosy.node.storage.disk.lmdb_pages import BRANCH, HEADER_BYTES, LEAF, META_BYTES, CorruptPageError, check_pages
from argosy.node.storage.log.batch import LogBatch, encode_group_records
from argosy.node.storage.log.record import GroupHeader, decode_record, encode_record, make_entry_run, record_key
from argosy.node.storage.log.wal import PAGE_BYTES, WriteAheadLog
from argosy.node.storage.state.compressed_chunks import compress_chunk
from argosy.node.storage.state.writer_process import decode_chunk, encode_chunk
from argosy.node.transport import frame, handshake
from argosy.ranges.base import keys
from argosy.runtime.preload import load_node
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Field
from argosy.sql.storage.key_encoding import encode_tuple, prefix_end
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.row_encoding import row_layout
from tests.fuzz import etcd_targets, lmdb_files, postgres_wire
from tests.fuzz.inputs import blob, mutate, mutate_tree, natural, plain, several, text, typed
from tests.fuzz.postgres_sql import postgres_sql

# A target takes the case's random source and a scratch directory that all cases of a run share.
Target = Callable[[Random, Path], None]
type_info = cache(inspect.type_info)
read_any = codec.typed_decoder(Any)


def with_checksum(body: bytes) -> bytes:
    return crc32(body).to_bytes(4, "big") + body


def entries(rng: Random, min_count: int = 0) -> list[raft.Entry]:
    terms = sorted(natural(rng) for _ in range(rng.randint(min_count, 4)))
    return [raft.Entry(term, int(rng.choice(list(raft.EntryKind))), blob(rng)) for term in terms]


def plain_values(rng: Random, _: Path) -> None:
    value = plain(rng, depth=5)
    assert codec.decode_plain(codec.encode_plain(value)) == value
    with suppress(Malformed):
        codec.decode_plain(mutate(rng, codec.encode_plain(value)))
    assert read_any(codec.encode(value)) == _as_lists(value)
    with suppress(Malformed):
        read_any(mutate(rng, codec.encode(value)))


def _as_lists(value: Any) -> Any:
    return [_as_lists(each) for each in value] if type(value) is tuple else value


def frames(rng: Random, _: Path) -> None:
    kinds = rng.choices([each for each in FrameKind if each is not FrameKind.FRAGMENT], k=rng.randint(1, 3))
    sent = [
        (kind, typed(rng, type_info(frame.PAYLOAD_SCHEMAS[kind])) if kind in frame.PAYLOAD_SCHEMAS else plain(rng))
        for kind in kinds
    ]
    stream = b"".join(frame.encode_frame(kind, payload) for kind, payload in sent)
    assert _feed_in_parts(rng, stream) == sent
    with suppress(Malformed):
        assert all(each in sent for each in _feed_in_parts(rng, mutate(rng, stream)))
    kind, payload = sent[0]
    fragment, _ = frame.encode_fragment(kind, memoryview(frame.encode_payload(kind, payload)))
    body = mutate(rng, fragment[frame.HEADER.size :])
    with suppress(Malformed):
        header = frame.HEADER.pack(frame.VERSION, FrameKind.FRAGMENT, len(body), crc32(body, FrameKind.FRAGMENT))
        _feed_in_parts(rng, header + body)
    for body in (
        mutate(rng, frame.encode_payload(kind, payload)),
        frame.encode_payload(kind, mutate_tree(rng, payload)),
    ):
        with suppress(Malformed):
            _feed_in_parts(rng, frame.HEADER.pack(frame.VERSION, kind, len(body), crc32(body, kind)) + body)


def _feed_in_parts(rng: Random, stream: bytes) -> list[tuple[int, Any]]:
    decoder = frame.FrameDecoder()
    cuts = sorted(rng.randint(0, len(stream)) for _ in range(rng.randrange(5)))
    parts = (stream[start:end] for start, end in zip([0, *cuts], [*cuts, len(stream)], strict=True))
    return [each for part in parts for each in decoder.feed(part)]


@cache
def _message_classes() -> list[type]:
    load_node()
    classes, pending = set(), [codec.Message]
    while pending:
        subclasses = pending.pop().__subclasses__()
        classes.update(subclasses)
        pending += subclasses
    return sorted(classes, key=lambda cls: (cls.__module__, cls.__qualname__))


def messages(rng: Random, _: Path) -> None:
    message = typed(rng, type_info(rng.choice(_message_classes())))
    body = codec.encode(message)
    assert repr(codec.decode_trusted(body)) == repr(message)  # NaN is not equal to itself
    for damaged in (body, mutate(rng, body), codec.encode(mutate_tree(rng, read_any(body)))):
        for decode in (codec.decode, codec.decode_trusted):
            with suppress(Malformed):
                assert isinstance(decode(damaged), codec.Message)


def raft_rows(rng: Random, _: Path) -> None:
    def members() -> tuple[raft.Member, ...]:
        return several(rng, lambda: raft.Member(rng.getrandbits(16), rng.getrandbits(16)))

    term, one, two, position = natural(rng), natural(rng), natural(rng), raft.EntryId(natural(rng), natural(rng))
    flags = rng.random() < 0.5, rng.random() < 0.5
    choices = (
        raft.VoteRequest(term, position, *flags),
        raft.VoteReply(term, *flags),
        raft.Append(term, position, tuple(entries(rng)), one),
        raft.AppendReply(term, one, two),
        raft.AppendReject(term, one, position, two),
        raft.Heartbeat(term, one, two),
        raft.HeartbeatReply(term, one, two),
        raft.SnapshotOffer(term, position, raft.Configuration(7, 9, members(), members(), members())),
        raft.Quiesce(term, one),
        *(cls(term) for cls in (raft.TimeoutNow, raft.SteppedDown, raft.ProbeLeader)),
    )
    route, sent = (natural(rng), natural(rng), natural(rng)), rng.choice(choices)
    row = encode_row(*route, sent)
    body = frame.encode_payload(FrameKind.RAFT, (row,))
    assert [(each[1:4], decode_row(each)) for each in frame.decode_payload(FrameKind.RAFT, body)] == [(route, sent)]
    for rows in ((mutate_tree(rng, row),), ((rng.randrange(14), *row[1:]),), None):
        with suppress(Malformed):
            damaged = frame.encode_payload(FrameKind.RAFT, rows) if rows else mutate(rng, body)
            for each in check_raft_rows(frame.decode_payload(FrameKind.RAFT, damaged)):
                decode_row(each)


def handshakes(rng: Random, _: Path) -> None:
    own = Hello(PeerRole.NODE, b"c" * 16, 1, 1, "127.0.0.1:1", ())
    routes = several(rng, lambda: (natural(rng), text(rng)))
    cluster = rng.choice((own.cluster, b"", rng.randbytes(16)))
    sent = Hello(
        rng.choice(list(PeerRole)), cluster, rng.randrange(4), natural(rng), text(rng), routes, rng.randrange(3)
    )
    row = handshake.encode_hello(sent)
    body = frame.encode_payload(FrameKind.HELLO, row)
    assert handshake.decode_hello(frame.decode_payload(FrameKind.HELLO, body)) == sent
    for damaged in (mutate(rng, body), frame.encode_payload(FrameKind.HELLO, mutate_tree(rng, row))):
        with suppress(Malformed):
            if (hello := handshake.decode_hello(frame.decode_payload(FrameKind.HELLO, damaged))) is not None:
                handshake.check_handshake(own, hello, rng.random() < 0.5, rng.randrange(3))
                handshake.is_misdirected(own, hello)


def wal_file(rng: Random, scratch: Path) -> None:
    """A damaged WAL yields a prefix of its records, or is refused."""
    store_id, written = rng.randbytes(16), []
    with closing(WriteAheadLog(scratch, store_id, 16 * PAGE_BYTES, must_exist=False)) as wal:
        assert list(wal.read(0)) == []
        for _ in range(rng.randint(1, 3)):
            records = [blob(rng, 3000) for _ in range(rng.randint(1, 3))]
            assert wal.append(2 * len(written) + 2, records)
            written += records

    def read() -> list[bytes]:
        with closing(WriteAheadLog(scratch, store_id, 0, must_exist=True)) as wal:
            return [record for _, record in wal.read(0)]

    assert read() == written
    stored = (scratch / "front").read_bytes()
    for _ in range(20):
        start = rng.randrange(5) * PAGE_BYTES
        end = start + rng.choice((60, 200, PAGE_BYTES))
        (scratch / "front").write_bytes(stored[:start] + mutate(rng, stored[start:end]) + stored[end:])
        with suppress(DiskError):
            recovered = read()
            assert recovered == written[: len(recovered)]


def wal_records(rng: Random, _: Path) -> None:
    def record(group: int) -> GroupRecord:
        hard_state, base = (natural(rng), natural(rng), natural(rng)), (natural(rng), natural(rng))
        return GroupRecord(group, rng.choice((hard_state, None)), natural(rng), entries(rng), rng.choice((base, None)))

    groups = [record(group) for group in range(rng.randint(1, 3))]
    body, batch = encode_group_records(groups), LogBatch({})
    batch.add_record(2, body)
    assert batch.items() == groups
    for damaged in (mutate(rng, body), codec.encode(mutate_tree(rng, read_any(body)))):
        with suppress(DiskError):
            batch = LogBatch({})
            batch.add_record(2, damaged)
            batch.apply_to({})


def log_records(rng: Random, _: Path) -> None:
    number, runs = natural(rng), several(rng, lambda: entries(rng, min_count=1))
    headers = list(several(rng, lambda: GroupHeader(*(natural(rng) for _ in range(8)), rng.random() < 0.5)))
    entry_runs = [make_entry_run(natural(rng), natural(rng), natural(rng), run) for run in runs]
    key, stored = record_key(number), encode_record(number, headers, entry_runs)
    assert decode_record(key, stored) == (headers, entry_runs)
    assert tuple(entry_run.entries() for entry_run in decode_record(key, stored)[1]) == runs
    with suppress(DiskError):
        assert decode_record(key, mutate(rng, stored)) == (headers, entry_runs)
    for body in (mutate(rng, stored[4:]), codec.encode_plain(mutate_tree(rng, codec.decode_plain(stored[4:])))):
        with suppress(DiskError):
            decode_record(key, with_checksum(body))


def snapshot_chunks(rng: Random, _: Path) -> None:
    row_keys = tuple(sorted({b"m" + blob(rng) for _ in range(rng.randrange(5))}))
    columns = bytes(rng.randrange(len(key)) for key in row_keys), row_keys, tuple(blob(rng) for _ in row_keys)
    chunk = encode_chunk(*columns)
    if len(row_keys) % 2:
        chunk = compress_chunk(chunk)
    assert decode_chunk(chunk, b"m", b"n") == columns
    with suppress(Malformed):
        assert decode_chunk(mutate(rng, chunk), b"m", b"n") == columns
    for body in (mutate(rng, chunk[4:]), codec.encode(mutate_tree(rng, columns))):
        with suppress(Malformed):
            lengths, decoded_keys, values = decode_chunk(with_checksum(body), b"m", b"n")
            assert len(lengths) == len(decoded_keys) == len(values)
            assert all(b"m" <= key < b"n" for key in decoded_keys)


def mvcc_keys(rng: Random, _: Path) -> None:
    """Rows sort by key, and within a key from the newest version to the oldest."""
    key = blob(rng)
    low, high = sorted((key, mutate(rng, key)))
    older, newer = sorted((natural(rng), rng.getrandbits(64)))
    assert [keys.decode_key(keys.encode_key(each)) for each in (low, high)] == [low, high]
    assert keys.version_commit_ts(keys.version_suffix(newer)) == newer
    assert keys.INTENT_SUFFIX < keys.version_suffix(newer) <= keys.version_suffix(older)
    assert keys.encode_key(low) + keys.version_suffix(older) < keys.encoded_key_end(keys.encode_key(low))
    assert low == high or keys.encoded_key_end(keys.encode_key(low)) <= keys.encode_key(high)
    assert "\x1b" not in keys.format_range_key(high)


def _sql_value(rng: Random, kind: Type) -> Any:
    sign = rng.choice((1, -1))
    timestamp = datetime.min + rng.choice((0, 1, rng.random())) * timedelta(days=3_652_058, microseconds=999_999)
    values = {
        Type.BOOLEAN: sign > 0,
        Type.INTEGER: rng.choice((natural(rng), -natural(rng), -natural(rng) - 1)),
        Type.REAL: sign * rng.choice((0.0, 5e-324, rng.random(), float(natural(rng)), 1.7e308)),
        Type.NUMERIC: Decimal(f"{sign * rng.choice((natural(rng), 10, 100, 10**38 - 1))}e{rng.randint(-3, 3)}"),
        Type.TEXT: text(rng),
        Type.BLOB: blob(rng),
        Type.DATE: date.fromordinal(timestamp.toordinal()),
        Type.TIMESTAMP: timestamp,
    }
    return None if rng.random() < 0.15 else values[kind]


def _sql_types(rng: Random, limit: int) -> tuple[Type, ...]:
    kinds = (Type.BOOLEAN, Type.INTEGER, Type.REAL, Type.NUMERIC, Type.TEXT, Type.BLOB, Type.DATE, Type.TIMESTAMP)
    return tuple(rng.choices(kinds, k=rng.randint(1, limit)))


def sql_keys(rng: Random, _: Path) -> None:
    """Encoded keys compare like their values, with NULL first. Keys are never decoded."""
    types = _sql_types(rng, 3)
    one = [_sql_value(rng, kind) for kind in types]
    other = [value if rng.random() < 0.5 else _sql_value(rng, kind) for kind, value in zip(types, one, strict=True)]
    left, right = ([(value is not None, value) for value in row] for row in (one, other))
    assert (left < right) == (encode_tuple(one) < encode_tuple(other))
    assert (left == right) == (encode_tuple(one) == encode_tuple(other))
    prefix = encode_tuple(one[:1])
    assert (left[0] == right[0]) == (prefix <= encode_tuple(other) < prefix_end(prefix))


def sql_rows(rng: Random, _: Path) -> None:
    types = _sql_types(rng, 20)
    row = [_sql_value(rng, kind) for kind in types]
    wanted = rng.sample(range(len(types)), rng.randint(1, len(types)))
    fields = [Field(f"c{position}", types[position], True, position=position) for position in wanted]
    (decoded,) = compile_decoder(row_layout(types), fields, None)([(b"", row_layout(types).encode(row))], ())
    assert repr(decoded) == repr(tuple(row[position] for position in wanted))


def lmdb_histories(rng: Random, scratch: Path) -> None:
    """The page check accepts every file that LMDB writes."""
    directory = scratch / "history"
    shutil.rmtree(directory, ignore_errors=True)
    with closing(lmdb_files.start_history(directory, rng, rng.choice((10, 100, 600)))) as history:
        for _ in range(40):
            check_pages(directory / "data.mdb", check_leaves=False)
            check_pages(directory / "data.mdb", check_leaves=True)
            history.commit()


@cache
def _healthy_file(seed: int, scratch: Path) -> tuple[bytes, int, list[lmdb_files.Contents]]:
    """Return a file, its page size, and the contents of the two snapshots that its meta pages describe."""
    directory = scratch / f"healthy{seed}"
    with closing(lmdb_files.start_history(directory, Random(seed), 60)) as history:
        snapshots = [history.contents]
        for _ in range(25):
            history.commit()
            snapshots += [history.contents] if history.contents != snapshots[-1] else []
    stored = (directory / "data.mdb").read_bytes()
    return stored, unpack_from("=I", stored, 40)[0], snapshots[-2:]


def _structural_offset(rng: Random, stored: bytes, page_bytes: int) -> int:
    """Choose a byte of the file. Most choices hit a meta page, a page header or a node, and not a value."""
    if rng.random() < 0.15:
        return rng.randrange(2) * page_bytes + rng.randrange(META_BYTES)
    page = rng.randrange(len(stored) // page_bytes) * page_bytes
    flags, lower = unpack_from("=HH", stored, page + 10)
    if flags not in (BRANCH, LEAF) or not HEADER_BYTES < lower < page_bytes or rng.random() < 0.3:
        return page + rng.randrange(rng.choice((HEADER_BYTES, 40, page_bytes)))
    (node,) = unpack_from("=H", stored, page + rng.randrange(HEADER_BYTES, lower, 2))
    return page + min(page_bytes - 1, node + rng.randrange(rng.choice((8, 16, 64))))


def _passes(directory: Path, stored: bytes) -> bool:
    directory.mkdir(exist_ok=True)
    (directory / "data.mdb").write_bytes(stored)
    with suppress(CorruptPageError):
        check_pages(directory / "data.mdb", check_leaves=False)
    with suppress(CorruptPageError):
        check_pages(directory / "data.mdb", check_leaves=True)
        return True
    return False


def lmdb_bit_flips(rng: Random, scratch: Path) -> None:
    """If a file with one flipped bit passes the page check, LMDB can read, search and write it."""
    stored, page_bytes, snapshots = _healthy_file(rng.randrange(8), scratch)
    damaged = bytearray(stored)
    offset = _structural_offset(rng, stored, page_bytes)
    damaged[offset] ^= 1 << rng.randrange(8)
    if _passes(scratch / "flipped", damaged):
        # One bit of a transaction id can select the previous snapshot, which is valid in itself.
        in_transaction_id = offset < 2 * page_bytes and offset % page_bytes >= META_BYTES - 8
        lmdb_files.assert_usable(scratch / "flipped", rng, snapshots if in_transaction_id else snapshots[-1:])


def lmdb_garbage(rng: Random, scratch: Path) -> None:
    """The page check raises only `CorruptPageError`, whatever the file holds."""
    stored, page_bytes, _ = _healthy_file(rng.randrange(8), scratch)
    damaged = bytearray(stored)
    for _ in range(rng.choice((1, 3, 30))):
        offset = _structural_offset(rng, stored, page_bytes)
        source = _structural_offset(rng, stored, page_bytes)
        patch = rng.choice((rng.randbytes(2), b"\xff" * 8, bytes(8), stored[source : source + page_bytes]))
        damaged[offset : offset + len(patch)] = patch
    _passes(scratch / "garbage", damaged[: rng.randrange(len(damaged))] if rng.random() < 0.1 else damaged)


TARGETS: dict[str, Target] = {
    target.__name__.replace("_", "-"): target
    for target in (
        plain_values,
        frames,
        messages,
        raft_rows,
        handshakes,
        wal_file,
        wal_records,
        log_records,
        snapshot_chunks,
        mvcc_keys,
        sql_keys,
        sql_rows,
        postgres_sql,
        postgres_wire.postgres_messages,
        postgres_wire.postgres_values,
        lmdb_histories,
        lmdb_bit_flips,
        lmdb_garbage,
        etcd_targets.grpc_connections,
        etcd_targets.json_connections,
        etcd_targets.etcd_messages,
    )
}
