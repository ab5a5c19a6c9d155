"""Each SQL feature that no release has must declare the open cluster version."""

from pathlib import Path

from argosy.node.protocol.versions import CLUSTER_VERSIONS
from tests.compat.sql_features import declared_versions

RELEASED = set(Path(__file__).with_name("sql_features.txt").read_text().splitlines())


def test_exactly_the_released_features_declare_an_earlier_cluster_version():
    earlier = {name for name, since in declared_versions().items() if since < CLUSTER_VERSIONS.highest}
    advice = "declare `since` in each new entry; after raising the cluster version, add the released ones to the file"
    assert sorted(earlier - RELEASED) == [], advice
    assert sorted(RELEASED - earlier) == [], "a released feature must stay available"
