"""The backups in one place. An incremental backup extends the one that is numbered just below it.

Apart from a backup's id, which has only hexadecimal digits, no path comes from the content of a file.
"""

import logging
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from functools import cached_property
from importlib.util import find_spec
from itertools import accumulate, pairwise
from typing import Final

from argosy.backup.blocks import BlockWriter, read_blocks
from argosy.backup.encryption import SALT_BYTES, Cipher, Passphrase
from argosy.backup.legacy.false_expiries import corrected_blocks
from argosy.backup.manifest import (
    MANIFEST_BYTES_MAX,
    BackupError,
    DataFile,
    Manifest,
    damaged,
    decode_manifest,
    unseal_manifest,
)
from argosy.backup.merge import Attachments, Sorter
from argosy.backup.scope import ATTACHMENTS
from argosy.backup.storage.base import MANIFEST_FILE, Storage, StrPath, file_errors, folder_name, skipping_damage
from argosy.backup.storage.directory import Directory
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE
from argosy.txn.evaluation.export import Version
lazy from argosy.backup.storage.bucket import Bucket

LEASES_FILE: Final = "leases"
_SALT: Final = re.compile(rb'"salt":"[^"]')
_URL_START: Final = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*://")
_S3_URL: Final = re.compile(r"s3://([A-Za-z0-9._-]{1,255})(?:/([^?#@\x00-\x1f]{0,900}))?")

Secret = str | bytes | None

_log = logging.getLogger("argosy")


