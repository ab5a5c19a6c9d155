"""The listing of backups, and the check of every byte and row in them."""

from collections.abc import Iterator, Sequence

from argosy.backup.jobs import Progress, ignore_progress
from argosy.backup.manifest import BackupInfo, Manifest, damaged
from argosy.backup.repository import Repository, Secret
from argosy.backup.row_checks import RowChecker, check_lease_rows
from argosy.backup.storage.base import StrPath
from argosy.node.base.errors import Malformed
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.txn.evaluation.export import Version
from argosy.txn.protocol.errors import BadType


def list_backups(source: StrPath) -> list[BackupInfo]:
    """Return the backups in `source`, a directory or an S3 URL, oldest first. Only their manifests are read.

    Raises `BackupError` if there is none, or if a manifest is damaged.
    """
    repository = Repository(source)
    return [repository.manifest(number).info() for number in repository.require_numbers()]


def verify_backup(
    source: StrPath, *, backup: int | None = None, progress: Progress | None = None, passphrase: Secret = None
) -> list[BackupInfo]:
    """Check all backups in `source`, or the one numbered `backup` and those that it depends on.

    Returns the checked backups, oldest first. Raises `BackupError` for the first damage. No cluster is needed.
    """
    repository = Repository(source, passphrase)
    numbers = repository.require_numbers()
    manifests: list[Manifest] = []
    for number in reversed(numbers) if backup is None else [check_number(backup)]:
        if not manifests or number < manifests[0].number:
            manifests[:0] = repository.chain(number)
    done, total = 0, sum(each.size for each in manifests)
    for _, size in checked_blocks(repository, manifests):
        done += size
        (progress or ignore_progress)("verifying", done, total)
    return [each.info() for each in manifests]


def check_number(backup: object) -> int:
    """Return the number of a backup. Raises BadType."""
    if type(backup) is not int:
        raise BadType(f"backup must be the number of a backup, not {backup!r}")
    return backup


def checked_blocks(repository: Repository, manifests: Sequence[Manifest]) -> Iterator[tuple[list[Version], int]]:
    """Yield the versions and stored size of all blocks, after checking that a cluster could have produced them."""
    for manifest in manifests:
        yield from checked_row_blocks(repository, manifest)
        for versions, size in repository.lease_blocks(manifest):
            try:
                check_lease_rows(versions, manifest.timestamp)
            except Malformed as error:
                raise damaged(repository.directory(manifest.number), error) from None
            yield versions, size


def checked_row_blocks(repository: Repository, manifest: Manifest) -> Iterator[tuple[list[Version], int]]:
    """Yield the `checked_blocks` of the data files of one backup."""
    checker = RowChecker((MIN_KEY, MAX_KEY), manifest.after, manifest.timestamp)
    for versions, size in repository.blocks(manifest):
        try:
            checker.check(versions)
        except Malformed as error:
            raise damaged(repository.directory(manifest.number), error) from None
        yield versions, size
