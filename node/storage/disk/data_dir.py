"""A node's data directory: its lock, its permissions and its identity file.

The identity is written to a temporary file, synced and renamed, and then the directory is synced. A crash at any moment
therefore leaves either the old or the new identity. The subdirectories `journal` and `state` belong to
node/storage/log/store.py and node/storage/state/store.py. The further stores of `argosy start --cores` have data
directories of their own inside the first store's: `store2`, `store3` and so on.
"""

import fcntl
import os
from contextlib import AbstractContextManager, suppress
from dataclasses import astuple, replace
from pathlib import Path
from zlib import crc32

from mypy_extensions import mypyc_attr

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.errors import RECOVERY_ADVICE, DirectoryError, DirectoryInUse, Malformed
from argosy.node.base.files import (
    create_file,
    exists,
    make_directory,
    refuse_foreign_links,
    sync_directory,
    sync_file,
    write_atomic,
)
from argosy.node.base.fork import fork_registry
from argosy.node.base.pinned_path import DataPath, PinnedPath, as_path, deleted_message, is_replaced, pinned
from argosy.node.base.records import Record
from argosy.node.protocol.versions import CLUSTER_VERSIONS, FIRST_VERSION, incompatibility
from argosy.node.storage.disk.ballast import Ballast
from argosy.node.storage.disk.space import DISK_FULL_ERRNOS, low_space_reason

FORMAT_VERSION = 23
FORMAT_VERSION_MIN = 5  # Format 5 has no digests in its state store. node/storage/integrity/repair.py adds them.
# The format of each supported cluster version whose format is not FORMAT_VERSION. A directory keeps it until its node
# promises a later version, so that the previous release can still open it (rule UP5).
EARLIER_FORMATS = {18: 22}
PEERS_FORMAT = 17  # the first format whose identity lists the peers
IDENTITY_BYTES_MAX = 1 << 20
CLUSTER_ID_BYTES = 16
CORES_MAX = 256
RESTORE_DIRECTORY = "unfinished-restore"  # `argosy restore` builds a new directory's files in here.
_NEWER_VERSION_ADVICE = "a newer version, such as the one that last ran on it; a finished upgrade cannot be rolled back"
_MAGIC = b"argosy identity\n"
_LOST_WRITES_FILE = "lost-writes"
_RECOVERING_FILE = "recovering"
_RECOVERED_PREFIX = "recovered-"  # The prefix of the JSON files that keep the logs from before a recovery.
# Either of these files marks a data directory. Unrelated files beside them must not prevent a start.
_NODE_MARKER_FILES = frozenset({"identity", "journal.id"})
# The files that a new data directory may contain. It has `lost+found` if it is the root of a file system.
_FRESH_DIR_FILES = frozenset({"lock", "node.sock", "identity.new", "state", "state.id", "state.id.new", "lost+found"})


class StoredIdentity(Record):
    """The contents of the identity file.

    - `cluster` is the 16-byte cluster id, and is empty until the node has joined.
    - `node` is the node id, and is 0 until one has been assigned.
    - `incarnation` counts the node's starts, and is durable before it is used.
    - `join_token` makes a repeated join request idempotent.
    - `routes` holds the last known (node, address) pairs of the placement driver's members.
    - `cluster_version` and `promised_version` are those of `VersionGate` (node/protocol/versions.py).
    - `peers` holds the (node, address) pairs of all other nodes, so that a start does not need the placement driver.
    """

    cluster: bytes
    node: int
    incarnation: int
    join_token: bytes
    address: str
    routes: tuple[tuple[int, str], ...] = ()
    cluster_version: int = FIRST_VERSION
    promised_version: int = FIRST_VERSION
    peers: tuple[tuple[int, str], ...] = ()