def bucket_of(place: StrPath) -> tuple[str, str] | None:
    """Return the bucket and the key prefix of an S3 URL, or None for a path. Raises `BackupError`."""
    text = os.fspath(place)
    if not text:
        raise BackupError("the path of the backup directory is empty")
    if not _URL_START.match(text):
        return None
    if (match := _S3_URL.fullmatch(text)) is None:  # The message omits the URL, which may hold a password.
        raise BackupError(
            "the URL of backups must have the form s3://BUCKET/PREFIX; pass the endpoint and the credentials as "
            "AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        )
    if find_spec("boto3") is None:
        raise BackupError("backups in S3 need the `s3` extra: run pip install '.[s3]' in a clone of Argosy")
    return match[1], "".join(f"{part}/" for part in (match[2] or "").split("/") if part)


class Repository:
    """The reading side of a place with backups. Methods may block, and raise `BackupError`."""

    def __init__(self, place: StrPath, passphrase: Secret = None) -> None:
        self._bucket = bucket_of(place)
        self._place, self.name = place, escape_control_chars(os.fspath(place))
        self.passphrase = None if passphrase is None else Passphrase(passphrase)

    @cached_property
    def storage(self) -> Storage:
        """The directory or the bucket."""
        if self._bucket is None:
            return Directory(self._place)
        with file_errors("reach", self.name):
            return Bucket(*self._bucket)

    def directory(self, number: int) -> str:
        """Return the path or URL of one backup."""
        return self.storage.path(folder_name(number))

    def numbers(self) -> list[int]:
        """Return the numbers of the finished backups in ascending order."""
        with file_errors("read", self.storage.path()):
            return self.storage.numbers()

    def require_numbers(self) -> list[int]:
        """Return `numbers`, of which there must be at least one."""
        if numbers := self.numbers():
            return numbers
        if self._has(MANIFEST_FILE):
            raise BackupError(f"{self.name} is a single backup; name the directory that contains it")
        advice = (
            "the first one is still running or was interrupted" if self.storage.is_unfinished() else "check the path"
        )
        raise BackupError(f"there is no complete backup in {self.name}; {advice}")

    def _has(self, name: str) -> bool:
        with file_errors("read", self.storage.path()):
            return self.storage.has(name)

    def manifest(self, number: int) -> Manifest:
        """Read and validate the manifest of one backup. If that is encrypted, the result lacks its users."""
        return self._read_manifest(number)[0]

    def intact_manifests(self) -> Iterator[Manifest]:
        """Yield the intact manifests, newest first. A damaged backup must not prevent the restore of an earlier one."""
        for number in reversed(self.numbers()):
            with skipping_damage():
                yield self.manifest(number)

    def authenticated(self, manifests: list[Manifest]) -> Iterator[Manifest]:
        """Yield the manifests that the passphrase authenticates, or all of them if there is no passphrase."""
        for each in manifests:
            with skipping_damage():
                if self.passphrase is None or self._whole_manifest(each.number).info() == each.info():
                    yield each

    def newest_if_encrypted(self) -> int | None:
        """Return the number of the newest backup if it is encrypted. A damaged manifest counts if it shows a salt."""
        for number in reversed(self.numbers()):
            with skipping_damage():
                return number if self.manifest(number).salt else None
            with skipping_damage():
                if _SALT.search(self._manifest_content(number)):
                    return number
        return None

    def _manifest_content(self, number: int) -> bytes:
        name = f"{folder_name(number)}/{MANIFEST_FILE}"
        if not self._has(folder_name(number)):
            raise BackupError(f"there is no backup {number} in {self.name}; `argosy backup list` shows the backups")
        with file_errors("read", self.storage.path(name)), self.storage.open(name) as stream:
            return stream.read(MANIFEST_BYTES_MAX)

    def _read_manifest(self, number: int) -> tuple[Manifest, bytes]:
        path, content = self.storage.path(f"{folder_name(number)}/{MANIFEST_FILE}"), self._manifest_content(number)
        manifest = decode_manifest(content, path)
        if manifest.number != number:
            raise damaged(path, f"it belongs to backup {manifest.number}")
        return manifest, content

    def _whole_manifest(self, number: int) -> Manifest:
        """Return a manifest with its users and without its timeline. With a passphrase, it must be authentic."""
        manifest, content = self._read_manifest(number)
        if (cipher := self._cipher(manifest)) is not None:
            manifest = unseal_manifest(manifest, content, cipher)
        return manifest.without_timeline()

    def _cipher(self, manifest: Manifest) -> Cipher | None:
        if bool(manifest.salt) != (self.passphrase is not None):
            problem = "is encrypted; give its passphrase with --passphrase-file (passphrase= in Python)"
            problem = problem if manifest.salt else "is not encrypted, but a passphrase was given"
            raise BackupError(f"backup {manifest.number} in {self.name} {problem}")
        return None if self.passphrase is None else self.passphrase.cipher(manifest.salt, manifest.id)

    def chain(self, number: int) -> list[Manifest]:
        """Return a backup and those that it depends on, oldest first. Their files must have the right sizes."""
        chain, root = [self._whole_manifest(number)], self.storage.path()
        while (later := chain[-1]).base_id is not None:
            if not self._has(folder_name(later.number - 1)):
                raise damaged(root, f"backup {later.number} extends backup {later.number - 1}, which is missing")
            base = self._whole_manifest(later.number - 1)
            if (base.id, base.timestamp, base.cluster_id) != (later.base_id, later.after, later.cluster_id):
                raise damaged(root, f"backup {base.number} is not the one that backup {later.number} extends")
            chain.append(base)
        for manifest in chain:
            for name, file in (*self._data_files(manifest), *self._lease_files(manifest)):
                with file_errors("read", path := self.storage.path(name)):
                    if (size := self.storage.size(name)) != file.size:
                        raise damaged(path, f"it has {size} bytes instead of {file.size}")
        return chain[::-1]

    def is_whole_full_backup(self, number: int) -> bool:
        """Return whether a backup needs no other, and has all of its files in the right sizes."""
        with skipping_damage():
            return len(self.chain(number)) == 1
        return False

    def blocks(self, manifest: Manifest) -> Iterator[tuple[list[Version], int]]:
        """Yield the versions and the stored size of each block of a backup's data files, in key order."""
        blocks = self._read_files(manifest, self._data_files(manifest))
        return corrected_blocks(manifest, blocks)

    def lease_blocks(self, manifest: Manifest) -> Iterator[tuple[list[Version], int]]:
        """Yield the versions and the stored size of each block of a backup's lease file, if it has one."""
        return self._read_files(manifest, self._lease_files(manifest))

    def _folder(self, manifest: Manifest) -> str:
        """Return the folder of a backup's files. A bucket, and a copy of one, has them under the backup's id."""
        folder = folder_name(manifest.number)
        return f"{folder}/{manifest.id}" if self._has(f"{folder}/{manifest.id}") else folder

    def _data_files(self, manifest: Manifest) -> list[tuple[str, DataFile]]:
        folder = self._folder(manifest)
        return [(f"{folder}/{_data_name(index)}", file) for index, file in enumerate(manifest.files)]

    def _lease_files(self, manifest: Manifest) -> list[tuple[str, DataFile]]:
        return [] if manifest.leases is None else [(f"{self._folder(manifest)}/{LEASES_FILE}", manifest.leases)]

    def _read_files(self, manifest: Manifest, files: list[tuple[str, DataFile]]) -> Iterator[tuple[list[Version], int]]:
        for name, file in files:
            with file_errors("read", path := self.storage.path(name)), self.storage.open(name) as stream:
                yield from read_blocks(stream, file, path, self._cipher(manifest), name.rpartition("/")[2])


def _data_name(index: int) -> str:
    return f"data-{index + 1}"


class Staging:
    """The backup that is being written, from `open` until `close`."""

    def __init__(self, repository: Repository) -> None:
        self._repository = repository
        self._resources = ExitStack()
        self._cipher: Cipher | None = None
        self.salt = b""
        self.writers: list[BlockWriter] = []
        self.unrestored = _UnrestoredRows(self._resources)

    def open(self) -> None:
        """Check that the place is meant for backups, and lock it if it has locks."""
        with file_errors("write", self._repository.storage.path()):
            self._repository.storage.begin(self._resources)

    def create_files(self, count: int, backup_id: str, number: int, base: Manifest | None) -> None:
        """Create `count` data files and then the lease file, and fill `writers`."""
        storage, passphrase = self._repository.storage, self._repository.passphrase
        if passphrase is not None:
            self.salt = os.urandom(SALT_BYTES) if base is None else base.salt
            self._cipher = passphrase.cipher(self.salt, backup_id)
        with file_errors("write", storage.path()):
            for name in (*map(_data_name, range(count)), LEASES_FILE):
                append = storage.create(number, backup_id, name, self._resources)
                self.writers.append(BlockWriter(append, self._cipher, name))

    def write(self, pages: list[tuple[int, tuple[Version, ...]]]) -> None:
        """Append each page to the file with its index."""
        with file_errors("write", self._repository.storage.path()):
            for index, versions in pages:
                self.writers[index].write(versions)
                if index < len(self.writers) - 1:  # The last one is the lease file.
                    self.unrestored.add(versions)

    def commit(self, manifest: Manifest) -> None:
        """Finish the backup, unless a restore would refuse its manifest."""
        content = manifest.encode(self._cipher)
        decoded = decode_manifest(content[:MANIFEST_BYTES_MAX], "the manifest of the new backup")
        if self._cipher is not None:
            unseal_manifest(decoded, content, self._cipher)
        with file_errors("write", self._repository.storage.path()):
            self._repository.storage.commit(manifest, content)

    def remove_expired(self, cluster_id: str, retain: float, gap_max: float) -> tuple[int, ...]:
        """Remove the cluster's chains that no restore to its last `retain` seconds needs, and return their numbers."""
        repository = self._repository
        kept = set(repository.numbers())
        own = [each.without_timeline() for each in repository.intact_manifests() if each.cluster_id == cluster_id]
        kept -= {each.number for each in own}
        # A forged time must not expire anything. Chains under an earlier passphrase go if they are below the boundary.
        boundary = _oldest_needed(list(repository.authenticated(own)), retain, gap_max)
        if boundary and not repository.is_whole_full_backup(boundary):
            _log.warning("backup %d in %s is incomplete, so older backups are kept", boundary, repository.name)
            return ()
        with file_errors("remove expired backups from", repository.storage.path()):
            repository.storage.remove_below(boundary, kept)
        return tuple(sorted({each.number for each in own} - set(repository.numbers())))

    def close(self) -> None:
        """Remove the backup unless it was committed, and release the lock."""
        self._resources.close()


class _UnrestoredRows:
    """A count of the versions that a restore does not write, which a backup's count of rows leaves out.

    They are attachment rows, the locks, claims and registrations that those attach, and etcd's compacted revision.
    """

    def __init__(self, resources: ExitStack) -> None:
        self._count = 0
        self._keys, self._attachments = Sorter(resources), Attachments(resources)  # of the coordination key space

    def add(self, versions: tuple[Version, ...]) -> None:
        """Look at a page of a data file."""
        spaces = (COORDINATION_SPACE, ETCD_SPACE)
        if not versions or versions[-1][0] < min(spaces) or versions[0][0][:1] > max(spaces):
            return
        start, end = ATTACHMENTS
        with file_errors("write", "a temporary file"):
            for key, commit_ts, value in versions:
                if start <= key < end or key == ETCD_SPACE:
                    self._count += 1
                    if key != ETCD_SPACE and value and value.startswith(COORDINATION_SPACE):
                        self._attachments.add((value, commit_ts, b""))
                elif key.startswith(COORDINATION_SPACE):
                    self._keys.add((key, commit_ts, None))

    def total(self) -> int:
        """Return the count, once all pages have been added."""
        with file_errors("read", "a temporary file"):
            return self._count + sum(self._attachments.find(each) is not None for each in self._keys.by_key())


def _oldest_needed(newest_first: Sequence[Manifest], retain: float, gap_max: float) -> int:
    """Return the number of the oldest backup that the last `retain` seconds need, or 0 if they need all.

    A backup's age is the sum of the gaps between the later ones. A gap counts as at most `gap_max` in either direction,
    so a clock that jumps ages the backups by little, and that is undone when it jumps back.
    """
    gaps = [min(max(later.time - earlier.time, -gap_max), gap_max) for later, earlier in pairwise(newest_first)]
    boundary = 0
    for manifest, age in zip(newest_first, accumulate(gaps, initial=0.0), strict=False):
        if 0 <= age < retain:  # A later backup that seems older does not replace this one.
            boundary = 0
        elif age >= retain and manifest.base_id is None:
            boundary = boundary or manifest.number
    return boundary
