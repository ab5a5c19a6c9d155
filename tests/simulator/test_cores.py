"""Simulated clusters in which nodes 4 to 6 are the second stores of nodes 1 to 3, as under `argosy start --cores 2`."""

import pytest

from argosy.node.protocol.ports import NodeIdentity
from argosy.ranges.placement.protocol.config import FIRST_STORE_LABEL
from argosy.ranges.placement.protocol.messages import JoinCluster
from argosy.testing.sim import builder, membership
from tests.simulator.runner import simulation


def labels(node):
    return ((FIRST_STORE_LABEL, str(node - 3)),) if 4 <= node <= 6 else ()


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(1, 10))])
def test_guarantees_hold_under_faults(seed, monkeypatch):
    def join(token, address, _, versions):
        return JoinCluster(token, address, labels(int(token.rstrip(b"\0"))), versions)

    monkeypatch.setattr(membership, "JoinCluster", join)
    monkeypatch.setattr(builder, "NodeIdentity", lambda *fields: NodeIdentity(*fields[:4], labels(fields[1])))
    simulation.Simulation(seed, "bank", 20.0, 6).run()
