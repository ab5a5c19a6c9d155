"""Every recorded log entry has the effect that it had in the release that applied it."""

import pytest

from tests.compat import entries
from tests.compat.message_formats import message_classes

pytestmark = pytest.mark.quick
EFFECTS = entries.load()
WITHOUT_STORED_EFFECT = ("CheckpointLeases", "EndSurvey")  # The second needs the memory of a `BeginSurvey`.
LOGGED_AS_PLAIN = {"LockedCommit", "CheckedPrewrite"}  # Their leader logs the plain command inside them.


def test_every_loggable_class_has_an_entry_that_changes_its_group():
    recorded = set()
    for entry, (state, rows, _) in EFFECTS.items():
        cls = type(entries.command_of(entry.group_id, entry.body))
        if rows or state != entry.state or cls.__name__ in WITHOUT_STORED_EFFECT:
            recorded.add(cls)
    loggable = {cls for cls in message_classes() if cls.kind == "command" or hasattr(cls, "split_results")}
    assert {cls.__name__ for cls in loggable - recorded} == LOGGED_AS_PLAIN, (
        "record them with the plugin in tests/compat/entries.py"
    )


def test_entries_have_their_recorded_effects():
    for entry, effect in EFFECTS.items():
        assert entry.replay() == effect, entries.command_of(entry.group_id, entry.body)
