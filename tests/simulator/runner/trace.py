"""The trace of a simulation: one line per message or event, with its simulated time.

Frames are decoded only while a trace is enabled.

    12.3456 n1 → n3 Append g7 2→3 t4 prev=4@2 [5@2] commit=4       group 7, from replica 2 to replica 3, in term 4
    12.3461 c2 → n1 #33 ReadRequest g7 v2 ...                      request 33, sent with range version 2
    12.3467 n1 → c2 #33 = ReadResponse ...                         its reply
    12.3467   that frame is lost                                   a fault that affects the messages just above
    12.3600 n3 g7 follower t4 ⇨ candidate t5                       a role change
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from argosy.node.base.codec import Message, decode
from argosy.node.protocol.events import Frame, FrameKind
from argosy.node.raft.messages import Role, TraceFormat
from argosy.node.raft.rows import decode_row
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import USER_SPACE
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.testing.sim.network import (
    DROPPED,
    DUPLICATED,
    ENTRIES_DROPPED,
    REORDERED,
    RESET_BEFORE_REPLY,
    RPC_DELAYED,
    SUPPORT_DROPPED,
)
from argosy.testing.sim.world import SimProcess
from tests.simulator.runner.simulation import Simulation

TEXT_CHARS_MAX = 40  # per bytes value
ITEMS_MAX = 8  # per tuple
FRAME_FAULT_DESCRIPTIONS = {
    **dict.fromkeys((DROPPED, SUPPORT_DROPPED), "is lost"),
    **dict.fromkeys((REORDERED, RPC_DELAYED), "arrives late and out of order"),
    RESET_BEFORE_REPLY: "is lost, and its connection breaks",
    DUPLICATED: "arrives twice",
    ENTRIES_DROPPED: "loses its entries, if it has any",
}


def enable_trace(simulation: Simulation, write: Callable[[str], None], frames: bool = True) -> None:
    """Call `write` for every later event of the cluster and, if `frames` is set, for every message."""
    world = simulation.world
    roles: dict[tuple[str, int], str] = {}

    def note(text: str) -> None:
        write(f"{world.now:9.4f} {text}")

    def trace_frame(source: SimProcess, target: SimProcess, frame: Frame) -> None:
        for line in _format_frame(frame):
            note(f"{source.name} → {target.name} {line}")

    def trace_roles(process: SimNode, replicas: Sequence[Any]) -> None:
        for replica in replicas:
            role = f"{Role(replica.raft.role).name.lower()} t{replica.raft.term}"
            previous_role = roles.get((process.name, replica.group_id), "new")
            if role != previous_role:
                roles[process.name, replica.group_id] = role
                note(f"{process.name} g{replica.group_id} {previous_role} ⇨ {role}")

    simulation.cluster.log = note
    simulation.cluster.step_observers.append(trace_roles)
    if frames:
        world.network.on_frame = trace_frame
        world.network.on_frame_fault = lambda fault: note(f"  that frame {FRAME_FAULT_DESCRIPTIONS[fault]}")


def describe_replicas(cluster: SimCluster) -> Iterator[str]:
    """Yield one line with the current state of each replica."""
    for node in cluster.nodes:
        if not node.up:
            yield f"{node.name} is down"
            continue
        for group_id, replica in sorted(node.store.replicas.by_group.items()):
            raft = replica.raft
            role = f"{Role(raft.role).name.lower()}{' quiesced' if raft.quiesced else ''}"
            yield (
                f"{node.name} g{group_id} replica {replica.replica_id} {role} t{raft.term} {raft.configuration} "
                f"vote={raft.vote} leader={raft.leader} commit={raft.commit} last={raft.last_entry_id} "
                f"applied={raft.applied}"
            )


def _format_frame(frame: Frame) -> Iterator[str]:
    payload: Any = frame.payload
    match frame.kind:
        case FrameKind.RAFT:
            for row in payload:
                (group_id, source, target), message = row[1:4], decode_row(row)
                name, *rest = str(message).split(" ", 1)
                yield " ".join((name, f"g{group_id} {source}→{target} t{message.term}", *rest))
        case FrameKind.REQUESTS:
            for request_id, group_id, range_version, body in payload:
                name, *rest = format_value(decode(body)).split(" ", 1)
                yield " ".join((f"#{request_id}", name, f"g{group_id} v{range_version}", *rest))
        case FrameKind.REPLIES:
            for request_id, body in payload:
                yield f"#{request_id} = {format_value(decode(body))}"
        case FrameKind.SUPPORT:
            for body in payload:
                yield format_value(decode(body))
        case FrameKind.SNAPSHOT:
            group_id, source, target, chunk_index, rows, _ = payload
            suffix = ", the last" if chunk_index < 0 else ""
            yield f"Snapshot g{group_id} {source}→{target} chunk {chunk_index} of {len(rows)} bytes{suffix}"
        case _:
            yield FrameKind(frame.kind).name


def format_value(value: Any) -> str:
    """Format a value for the trace: keys as text, transaction ids and other bytes as hex, and long values shortened."""
    if isinstance(value, bytes):
        return _format_bytes(value)
    if isinstance(value, TraceFormat):
        return str(value)
    if isinstance(value, Message):
        return " ".join((type(value).__name__, *_format_fields(value)))
    if isinstance(value, (tuple, list)):
        ellipsis = (f"… {len(value)} in all",) if len(value) > ITEMS_MAX else ()
        return f"({', '.join((*map(format_value, value[:ITEMS_MAX]), *ellipsis))})"
    return f"{value:.4f}" if isinstance(value, float) else str(value)


def _format_fields(value: Any) -> Iterable[str]:
    for name, field_value in value.as_dict().items():
        if field_value is True:
            yield name
        elif field_value is not False and field_value is not None and field_value not in ((), b"", ""):
            inner = format_value(field_value)
            yield f"{name}=({inner})" if isinstance(field_value, Message) else f"{name}={inner}"


def _format_bytes(value: bytes) -> str:
    stripped = value[1:] if value.startswith(USER_SPACE) else value
    text = stripped.decode("ascii", "replace")
    if not text.isprintable() or not text.isascii():
        # A transaction id is shown as its generator and its counter (txn/client/commit/committer.py).
        is_txn_id = len(value) == TXN_ID_BYTES
        text = f"{value[:3].hex()}.{int.from_bytes(value[10:], 'big')}" if is_txn_id else value.hex()
    return text if len(text) <= TEXT_CHARS_MAX else f"{text[: TEXT_CHARS_MAX - 8]}…{text[-4:]} ({len(value)} bytes)"
