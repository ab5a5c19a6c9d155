"""The listing of backups, and the check of every byte and row in them."""

from collections.abc import Iterator, Sequence

from argosy.backup.jobs import Progress, ignore_progress
from argosy.backup.manifest import BackupInfo, Manifest, damaged
from argosy.backup.repository import Repository, Secret
from argosy.backup.scope import LEASE_RECORDS
from argosy.backup.storage.base import StrPath
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, MAX_KEY, MIN_KEY, is_valid_key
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
            for key, commit_ts, _ in versions:
                is_lease_row = LEASE_RECORDS[0] <= key < LEASE_RECORDS[1] or key.startswith(ATTACHMENT_PREFIX)
                if not (is_lease_row and 0 < commit_ts <= manifest.timestamp):
                    raise damaged(repository.directory(manifest.number), f"the lease record {key[:60]!r} is invalid")
            yield versions, size


def checked_row_blocks(repository: Repository, manifest: Manifest) -> Iterator[tuple[list[Version], int]]:
    """Yield the `checked_blocks` of the data files of one backup."""
    after, newest, is_full = manifest.after, manifest.timestamp, manifest.base_id is None
    previous_key, previous_ts = MIN_KEY, newest + 1
    for versions, size in repository.blocks(manifest):
        for key, commit_ts, value in versions:
            if (
                not (previous_key < key < MAX_KEY or (key == previous_key and commit_ts < previous_ts))
                or not after < commit_ts <= newest
                or (is_full if value is None else len(value) > VALUE_BYTES_MAX)
                or not is_valid_key(key)
            ):
                raise damaged(repository.directory(manifest.number), f"the row {key[:60]!r} is invalid or misplaced")
            previous_key, previous_ts = key, commit_ts
        yield versions, size
