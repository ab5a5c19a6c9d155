"""An admin command whose reply is lost does not undo a later one, on a simulated cluster."""

from types import SimpleNamespace

import pytest

import argosy.testing
from argosy.cli.support.admin_client import AdminSession
from argosy.ranges.placement.protocol.admin import GetClusterStatus, ListNodes
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings


@pytest.fixture
def cluster(calm_network):
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as opened:
        yield opened


def request(cluster, message):
    connection = SimpleNamespace(core=cluster.database, admin_request=cluster.database.router.call_pd)
    return AdminSession("", None, as_json=True)._request_with_retries(connection, message)


def lose_reply(cluster, first, later):
    def overtake():
        command = request(cluster, first)
        effect = next(command)
        while getattr(effect, "message", None) is not first:
            effect = command.send((yield effect))
        yield effect
        yield from request(cluster, later)
        yield from command

    with pytest.raises(argosy.OutcomeUnknown, match="may have made the change"):
        cluster.database.runner.run(overtake())


def test_later_settings_stay(cluster):
    lose_reply(cluster, SetSettings(ClusterSettings(split_load=7)), SetSettings(ClusterSettings(split_load=8)))
    status = cluster.database.runner.run(request(cluster, GetClusterStatus()))
    assert status.settings.split_load == 8


def test_cancelled_drain_stays_cancelled(cluster):
    lose_reply(cluster, AdminNodeOperation(3, "drain"), AdminNodeOperation(3, "undrain"))
    listing = cluster.database.runner.run(request(cluster, ListNodes()))
    assert {each.state for each in listing.nodes} == {"up"}
