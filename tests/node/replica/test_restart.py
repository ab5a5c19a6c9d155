"""Restart of a replica from disk, and the replay of a split: terms, votes and configurations stay as they were."""

from argosy.node.protocol.events import LogSynced, RecoveredLog
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.protocol.state_machine import StartGroup
from argosy.node.raft.membership import EMPTY_CONFIGURATION, encode_configuration
from argosy.node.raft.messages import AppendReply, Configuration, Entry, EntryId, EntryKind, Member
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from tests.node.raftstore.store_support import GROUP, TWO_VOTERS, Node, sent_raft_messages


def test_term_taken_from_log_base_is_persisted_before_replying():
    node = Node(g5=RecoveredLog((0, 0, INITIAL_ENTRY_ID.index), INITIAL_ENTRY_ID))
    assert not sent_raft_messages(node.append(INITIAL_ENTRY_ID)), "the term is not durable yet"
    (persisted,) = node.first.record.groups
    assert (persisted.group_id, persisted.hard_state, persisted.base) == (
        GROUP,
        (INITIAL_ENTRY_ID.term, 0, INITIAL_ENTRY_ID.index),
        None,
    )
    assert [type(each) for each in sent_raft_messages(node.step(LogSynced(node.first.record.sequence)))] == [
        AppendReply
    ]


def test_replayed_entries_see_the_applied_configuration_and_not_a_later_one():
    later = encode_configuration(Configuration(2, 4, TWO_VOTERS.voters, (), (Member(3, 3),)))
    entries = [Entry(1, EntryKind.COMMAND, b"split"), Entry(1, EntryKind.CONFIGURATION, later)]
    replica = Node(g5=RecoveredLog((1, 0, 1), INITIAL_ENTRY_ID, entries)).store.replicas.by_group[GROUP]
    assert replica.machine.configuration == TWO_VOTERS != replica.raft.configuration


def split_off(node: Node, group_id: int):
    """Apply a split of `GROUP`, and return the Raft core of its right side."""
    replicas = node.store.replicas
    replicas.apply_split(replicas.by_group[GROUP], StartGroup(group_id, 0, encode_configuration(TWO_VOTERS), b"echo"))
    return replicas.by_group[group_id].raft


def test_split_keeps_the_vote_of_an_uninitialized_right_side():
    node = Node(g7=RecoveredLog((4, 1, 0)))
    assert node.store.replicas.create_uninitialized(7, 2).machine is None
    raft = split_off(node, 7)
    assert (raft.term, raft.vote) == (4, 1)


def test_replayed_split_restores_a_right_side_whose_durable_state_is_uninitialized():
    log = RecoveredLog((4, 1, 1), INITIAL_ENTRY_ID, [Entry(4, EntryKind.COMMAND, b"x")])
    node = Node(other_states={7: (0, encode_replica_state(2, EMPTY_CONFIGURATION, b""))}, g7=log)
    raft = split_off(node, 7)
    assert (raft.term, raft.vote, raft.last_entry_id) == (4, 1, EntryId(2, 4))


def test_first_record_of_a_right_side_has_the_commit_index_of_its_parent():
    node = Node(g5=RecoveredLog((1, 0, 1), INITIAL_ENTRY_ID, [Entry(1, EntryKind.COMMAND, b"split")]))
    node.store.replicas.by_group[GROUP].raft.commit = 2
    split_off(node, 7)
    hard_states = {each.group_id: each.hard_state for each in node.step().record.groups}
    assert 7 in hard_states
    assert hard_states.get(GROUP) == (1, 0, 2)
