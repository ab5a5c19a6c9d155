"""Log entries that a release has applied, each with the state before it and the rows that it produced.

One replica may apply an entry under that release and another under a later one, so the effect must never change. As a
pytest plugin, this module records an entry of each shape that the tests apply:

    pytest -p tests.compat.entries tests/ranges tests/txn tests/simulator tests/argosy
"""

import lzma
from collections import Counter
from itertools import islice
from pathlib import Path
from typing import NamedTuple

import cbor2
import pytest
from msgspec.structs import astuple

from argosy.node.base.codec import Message, decode_trusted
from argosy.node.raft.membership import decode_configuration, encode_configuration
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.state.state_machine import _ENTRY_HEADER, RangeStateMachine
from tests.compat import message_formats  # noqa: F401  # It imports every class that a log can hold.
from tests.ranges.support.fakes import FakeView, no_resolver, no_timestamp

PATH = Path(__file__).with_name("entries.cbor.xz")
ROWS_MAX = 100
BYTES_MAX = 20_000
TRIES_MAX = 300  # for each kind of command, because reading a range's rows costs more than applying an entry


class Entry(NamedTuple):
    """The state of a group, and the next entry of its log. Group 0 is the catalog."""

    group_id: int
    configuration: bytes
    state: bytes
    rows: tuple[tuple[bytes, bytes, bytes], ...]
    body: bytes

    def replay(self):
        """Apply the entry as a follower does. Returns the new state, the changed rows and the reply's tag."""
        view = FakeView()
        for row in self.rows:
            view.put(*row)
        before = dict(view.values)
        if self.group_id:
            machine = RangeStateMachine(self.group_id, view, self.state, no_resolver, no_timestamp)
        else:
            machine = ClusterCatalog(view)
        machine.configuration = decode_configuration(self.configuration)
        reply = machine.apply(self.body, None).reply
        changed = sorted(key for key in before | view.values if before.get(key) != view.values.get(key))
        tag = reply.__struct_config__.tag if isinstance(reply, Message) else None
        return machine.encode_state(), tuple((*key, view.values.get(key)) for key in changed), tag


def command_of(group_id, body):
    offset = _ENTRY_HEADER.size + 8 * _ENTRY_HEADER.unpack_from(body)[3] if group_id else 0
    return decode_trusted(body[offset:])


def load():
    """Return the recorded effect of each entry."""
    pairs = cbor2.loads(lzma.decompress(PATH.read_bytes()), immutable=True) if PATH.exists() else ()
    return {Entry(*entry): effect for entry, effect in pairs}


def _kind(value):
    """Return the tags in a command, and which of its fields are set."""
    if isinstance(value, Message):
        return value.__struct_config__.tag, *map(_kind, astuple(value))
    if isinstance(value, tuple) and any(isinstance(each, Message) for each in value):
        return frozenset(each.__struct_config__.tag for each in value if isinstance(each, Message))
    return bool(value)


def _shape(entry, effect):
    state, changed, reply = effect
    changes = frozenset(value is None for *_, value in changed)
    return _kind(command_of(entry.group_id, entry.body)), state == entry.state, changes, reply


def _entry_before(machine, body):
    group_id = getattr(machine, "group_id", 0)
    view = machine.mvcc.view if group_id else machine._storage._view
    rows = tuple(tuple(map(bytes, row)) for row in islice(view.scan(*machine.span()), ROWS_MAX + 1))
    if len(rows) > ROWS_MAX or len(body) + sum(len(part) for row in rows for part in row) > BYTES_MAX:
        return None
    return Entry(group_id, encode_configuration(machine.configuration), machine.encode_state(), rows, bytes(body))


@pytest.fixture(scope="session", autouse=True)
def _record_entries():
    effects, tries, found = load(), Counter(), []
    shapes = {_shape(*pair) for pair in effects.items()}

    def recording(apply):
        def record_and_apply(machine, body, request):
            command = command_of(getattr(machine, "group_id", 0), body)
            if not type(command).__module__.startswith("tests.") and tries[kind := _kind(command)] < TRIES_MAX:
                entry = _entry_before(machine, body)
                tries[kind] += 1 if entry else 0.1
                found.append(entry)
            return apply(machine, body, request)

        return record_and_apply

    with pytest.MonkeyPatch.context() as patch:
        for cls in (RangeStateMachine, ClusterCatalog):
            patch.setattr(cls, "apply", recording(cls.apply))
        yield
    for entry in dict.fromkeys(filter(None, found)):
        try:
            effect = entry.replay()
        except AssertionError:  # The test has broken an invariant on purpose.
            continue
        if (shape := _shape(entry, effect)) not in shapes:
            shapes.add(shape)
            effects[entry] = effect
    PATH.write_bytes(lzma.compress(cbor2.dumps(list(effects.items()))))
