"""The search for a backup that has the data which a restored copy did not find."""

from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from typing import Final

from argosy.backup.copies.sources import BackupSource
from argosy.backup.jobs import Job, Progress
from argosy.backup.manifest import BackupError, Manifest
from argosy.backup.repository import Repository
from argosy.backup.selection import RestoreTarget
from argosy.txn.client.keyspace import Keyspace

# Each look into a backup reads its whole chain. Beyond this many bytes, only the last backup of each chain gets one.
THOROUGH_BYTES: Final = 256 << 20


def find_backup(
    repository: Repository, keyspace: Keyspace, has_data: Callable[[BackupSource], Job[bool]], progress: Progress
) -> Job[int | None]:
    """Return the number of a backup for which `has_data` holds. Newer ones come first, and damaged ones are skipped."""
    manifests: list[Manifest] = yield lambda: list(repository.intact_manifests())
    extended = {each.base_id for each in manifests}
    bytes_read = 0
    for manifest in manifests:
        if bytes_read >= THOROUGH_BYTES and manifest.id in extended:
            continue
        with ExitStack() as resources, suppress(BackupError):
            chain: list[Manifest] = yield partial(repository.chain, manifest.number)
            target = RestoreTarget(chain, manifest.timestamp, 0.0, manifest.timestamp)
            report = partial(progress, f"nothing matches; searching backup {manifest.number}")
            source = BackupSource(repository, target, keyspace, report, resources)
            if (yield from has_data(source)):
                return manifest.number
            bytes_read += source.bytes_read
    return None
