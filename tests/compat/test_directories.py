"""Data directories of every released format open, hold their data, and accept new writes."""

from pathlib import Path

import pytest

import argosy
from argosy.node.storage.disk.data_dir import FORMAT_VERSION
from tests.compat import (
    archives,
    dataset,
    dataset7,
    dataset8,
    dataset9,
    dataset10,
    dataset11,
    dataset12,
    dataset13,
    dataset14,
    dataset16,
    dataset18,
    dataset20,
    dataset21,
    dataset22,
    dataset23,
)
from tests.compat.cluster import NODES, Cluster

every_format = pytest.mark.parametrize("version", archives.recorded_formats()[::-1])  # A sample has the newest.
every_ending = pytest.mark.parametrize("ending", [pytest.param("stopped", marks=pytest.mark.long), "killed"])


def test_every_format_since_the_first_release_has_archives() -> None:
    advice = "run `python -m tests.compat record-directories`"
    assert archives.recorded_formats() == list(range(5, FORMAT_VERSION + 1)), advice


@pytest.mark.sampled(every=3)
@every_format
@every_ending
def test_embedded_directory(tmp_path: Path, version: int, ending: str) -> None:
    folder = archives.extract(version, f"embedded-{ending}", tmp_path)
    with argosy.open(folder) as db:
        if version >= dataset23.FIRST_FORMAT:
            dataset23.verify_and_remove_keys(db)
        if version >= dataset22.FIRST_FORMAT:
            dataset22.verify_and_remove_keys(db)
        if version >= dataset21.FIRST_FORMAT:
            dataset21.verify_and_remove_table(db)
        if version >= dataset20.FIRST_FORMAT:
            dataset20.verify_and_remove_keys(db)
        if version >= dataset18.FIRST_FORMAT:
            dataset18.verify_and_remove_keys(db)
        if version >= dataset14.FIRST_FORMAT:
            dataset14.verify(db)
        if version >= dataset16.FIRST_FORMAT:
            dataset16.verify(db)
        if version >= dataset13.FIRST_FORMAT:
            dataset13.verify(db)
        if version >= dataset12.FIRST_FORMAT:
            dataset12.verify(db)
        if version >= dataset11.FIRST_FORMAT:
            dataset11.verify(db)
        if version >= dataset10.FIRST_FORMAT:
            dataset10.verify(db)
        if version >= dataset9.FIRST_FORMAT:
            dataset9.verify_and_remove_keys(db)
        if version >= dataset8.FIRST_FORMAT:
            dataset8.verify(db)
        if version >= dataset7.FIRST_FORMAT:
            dataset7.verify_and_remove_keys(db)
        dataset.verify(db, dataset.expected_keys(), dataset.expected_things())
        expected = dataset.modify(db)
    with argosy.open(folder) as db:
        dataset.verify(db, *expected)


@pytest.mark.parametrize(  # Clusters are slow to check, and the embedded directories cover each format.
    "version",
    [pytest.param(each, marks=[pytest.mark.long] * (each < FORMAT_VERSION)) for each in archives.recorded_formats()],
)
@every_ending
def test_cluster_directories(tmp_path: Path, version: int, ending: str) -> None:
    with Cluster(archives.extract(version, f"cluster-{ending}", tmp_path)) as cluster:
        for node in NODES:
            cluster.start(node)
        cluster.wait_until_replicated()
        assert set(dataset.SPLIT_KEYS) <= {each["start"] for each in cluster.retry("ranges")}
        rules, is_recent = cluster.retry("rules"), version >= dataset7.FIRST_FORMAT
        assert (rules["merge_bytes"], rules["balance_load"]) == (0, is_recent)
        sql_roles = dataset14.USERS if version >= dataset14.FIRST_FORMAT else []
        assert cluster.retry("auth", "status")["users"] == sql_roles + (dataset7.USERS if is_recent else [])
        with argosy.connect(cluster.address) as db:
            if version >= dataset23.FIRST_FORMAT:
                dataset23.verify_and_remove_keys(db)
            if version >= dataset22.FIRST_FORMAT:
                dataset22.verify_and_remove_keys(db)
            if version >= dataset21.FIRST_FORMAT:
                dataset21.verify_and_remove_table(db)
            if version >= dataset20.FIRST_FORMAT:
                dataset20.verify_and_remove_keys(db)
            if version >= dataset18.FIRST_FORMAT:
                dataset18.verify_and_remove_keys(db)
            if version >= dataset14.FIRST_FORMAT:
                dataset14.verify(db)
            if version >= dataset16.FIRST_FORMAT:
                dataset16.verify(db)
            if version >= dataset13.FIRST_FORMAT:
                dataset13.verify(db)
            if version >= dataset12.FIRST_FORMAT:
                dataset12.verify(db)
            if version >= dataset11.FIRST_FORMAT:
                dataset11.verify(db)
            if version >= dataset10.FIRST_FORMAT:
                dataset10.verify(db)
            if version >= dataset9.FIRST_FORMAT:
                dataset9.verify_and_remove_keys(db)
            if version >= dataset8.FIRST_FORMAT:
                dataset8.verify(db)
            if is_recent:
                dataset7.verify_and_remove_keys(db)
            dataset.verify(db, dataset.expected_keys(), dataset.expected_things())
            expected = dataset.modify(db)
        cluster.retry("split", "item/060")
        # Node 1 bootstrapped the cluster. The other two got their replicas from snapshots and must hold everything too.
        assert cluster.stop(1) == [0]
        with argosy.connect(cluster.address) as db:
            dataset.verify(db, *expected)
