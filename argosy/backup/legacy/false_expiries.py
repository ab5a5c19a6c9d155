"""The correction of the incremental backups of release 0.6.0, which can hold false tombstones."""

from collections.abc import Iterator
from typing import Final

from argosy.backup.manifest import Manifest
from argosy.txn.evaluation.export import Version

FAULTY_CLUSTER_VERSION: Final = 15

type Blocks = Iterator[tuple[list[Version], int]]


def corrected_blocks(manifest: Manifest, blocks: Blocks) -> Blocks:
    """Return the blocks of a backup's data files, without any false rows."""
    is_faulty = manifest.after and manifest.cluster_version == FAULTY_CLUSTER_VERSION
    return _without_false_expiries(blocks) if is_faulty else blocks


def _without_false_expiries(blocks: Blocks) -> Blocks:
    """Drop the rows that a node of 0.6.0 exports in error after a version that was still an intent.

    The ending of the value that it replaced follows it, as a tombstone that is not older. If a page ended between the
    two, the next page repeats the version.
    """
    previous: Version = (b"", 0, None)
    for versions, size in blocks:
        kept: list[Version] = []
        for version in versions:
            key, commit_ts, value = version
            is_false = value is None and key == previous[0] and commit_ts >= previous[1]
            is_repeated = not kept and version == previous
            if not (is_false or is_repeated):
                kept.append(version)
                previous = version
        yield kept, size
