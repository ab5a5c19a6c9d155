"""The rate and the fairness of transfers on one hot key, in simulated time with fixed latencies (rule Q6)."""

from functools import partial

from argosy.bench.workloads.transfers import transfer, transfer_by_adds
from argosy.txn.protocol.config import TXN_LIVENESS_SECONDS
from tests.explore.stage import C1, C2, C3, Stage

CLIENTS = 32
SECONDS = 0.5


def latencies_of(body, monkeypatch):
    """Return the latencies of the transfers that end within `SECONDS`, once the clients have formed a queue."""
    monkeypatch.setattr("tests.explore.stage.LIVENESS_SECONDS", TXN_LIVENESS_SECONDS)
    stage = Stage()
    others = [(C1, C3)[number % 2][1:] + b"%d" % number for number in range(CLIENTS)]
    rows = [(key, b"0") for key in (C2[1:], *others)]
    stage._run_until_done("the load", 10.0, stage.admin_client.database.bulk_load(rows))
    latencies = []

    def keep_transferring(database, other):
        while True:
            began_at = stage.world.now
            yield from database.run(partial(body, C2[1:], other))
            latencies.append(stage.world.now - began_at)

    for number, other in enumerate(others):
        client = stage.clients[number % len(stage.clients)]
        client.spawn(keep_transferring(stage.databases[client], other))
    stage.world.run(2 * SECONDS)
    latencies.clear()
    stage.world.run(SECONDS)
    return latencies


def test_adds_take_turns_and_pass_them_on_early(monkeypatch):
    with_adds, with_reads = (latencies_of(body, monkeypatch) for body in (transfer_by_adds, transfer))
    assert len(with_adds) > 1.5 * len(with_reads) > 0
    assert max(with_adds) < 2 * min(with_adds)