@mypyc_attr(weakrefs=True)
class DataDir:
    """An open, locked data directory. `close` releases it for other processes.

    `identity` is None in a new directory, until the first identity is written. In a `read_only` directory, it changes
    only in memory.
    """

    def __init__(self, path: PinnedPath, lock_fd: int, read_only: bool = False) -> None:
        path.hold()
        self.path = path
        self._read_only = read_only
        self.identity: StoredIdentity | None = None
        # An older version stays in the identity file until the upgrade has succeeded.
        self.format_version = FORMAT_VERSION
        self._lock_fd = lock_fd
        self._pid = os.getpid()
        fork_registry.add(self)

    @property
    def log_path(self) -> DataPath:
        """The directory of the Raft log store."""
        return self.path / "journal"

    @property
    def state_path(self) -> DataPath:
        """The directory of the state store."""
        return self.path / "state"

    def write_identity(self, identity: StoredIdentity) -> None:
        """Write the identity durably, and then set `self.identity`.

        Raises `DirectoryError` if the write fails, or if it would assign the directory to another cluster or node.
        """
        assert self._lock_fd >= 0, "the data directory must be open"
        old = self.identity
        assert len(identity.cluster) in (0, CLUSTER_ID_BYTES), "a cluster id must have 16 bytes"
        if old is not None:
            if old.cluster:
                self.check_cluster(identity.cluster)
            if old.node and old.node != identity.node:
                raise DirectoryError(f"{self.path} belongs to node {old.node}, not to node {identity.node}")
            assert identity.incarnation >= old.incarnation, "the incarnation must not decrease"
        required = old is None or replace(old, routes=identity.routes, peers=identity.peers) != identity
        try:
            self._store_identity(identity, required)
        except OSError as error:
            if required:
                advice = "; free space on that disk and start again" if error.errno in DISK_FULL_ERRNOS else ""
                raise DirectoryError(f"the identity in {self.path} cannot be written: {error}{advice}") from error
            # Only the routes have changed. The old ones also let the next start find the cluster, so a full disk is no
            # reason to stop.
        self.identity = identity

    def finish_upgrade(self) -> None:
        """Raise the versions to the floor, and record the format of the promised one (rules UP5 and UP8)."""
        if (stored := self.identity) is None:
            return
        version = max(stored.cluster_version, CLUSTER_VERSIONS.lowest)
        raised = replace(stored, cluster_version=version, promised_version=max(stored.promised_version, version))
        if raised != stored or self.format_version < _format_of(raised.promised_version):
            self.format_version = max(self.format_version, _format_of(raised.promised_version))
            self.write_identity(raised)

    def save_versions(self, version: int, promised: int) -> bool:
        """Store the cluster version and the promised one. Returns False if the disk does not take them."""
        assert self.identity is not None, "a running node must have an identity"
        try:
            self.write_identity(replace(self.identity, cluster_version=version, promised_version=promised))
            self.finish_upgrade()
        except DirectoryError:
            return False
        return True

    def _store_identity(self, identity: StoredIdentity, required: bool) -> None:
        """Write the identity file. If it is `required` and the disk is full, free space for it. Raises `OSError`.

        The lock file's block is tried first, because the replaced identity file gives one block back.
        """
        sources = [self._truncate_lock_file, Ballast(self.state_path).release, Ballast(self.log_path).release]
        if self._read_only:
            return
        if is_replaced(self.path / "lock", os.fstat(self._lock_fd)):
            raise OSError(deleted_message(self.path))
        while True:
            try:
                write_atomic(self.path, "identity", _encode_identity(identity, self.format_version))
                break
            except OSError as error:
                if error.errno not in DISK_FULL_ERRNOS or not (required and sources):
                    raise
                sources.pop(0)()
        if not os.fstat(self._lock_fd).st_size:
            _write_pid(self._lock_fd)

    def _truncate_lock_file(self) -> bool:
        os.ftruncate(self._lock_fd, 0)
        sync_file(self._lock_fd)
        return True

    def check_cluster(self, cluster: bytes) -> None:
        """Raise `DirectoryError` if the directory belongs to a cluster other than `cluster`."""
        if self.identity is not None and self.identity.cluster not in (b"", cluster):
            raise DirectoryError(
                f"{self.path} belongs to cluster {self.identity.cluster.hex()}, not to "
                f"{cluster.hex() or 'a new one'}: use another data directory, or start this node with the "
                "cluster that it belongs to"
            )

    def mark_lost_writes(self, reason: str) -> None:
        """Keep the node from starting, because a snapshot could replace writes that only it has. Raises `OSError`."""
        write_atomic(self.path, _LOST_WRITES_FILE, f"{reason}\n".encode())

    def check_no_lost_writes(self) -> None:
        """Raise `DirectoryError` with the reason that was given to `mark_lost_writes`, if there is one."""
        marker = self.path / _LOST_WRITES_FILE
        if exists(marker):
            raise DirectoryError(
                f"{marker.read_bytes().decode(errors='replace').strip()}. The node does not start while {marker} exists"
            )

    # -- loss-of-quorum recovery (node/storage/recovery.py) ----------------------------------------------------------

    def pending_recovery(self) -> bytes | None:
        """Return the id of the recovery plan that was started here and not finished, or None."""
        try:
            return (self.path / _RECOVERING_FILE).read_bytes()
        except FileNotFoundError:
            return None

    def begin_recovery(self, plan: bytes, name: str, backup: bytes) -> None:
        """Save `backup` for the operator, and prevent the node from starting until `end_recovery` is called."""
        write_atomic(self.path, f"{_RECOVERED_PREFIX}{name}.json", backup)
        write_atomic(self.path, _RECOVERING_FILE, plan)

    def switch_cluster(self, cluster: bytes, routes: tuple[tuple[int, str], ...]) -> None:
        """Move the node to another cluster, keeping its node id. This cuts it off from the old cluster."""
        assert self.identity is not None and self.pending_recovery() is not None, (
            "the cluster can change only during a recovery"
        )
        identity = replace(self.identity, cluster=cluster, routes=routes, peers=())
        write_atomic(self.path, "identity", _encode_identity(identity, self.format_version))
        self.identity = identity

    def end_recovery(self) -> None:
        """Mark the recovery as finished, so that the node can start."""
        Path(self.path, _LOST_WRITES_FILE).unlink(missing_ok=True)  # The node has left the cluster that lost them.
        os.unlink(self.path / _RECOVERING_FILE)
        sync_directory(self.path)

    def close(self) -> None:
        """Release the lock, so that another process can open the directory."""
        if self._lock_fd >= 0:
            if os.getpid() == self._pid:  # A child that was forked from C may still share the descriptor.
                with suppress(OSError):
                    fcntl.flock(self._lock_fd, fcntl.LOCK_UN)
            os.close(self._lock_fd)
            self._lock_fd = -1
            self.path.release()
        fork_registry.discard(self)

    def release_after_fork(self) -> None:
        """Close the lock file in a forked child, which would otherwise hold the lock after its parent has exited."""
        self.close()


