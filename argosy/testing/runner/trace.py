"""Everything that is said in a simulation, one line each in arrow notation, with its simulated time.

Owns how a frame, a change of roles and the state at the end are written down; decodes only what somebody wants to
read. Does not own what happens. Read next: argosy/testing/runner/simulation.py.

    12.3456 n1 → n3 Append g7 2→3 t4 base=4@2 [5@2] commit=4       group 7, from replica 2 to replica 3, in term 4
    12.3461 c2 → n1 #33 Read g7 v2 keys=(account-09) at=0          copy 33 of a request, under span version 2
    12.3467 n1 → c2 #33 = Values at=2293760 values=(45)            its reply
    12.3467   that frame is lost                                   what a fault does to the messages just above
    12.3600 n3 g7 follower t4 ⇨ candidate t5
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from argosy.node.base.codec import Message, decode
from argosy.node.protocol.events import Frame, FrameKind
from argosy.node.protocol.raft_codec import decode_raft_row
from argosy.node.raft.messages import Role, TraceFormat
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import USER_SPACE
from argosy.testing.runner.simulation import Simulation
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

TEXT_CHARS_MAX = 40  # of one bytes value
ITEMS_MAX = 8  # of one tuple
FRAME_FAULT_DESCRIPTIONS = {
    **dict.fromkeys((DROPPED, SUPPORT_DROPPED), "is lost"),
    **dict.fromkeys((REORDERED, RPC_DELAYED), "comes late, and out of order"),
    RESET_BEFORE_REPLY: "is lost, and its link breaks",
    DUPLICATED: "comes twice",
    ENTRIES_DROPPED: "loses its entries, if it has any",
}


def enable_trace(simulation: Simulation, write: Callable[[str], None], frames: bool = True) -> None:
    """From now on write every event of the cluster, and every message if `frames`."""
    world = simulation.world
    roles: dict[tuple[str, int], str] = {}

    def note(text: str) -> None:
        write(f"{world.now:9.4f} {text}")

    def watch(source: SimProcess, target: SimProcess, frame: Frame) -> None:
        for line in _format_frame(frame):
            note(f"{source.name} → {target.name} {line}")

    def look(process: SimNode, groups: Sequence[Any]) -> None:
        for group in groups:
            role = f"{Role(group.raft.role).name.lower()} t{group.raft.term}"
            before = roles.get((process.name, group.group_id), "new")
            if role != before:
                roles[process.name, group.group_id] = role
                note(f"{process.name} g{group.group_id} {before} ⇨ {role}")

    simulation.cluster.log = note
    simulation.cluster.step_observers.append(look)
    if frames:
        world.network.on_frame = watch
        world.network.on_frame_fault = lambda fault: note(f"  that frame {FRAME_FAULT_DESCRIPTIONS[fault]}")


def describe_replicas(cluster: SimCluster) -> Iterator[str]:
    """One line for each replica as it is now."""
    for node in cluster.nodes:
        if not node.up:
            yield f"{node.name} is down"
            continue
        for group_id, replica in sorted(node.store.replicas.by_group.items()):
            raft = replica.raft
            role = f"{Role(raft.role).name.lower()}{' asleep' if raft.quiesced else ''}"
            shown = f"{raft.configuration} vote={raft.vote} leader={raft.leader} commit={raft.commit} last={raft.last_entry_id}"
            yield f"{node.name} g{group_id} replica {replica.replica_id} {role} t{raft.term} {shown} applied={raft.applied}"


def _format_frame(frame: Frame) -> Iterator[str]:
    payload: Any = frame.payload
    match frame.kind:
        case FrameKind.RAFT:
            for group_id, source, target, message in map(decode_raft_row, payload):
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
            more = ", the last" if chunk_index < 0 else ""
            yield f"Snapshot g{group_id} {source}→{target} chunk {chunk_index} of {len(rows)} bytes{more}"
        case _:
            yield FrameKind(frame.kind).name


def format_value(value: Any) -> str:
    """A value as one reads it: keys as text, names of attempts and other bytes as hex, long ones cut short."""
    if isinstance(value, bytes):
        return _format_bytes(value)
    if isinstance(value, TraceFormat):
        return str(value)
    if isinstance(value, Message):
        return " ".join((type(value).__name__, *_format_fields(value)))
    if isinstance(value, tuple | list):
        more = (f"… {len(value)} in all",) if len(value) > ITEMS_MAX else ()
        return f"({', '.join((*map(format_value, value[:ITEMS_MAX]), *more))})"
    return f"{value:.4f}" if isinstance(value, float) else str(value)


def _format_fields(value: Any) -> Iterable[str]:
    for name, found in value.as_dict().items():
        if found is True:
            yield name
        elif found is not False and found is not None and found not in ((), b"", ""):
            inner = format_value(found)
            yield f"{name}=({inner})" if isinstance(found, Message) else f"{name}={inner}"


def _format_bytes(value: bytes) -> str:
    shown = value[1:] if value.startswith(USER_SPACE) else value
    text = shown.decode("ascii", "replace")
    if not text.isprintable() or not text.isascii():
        name = len(value) == TXN_ID_BYTES  # whose name, and the how manieth (txn/client/committer.py:TxnIdGenerator)
        text = f"{value[:3].hex()}.{int.from_bytes(value[10:], 'big')}" if name else value.hex()
    return text if len(text) <= TEXT_CHARS_MAX else f"{text[: TEXT_CHARS_MAX - 8]}…{text[-4:]} ({len(value)} bytes)"
