"""Tests of the stored cluster settings: new clusters balance by load, and existing ones keep what they have."""

from argosy.node.base.codec import decode, encode
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.metadata.format import CatalogStorage, bootstrap_rows
from argosy.ranges.placement.protocol.messages import ClusterSettings
from tests.ranges.support.fakes import FakeView

SETTINGS_KEY = b"\x00r", b""
EARLIER_ROW = encode((Tag.CLUSTER_SETTINGS, 3, 64 << 20, 0, 300_000, 16 << 20))


def test_new_cluster_balances_by_load() -> None:
    view = FakeView()
    for row in bootstrap_rows(b"c" * 16, "host:1"):
        view.put(*row)
    assert CatalogStorage(view).settings() == ClusterSettings(balance_load=True)


def test_settings_of_an_earlier_release_stay_off_and_are_stored_as_the_same_bytes() -> None:
    view = FakeView()
    storage = CatalogStorage(view)
    storage.put_settings(decode(EARLIER_ROW))
    assert view.get(*SETTINGS_KEY) == EARLIER_ROW
    assert not storage.settings().balance_load