@mypyc_attr(weakrefs=True)
class DirectoryWaiter:
    """The open lock file of a data directory that another process may be using.

    The constructor creates the directory if it is missing, and raises `DirectoryError` if it holds other files and no
    node.
    """

    def __init__(self, path: DataPath) -> None:
        with created_directory(path) as self.path:
            self._lock_fd = _open_lock_file(self.path)
            self.path.hold()
        fork_registry.add(self)

    def try_lock(self) -> DataDir | None:
        """Return the locked directory for `open_data_dir`, or None if it is in use.

        Raises `DirectoryError` if its files have been removed or replaced, since it is then another database.
        """
        try:
            lock_fd = os.open(self.path / "lock", os.O_RDWR | os.O_CLOEXEC)
        except OSError as error:
            raise DirectoryError(f"{self.path} is no longer a data directory: {error}") from error
        directory = DataDir(self.path, lock_fd)
        try:
            if not os.path.sameopenfile(lock_fd, self._lock_fd):
                raise DirectoryError(f"{self.path} was replaced while it was open; close it and open it again")
            _acquire_lock(self.path, lock_fd)
        except DirectoryInUse:
            directory.close()
            return None
        except BaseException:
            directory.close()
            raise
        return directory

    def close(self) -> None:
        """Close the lock file. This does not release a lock from `try_lock`."""
        if self._lock_fd >= 0:
            os.close(self._lock_fd)
            self._lock_fd = -1
            self.path.release()
        fork_registry.discard(self)

    def release_after_fork(self) -> None:
        """Close the lock file in a forked child."""
        self.close()


def has_peers(path: DataPath) -> bool:
    """Return whether the directory belongs to a multi-node cluster, without locking it. Raises `DirectoryError`."""
    identity = _read_identity(path)[1]
    return identity is not None and any(node != identity.node for node, _ in identity.routes)


def store_directories(root: DataPath, count: int = 0) -> dict[int, DataPath]:
    """Return the data directories of the stores in `root` by their numbers, starting with `root` itself as number 1.

    If there are fewer than `count`, the result also has the paths for the missing ones.
    """
    try:
        names = set(os.listdir(root))
    except OSError, ValueError:
        names = set()  # Opening the directory reports the problem.
    # A store whose link is broken, or whose identity is lost, counts too. It must not be replaced silently.
    numbers = range(2, CORES_MAX + 1)
    present = [number for number in numbers if f"store{number}" in names]
    missing = [number for number in numbers if number not in present][: max(0, count - 1 - len(present))]
    return {1: root, **{number: root / f"store{number}" for number in sorted(present + missing)}}


