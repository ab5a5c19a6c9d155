"""The reports that nodes send each other about their disks."""

from types import SimpleNamespace

from argosy.node.admission.disk import AMPLE_BYTES, DiskAdmission
from argosy.node.storage.disk import space


def start(node, directory):
    tasks = []
    store = SimpleNamespace(
        now=0.0,
        identity=SimpleNamespace(node=node),
        replicas=SimpleNamespace(write_stall_reason=str),
        start_task=tasks.append,
    )
    peers = SimpleNamespace(connection_by_node={3 - node: None})
    admission = DiskAdmission(store, SimpleNamespace(awaiting_timestamp=()), peers, support=None)
    monitor = space.DiskSpaceMonitor(directory)
    monitor.adjust_ballast = lambda _: None
    rounds = admission.run([monitor])
    next(rounds)
    return SimpleNamespace(admission=admission, monitor=monitor, rounds=rounds, tasks=tasks)


def test_leader_learns_that_ample_space_is_too_little_for_a_snapshot(tmp_path, monkeypatch):
    size = 4 * AMPLE_BYTES
    monkeypatch.setattr(space, "_free_and_total", lambda *_: (size, size))
    leader = start(1, tmp_path)
    follower = start(2, tmp_path)
    assert not follower.tasks
    assert not follower.monitor.has_room_for_snapshot(size)
    next(follower.rounds)
    (sending,) = follower.tasks
    list(leader.admission.on_report(next(sending)))
    assert leader.monitor.snapshot_room[2] < size
    assert not leader.admission.active
