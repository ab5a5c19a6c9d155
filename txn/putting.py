"""What a one-shot put does where it lands (C2a): its checks, in their order.

Apart from the messages that bring puts (txn/puts.py), since those are never compiled. Does not own rows
(ranges/mvcc.py) nor leader memory (ranges/floors.py). Read next: txn/puts.py.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from node.machine import Answer, Applied, Proposal, Request, Wait
from ranges.config import ID_BYTES
from ranges.keys import TIMESTAMP_MAX, head
from ranges.machine import RangeMachine, stamp
from ranges.mvcc import intent_from
from txn.intents import locked
from txn.replies import Committed, IsAborted, Pushed, TooOld


def admit(
    machine: RangeMachine, request: Request, born: int, key: bytes, joins: Callable[[Sequence[Any]], tuple[bytes, Any]]
) -> Proposal | Answer | Wait:
    """F4 by `born`, C6, C_k; S and A are the request's tick."""
    tick = request.tick
    if born <= machine.closed and machine.closed:
        return Answer(TooOld(tick))
    row, newest = machine.rows.standing(head(key))
    if row is not None:
        return machine.wait_settled(intent_from(key, row))
    memory = machine.leading
    commit = memory.choose(key, tick, tick, newest)
    if not commit:
        return Answer(Pushed())
    memory.register(key, commit)
    return Proposal(stamp(request.span, commit, tick), joins)


def apply(
    machine: RangeMachine, name: bytes, born: int, key: bytes, value: bytes | None, commit: int, tick: int
) -> Applied:
    """A put that is alone in its entry."""
    found = _apply(machine, name, born, key, value, commit, None)
    return Applied(Committed(found) if found else TooOld(tick)) if isinstance(found, int) else found


def apply_all(
    machine: RangeMachine,
    ids: bytes,
    borns: Sequence[int],
    commits: Sequence[int],
    keys: Sequence[bytes],
    values: Sequence[bytes | None],
) -> Applied:
    """Each by itself. The reply holds for each the C at which it stands, 0 if it is too old, or why not."""
    writers = _writers(machine, borns, keys)
    said: list[Any] = []
    waits: dict[int, Wait] = {}
    for key, value, born, chosen in zip(keys, values, borns, commits, strict=True):
        place = len(said)
        name = ids[place * ID_BYTES : (place + 1) * ID_BYTES]
        found = _apply(machine, name, born, key, value, chosen, writers.get(key))
        if isinstance(found, int):
            said.append(found)
        else:
            said.append(found.reply)
            if found.wait is not None:
                waits[place] = found.wait
    return Applied(said, waits=waits)


def _writers(machine: RangeMachine, borns: Sequence[int], keys: Sequence[bytes]) -> dict[bytes, dict[bytes, int]]:
    """One look for all puts of a key: the more clients put it, the more versions has each to look through."""
    if len(set(keys)) == len(keys):
        return {}
    several = {key for key, count in Counter(keys).items() if count > 1}
    least = min([born for key, born in zip(keys, borns, strict=True) if key in several], default=0)
    return {key: machine.rows.writers(head(key), max(least, machine.closed)) for key in several}


def _apply(
    machine: RangeMachine,
    name: bytes,
    born: int,
    key: bytes,
    value: bytes | None,
    commit: int,
    writers: dict[bytes, int] | None,
) -> int | Applied:
    """C2's checks in their order, where V is empty: the C at which the put stands, 0 if it is too old, or why not.

    `writers` are the attempts whose versions were looked at already: all from `born` on.
    """
    if born <= machine.closed and machine.closed:
        return 0
    rows, escaped = machine.rows, head(key)
    own, barred, row, newest = rows.survey(escaped, name, born if writers is None else TIMESTAMP_MAX + 1)
    if writers is not None:
        own = writers.get(name, 0)
    if own:
        return own
    if barred:
        return Applied(IsAborted())
    if row is not None:
        return locked(machine, intent_from(key, row))
    if newest >= commit:
        return Applied(Pushed())
    rows.put_version(escaped, commit, name, value)
    if writers is not None:
        writers[name] = commit
    return commit