def stored_identity(path: DataPath) -> StoredIdentity | None:
    """Return the directory's identity, if it has one, without locking it. Raises `DirectoryError`."""
    return _read_identity(path)[1]


def created_directory(path: DataPath) -> AbstractContextManager[PinnedPath]:
    """Create a data directory if it is missing, and return a context that pins it. Raises `DirectoryError`."""
    try:
        str(path).encode()  # LMDB accepts only paths that can be encoded as UTF-8.
        make_directory(path)
    except (OSError, ValueError) as error:
        raise DirectoryError(f"{path} cannot be opened as a data directory: {error}") from error
    return pinned(path)


def is_deleted(path: DataPath) -> bool:
    """Return whether a directory in which a node has run has lost its files."""
    try:
        (path / "identity").stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False


def _open_lock_file(root: DataPath) -> int:
    try:
        names = set(os.listdir(root))
        if RESTORE_DIRECTORY in names and "identity" not in names:
            raise DirectoryError(
                f"{root} holds an unfinished restore; wait for it, or run `argosy restore` again if it was interrupted"
            )
        unrelated = names - _FRESH_DIR_FILES
        if unrelated and names.isdisjoint(_NODE_MARKER_FILES):
            raise DirectoryError(
                f"{root} is not an Argosy data directory: it contains {min(unrelated)!r}; use an empty directory"
            )
        refuse_foreign_links(root)
        os.chmod(root, 0o700)
        return create_file(root / "lock", os.O_RDWR)
    except (OSError, ValueError) as error:
        raise DirectoryError(f"{root} cannot be opened as a data directory: {error}") from error


def open_data_dir(path: str | DataPath, locked: DataDir | None = None) -> DataDir:
    """Create or open a data directory, lock it, and increment the incarnation if it has an identity.

    `locked` is the result of `DirectoryWaiter.try_lock`, if the caller already has the lock. Raises `DirectoryError` if
    the directory is in use, holds other files and no node, has an unsupported format or a corrupt identity, or is new
    and on a full disk.
    """
    with created_directory(as_path(path) if locked is None else locked.path) as root:
        directory = locked or DataDir(root, _open_lock_file(root))
    try:
        if locked is None:
            _acquire_lock(root, directory._lock_fd)
        if directory.pending_recovery() is not None:
            raise DirectoryError(
                f"the recovery of {root} was interrupted: run `argosy recover apply --data {root}` again "
                "with the same plan"
            )
        directory.format_version, identity = _read_identity(root)
        if identity is not None:
            directory.write_identity(replace(identity, incarnation=identity.incarnation + 1))
        # A new node would reject all writes, and on a completely full disk its first memory-mapped file causes SIGBUS.
        elif reason := low_space_reason(root):
            raise DirectoryError(f"{reason}; free space on that disk and start again")
    except BaseException:
        directory.close()
        raise
    return directory


def open_stopped_data_dir(path: str | DataPath, read_only: bool = False) -> DataDir:
    """Lock and open the data directory of a stopped node, without creating files or changing its incarnation.

    Raises `DirectoryError` if the directory is in use, has a corrupt identity, or does not belong to a node that has
    joined a cluster. Several processes can open it `read_only` at once.
    """
    with pinned(path) as root:
        try:
            if not read_only:
                refuse_foreign_links(root)
            lock_fd = os.open(root / "lock", (os.O_RDONLY if read_only else os.O_RDWR) | os.O_CLOEXEC)
        except PermissionError as error:
            raise DirectoryError(f"{root} cannot be opened: {error}; run as its owner, or ask for access") from error
        except OSError as error:
            raise DirectoryError(f"{root} is not an Argosy data directory: {error}") from error
        directory = DataDir(root, lock_fd, read_only)
    try:
        _acquire_lock(root, lock_fd, read_only)
        directory.format_version, directory.identity = _read_identity(root)
        if directory.identity is None or not directory.identity.cluster:
            raise DirectoryError(f"{root} does not belong to a node that has joined a cluster")
    except BaseException:
        directory.close()
        raise
    return directory


