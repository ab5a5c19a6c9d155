"""Backups under a prefix in S3-compatible storage.

There are neither locks nor renames. Each attempt therefore writes its files under its own id, and a conditional put of
the manifest decides which attempt gets the number.
"""

import errno
import io
import os
import re
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import IO, Final

from argosy.backup.manifest import BackupError, Manifest
from argosy.backup.storage import s3
from argosy.backup.storage.base import BACKUP_NAME, LOCK_FILE, MANIFEST_FILE, Storage, folder_name
from argosy.node.base.terminal import escape_control_chars

FOREIGN_OBJECTS_MAX: Final = 10_000
# The groups are the backup's number and the id of the attempt. A copy of a directory has no such ids.
_FILE: Final = re.compile(rf"({BACKUP_NAME.pattern})/(?:{MANIFEST_FILE}|(?:([0-9a-f]{{32}})/)?(?:data-[0-9]+|leases))")


class Bucket(Storage):
    """The objects below `s3://bucket/prefix`. They are listed once, and again after each change."""

    def __init__(self, bucket: str, prefix: str) -> None:
        self._bucket, self._prefix = bucket, prefix
        self._client = s3.new_client()
        self._listing: dict[str, int] | None = None
        self._folders: set[str] = set()
        self._uploads: list[s3.Upload] = []

    def path(self, name: str = "") -> str:
        return f"s3://{self._bucket}/{self._prefix}{name}".rstrip("/")

    def _sizes(self) -> dict[str, int]:
        """Return the size of each object by name."""
        if self._listing is None:
            sizes, foreign = dict[str, int](), 0
            with s3.translated_errors():
                for page in self._client.get_paginator("list_objects_v2").paginate(
                    Bucket=self._bucket, Prefix=self._prefix, PaginationConfig={"PageSize": s3.LIST_PAGE_KEYS}
                ):
                    for each in page.get("Contents", ()):
                        name = each["Key"].removeprefix(self._prefix)
                        sizes[name], foreign = each["Size"], foreign + (_FILE.fullmatch(name) is None)
                    if foreign > FOREIGN_OBJECTS_MAX:
                        raise OSError(f"over {FOREIGN_OBJECTS_MAX:,} objects are not backups; use a prefix of its own")
            self._listing = {name: size for name, size in sizes.items() if name and not name.endswith("/")}
            self._folders = {name.rpartition("/")[0] for name in self._listing}
        return self._listing

    def _files(self) -> list[tuple[int, str | None, str]]:
        """Return the backup's number, the attempt's id and the name of each object that a backup has written."""
        return [(int(each[1]), each[2], each[0]) for each in map(_FILE.fullmatch, self._sizes()) if each]

    def numbers(self) -> list[int]:
        return sorted(number for number, _, name in self._files() if name.endswith(MANIFEST_FILE))

    def has(self, name: str) -> bool:
        return name in self._sizes() or name in self._folders or not name

    def is_unfinished(self) -> bool:
        return bool(self._files())

    def size(self, name: str) -> int:
        if name not in self._sizes():
            raise OSError(errno.ENOENT, os.strerror(errno.ENOENT))
        return self._sizes()[name]

    def open(self, name: str) -> IO[bytes]:
        download = s3.Download(self._client, self._bucket, self._prefix + name, self.size(name))
        return io.BufferedReader(download, s3.READ_BYTES)

    def begin(self, resources: ExitStack) -> None:
        foreign = [name for name in self._sizes() if name != LOCK_FILE and not _FILE.fullmatch(name)]
        if foreign and not self.numbers():
            raise BackupError(
                f"{escape_control_chars(self.path())} contains {min(foreign)!r} and no backup; use a new prefix"
            )
        resources.callback(self._discard)

    def _discard(self) -> None:
        with suppress(OSError):  # The next backup removes the rest.
            for upload in self._uploads:
                upload.discard()

    def create(self, number: int, backup_id: str, file: str, resources: ExitStack) -> Callable[[bytes], object]:
        key = f"{self._prefix}{folder_name(number)}/{backup_id}/{file}"
        self._uploads.append(s3.Upload(self._client, self._bucket, key))
        return self._uploads[-1].write

    def commit(self, manifest: Manifest, content: bytes) -> None:
        for upload in self._uploads:
            upload.finish()
        name, self._listing = f"{folder_name(manifest.number)}/{MANIFEST_FILE}", None
        uploads = self._uploads
        if not self.has(name):  # This narrows the race on a server that ignores the condition.
            sizes = [self._sizes().get(each.key.removeprefix(self._prefix)) for each in uploads]
            if sizes != [each.size for each in (*manifest.files, manifest.leases) if each is not None]:
                raise OSError("the server lacks a part of the backup; run it again")
            put = s3.ExclusivePut(self._client, self._bucket, self._prefix + name, content)
            self._uploads = []  # A put whose outcome is unknown may need them.
            try:
                with suppress(FileExistsError):
                    put.send()
            finally:
                if not put.may_have_written:
                    self._uploads = uploads
            self._listing = None
        with self.open(name) as stream:  # A retry of the put also fails its condition.
            if stream.read(len(content) + 1) != content:
                self._uploads = uploads
                raise BackupError(f"another backup became number {manifest.number} meanwhile; run this one again")
        self._uploads = []
        with suppress(OSError):  # The credentials may forbid deletes.
            self._remove_attempts(manifest)

    def _remove_attempts(self, winner: Manifest) -> None:
        """Remove the objects and parts of the other attempts at this number, which can no longer commit."""
        self._delete(
            [name for number, id_, name in self._files() if number == winner.number and id_ not in (None, winner.id)]
        )
        with s3.translated_errors():
            for page in self._client.get_paginator("list_multipart_uploads").paginate(
                Bucket=self._bucket, Prefix=f"{self._prefix}{folder_name(winner.number)}/"
            ):
                for each in page.get("Uploads", ()):
                    self._client.abort_multipart_upload(Bucket=self._bucket, Key=each["Key"], UploadId=each["UploadId"])

    def remove_below(self, boundary: int, kept: set[int]) -> None:
        files = [(-number, not name.endswith(MANIFEST_FILE), name) for number, _, name in self._files()]
        self._delete([name for order, _, name in sorted(files) if -order < boundary and -order not in kept])

    def _delete(self, names: list[str]) -> None:
        with s3.translated_errors():
            for name in names:
                self._listing = None
                self._client.delete_object(Bucket=self._bucket, Key=self._prefix + name)
