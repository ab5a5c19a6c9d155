"""The shortcuts of a node's event loop and storage."""

from tests.shortcuts.hooks import Shortcut, declining, dict_cache

READER = "node.storage.state.reader:StateReader"

SHORTCUTS = (
    Shortcut(
        "local-reads",
        "The lease check, the timestamp and the read happen in one step.",
        "gets",
        declining("node.raftstore.local_reads:LocalReader.try_read"),
    ),
    dict_cache(
        "seeks",
        "The row before a seek stays intact during a read transaction.",
        "gets",
        f"{READER}._seek",
        lambda reader, cursor, target: (reader._seek_cache, target),
        f"{READER}._seek_cache",
    ),
)