def _acquire_lock(path: DataPath, lock_fd: int, read_only: bool = False) -> None:
    if not _try_flock(lock_fd, fcntl.LOCK_SH if read_only else fcntl.LOCK_EX):
        owner = os.pread(lock_fd, 20, 0).decode("ascii", "replace").strip()
        is_this_process = owner == str(os.getpid())
        hint = "stop that process"
        sharing = ", or use argosy.open(..., shared=True) to share the directory with it"
        if is_this_process:
            hint = (
                "that is this process; share the open database between threads, or call close() on it, or `del` every "
                "variable that holds it or one of its mappings, queues or connections"
            )
            sharing = "; or else open it with shared=True"
        hint += "; read_only needs a directory that nothing writes to" if read_only else sharing
        in_use = DirectoryInUse(f"{path} is in use by process {owner or 'unknown'}: {hint}")
        if _try_flock(lock_fd, fcntl.LOCK_SH):  # Readers do not write their process ids.
            fcntl.flock(lock_fd, fcntl.LOCK_UN)
            in_use = DirectoryInUse(f"{path} is in use by a program that has opened it read-only; close it there first")
            is_this_process = True  # It may be, so unreachable handles are worth closing.
        in_use._is_this_process = is_this_process
        raise in_use
    if not read_only:
        _write_pid(lock_fd)


def _try_flock(lock_fd: int, operation: int) -> bool:
    try:
        fcntl.flock(lock_fd, operation | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _write_pid(lock_fd: int) -> None:
    """Write this process's id into the lock file, keeping the file's disk block."""
    try:
        os.ftruncate(lock_fd, os.pwrite(lock_fd, b"%d\n" % os.getpid(), 0))
    except OSError:
        pass  # The disk is full. The lock works without the process id.


def _format_of(cluster_version: int) -> int:
    return EARLIER_FORMATS.get(cluster_version, FORMAT_VERSION)


def _check_release(path: DataPath, identity: StoredIdentity) -> None:
    """Raise `DirectoryError` if this release must not run the node (rule UP3)."""
    reason = incompatibility(CLUSTER_VERSIONS, CLUSTER_VERSIONS.lowest, identity.promised_version)
    if identity.cluster and reason:
        raise DirectoryError(f"cannot open {path}: {reason}")


def _encode_identity(identity: StoredIdentity, version: int = FORMAT_VERSION) -> bytes:
    """Encode an identity. Until `finish_upgrade`, it keeps the fields that the release which wrote it knows."""
    fields = astuple(identity)
    if identity.promised_version == FIRST_VERSION:
        fields = fields[:-3]
    elif version < PEERS_FORMAT:
        fields = fields[:-1]
    body = encode_plain((version, *fields))
    return _MAGIC + crc32(body).to_bytes(4, "big") + body


def _read_identity(path: DataPath) -> tuple[int, StoredIdentity | None]:
    try:
        with open(path / "identity", "rb") as file:
            packed = file.read(IDENTITY_BYTES_MAX)
    except FileNotFoundError:
        if exists(path / "journal.id"):  # The log store is created after the identity.
            raise DirectoryError(
                f"{path / 'identity'} is missing, although a node has run in this directory; {RECOVERY_ADVICE}"
            ) from None
        return _format_of(CLUSTER_VERSIONS.lowest), None
    except OSError as error:
        raise DirectoryError(f"the identity in {path} cannot be read: {error}") from error
    start = len(_MAGIC) + 4
    body = packed[start:]
    if packed[: len(_MAGIC)] != _MAGIC:
        raise DirectoryError(f"{path / 'identity'} is not an Argosy identity file")
    if crc32(body) != int.from_bytes(packed[len(_MAGIC) : start], "big"):
        raise DirectoryError(f"{path / 'identity'} is corrupt: its checksum is wrong; {RECOVERY_ADVICE}")
    return _decode_identity(path, body)


def _decode_identity(path: DataPath, body: bytes) -> tuple[int, StoredIdentity]:
    try:
        version, *fields = decode_plain(body)
        if not FORMAT_VERSION_MIN <= version <= FORMAT_VERSION:
            alternative = _NEWER_VERSION_ADVICE if version > FORMAT_VERSION else "the version that created it"
            raise DirectoryError(
                f"{path} has format version {version}, but this version of Argosy supports "
                f"{FORMAT_VERSION_MIN} to {FORMAT_VERSION}: use {alternative}"
            )
        identity = StoredIdentity(*fields)
        _check_release(path, identity)
        return version, identity
    except (Malformed, ValueError, TypeError) as error:
        raise DirectoryError(f"{path / 'identity'} is not a valid identity file: {error}") from error
