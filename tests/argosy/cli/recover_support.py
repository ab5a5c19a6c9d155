"""The helpers that test_recover.py shares with other tests."""

import shlex
import shutil
from collections.abc import Sequence
from pathlib import Path

import argosy
from argosy.node.base.codec import Message
from argosy.node.protocol.events import GroupRecord, LogRecord
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Configuration, Entry, EntryKind, Member
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.recovery import last_entry_id
from tests.argosy.backup.backup_support import ask

THREE_VOTERS = Configuration(2, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))
ROWS = {b"%03d" % number: b"value %d" % number for number in range(100)}
TERM = 50


def create_survivor(data: Path, *commands: Message) -> Path:
    """Create the data directory of the only survivor of three nodes. Its latest rows are only in its log."""
    with argosy.open(data.parent / "open") as db:
        for each in commands:
            ask(db, each)
        for key, value in ROWS.items():
            db[key] = value
        # Copy the directory as a power failure would leave it, before the rows are flushed to the state store.
        shutil.copytree(data.parent / "open", data)
    append(data, {0: [configuration()], 1: [configuration()]})
    return data


def configuration() -> Entry:
    return Entry(TERM, EntryKind.CONFIGURATION, encode_configuration(THREE_VOTERS))


def append(data: Path, added: dict[int, Sequence[Entry]]) -> None:
    log_store = LogStore(data / "journal", lambda _: None)
    logs = log_store.recover()
    records = [
        GroupRecord(group, (TERM, 0, logs[group].hard_state[2]), last_entry_id(logs[group]).index + 1, entries)
        for group, entries in added.items()
    ]
    log_store.submit(LogRecord(1, records))
    log_store.close()


def printed_commands(output: str, **placeholders: object) -> list[list[str]]:
    """Return the arguments of the indented `argosy` commands in some output, with their placeholders filled in."""
    lines = [shlex.split(each) for each in output.splitlines() if each.startswith("  ") and each.split()[0] == "argosy"]
    assert lines, f"no command was printed: {output}"
    return [[str(placeholders.get(word, word)) for word in words[1:]] for words in lines]
