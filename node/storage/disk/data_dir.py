"""A node's folder on disk: who it belongs to, that nobody else has it open, and its identity.

Owns the folder's lock, modes and the identity file. Does not own what lies in `journal` and `state`
(node/storage/log/store.py, node/storage/state/store.py). The identity is written aside, synced, renamed, and the folder synced (traps 38),
so a kill at any moment leaves the old one or the new one. Read next: argosy/runtime/wiring.py.
"""

import fcntl
import os
from dataclasses import astuple, dataclass, replace
from pathlib import Path
from zlib import crc32

from mypy_extensions import mypyc_attr

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.errors import RECOVERY_ADVICE, DirectoryError, DirectoryInUse, Malformed
from argosy.node.base.files import make_directory, sync_directory, sync_file, write_atomic
from argosy.node.base.fork import fork_registry
from argosy.node.storage.disk.ballast import Ballast
from argosy.node.storage.disk.space import DISK_FULL_ERRNOS, low_space_reason

FORMAT_VERSION = 6
FORMAT_VERSION_MIN = 5  # It has no digests in its state store, and node/storage/integrity/repair.py adds them.
IDENTITY_BYTES_MAX = 1 << 20
CLUSTER_ID_BYTES = 16
_MAGIC = b"argosy identity\n"
_RECOVERING_FILE = "recovering"
_RECOVERED_PREFIX = "recovered-"  # what stood here before a recovery, for people
# with one of these the folder is a node's, whatever else lies there
_NODE_MARKER_FILES = frozenset({"identity", "journal.id"})
# What may lie in a fresh one.
_FRESH_DIR_FILES = frozenset({"lock", "identity.new", "state", "state.id", "state.id.new", "lost+found"})


@dataclass(frozen=True, slots=True)
class StoredIdentity:
    """Whose folder this is.

    `cluster` is 16 bytes (empty: not yet joined), `node` the node's id (0: not yet given), `life` counts the
    openings and is durable before it is used, `token` makes a join repeatable, `routes` are the last known
    (node, address) of group 0's members.
    """

    cluster: bytes
    node: int
    incarnation: int
    join_token: bytes
    address: str
    routes: tuple[tuple[int, str], ...] = ()


@mypyc_attr(weakrefs=True)
class DataDir:
    """An open folder of one node; `close` it to let another process have it.

    `identity` is None as long as none was written: the folder is fresh.
    """

    def __init__(self, path: Path, lock_fd: int) -> None:
        self.path = path
        self.identity: StoredIdentity | None = None
        self.format_version = FORMAT_VERSION  # An older one stays in the identity file until the upgrade has succeeded.
        self._lock_fd = lock_fd
        fork_registry.add(self)

    @property
    def log_path(self) -> Path:
        """Where the journal lies."""
        return self.path / "journal"

    @property
    def state_path(self) -> Path:
        """Where the state lies."""
        return self.path / "state"

    def write_identity(self, identity: StoredIdentity) -> None:
        """Make it durable, then `self.identity`. Raises `DirectoryError` rather than give the folder to another."""
        assert self._lock_fd >= 0, "the directory is open"
        old = self.identity
        assert len(identity.cluster) in (0, CLUSTER_ID_BYTES), "a cluster id has 16 bytes"
        if old is not None:
            if old.cluster:
                self.check_cluster(identity.cluster)
            if old.node and old.node != identity.node:
                raise DirectoryError(f"{self.path} belongs to node {old.node}, not to node {identity.node}")
            assert identity.incarnation >= old.incarnation, "lives never go backwards"
        required = old is None or replace(old, routes=identity.routes) != identity
        try:
            self._store_identity(identity, required)
        except OSError as error:
            if required:
                advice = "; make room there and start again" if error.errno in DISK_FULL_ERRNOS else ""
                raise DirectoryError(f"the identity in {self.path} cannot be written: {error}{advice}") from error
            # Routes help the next start to find the others; the old ones do too, so a full disk is no reason to stop.
        self.identity = identity

    def finish_upgrade(self) -> None:
        """Record that the state store has the current format, so that older versions refuse the directory."""
        if self.format_version != FORMAT_VERSION and self.identity is not None:
            self.format_version = FORMAT_VERSION
            self.write_identity(self.identity)

    def _store_identity(self, identity: StoredIdentity, required: bool) -> None:
        """Write the identity file. If it is `needed` and the disk is full, free space for it first. Raises `OSError`.

        The lock file's block is tried first, because the replaced identity file gives one block back.
        """
        sources = [self._truncate_lock_file, Ballast(self.state_path).release, Ballast(self.log_path).release]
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
        """Raises `DirectoryError` if the folder belongs to another cluster than this."""
        if self.identity is not None and self.identity.cluster not in (b"", cluster):
            raise DirectoryError(
                f"{self.path} belongs to cluster {self.identity.cluster.hex()}, not to {cluster.hex() or 'a new one'}: "
                "give this node another directory, or start it with the cluster that it belongs to"
            )

    # -- recovery of a lost majority (node/storage/recovery.py) ------------------------------------------------------------

    def pending_recovery(self) -> bytes | None:
        """The plan whose steps were begun here and not finished, None if there is none."""
        try:
            return (self.path / _RECOVERING_FILE).read_bytes()
        except FileNotFoundError:
            return None

    def begin_recovery(self, plan: bytes, name: str, backup: bytes) -> None:
        """Keep what stood here `before` for people; from then on the folder does not start until `end_recovery`."""
        write_atomic(self.path, f"{_RECOVERED_PREFIX}{name}.json", backup)
        write_atomic(self.path, _RECOVERING_FILE, plan)

    def switch_cluster(self, cluster: bytes, routes: tuple[tuple[int, str], ...]) -> None:
        """The node belongs to another cluster from now on, as the same node: nobody of the old one talks to it."""
        assert self.identity is not None and self.pending_recovery() is not None, "only within a recovery"
        identity = replace(self.identity, cluster=cluster, routes=routes)
        write_atomic(self.path, "identity", _encode_identity(identity, self.format_version))
        self.identity = identity

    def end_recovery(self) -> None:
        """All steps are done: the folder may start."""
        (self.path / _RECOVERING_FILE).unlink()
        sync_directory(self.path)

    def close(self) -> None:
        """Let another process open it."""
        if self._lock_fd >= 0:
            os.close(self._lock_fd)
            self._lock_fd = -1
        fork_registry.discard(self)

    def release_after_fork(self) -> None:
        """The lock belongs to the parent; held by a forked child, it would outlive it (traps 26)."""
        self.close()


def open_data_dir(path: str | Path) -> DataDir:
    """Open a node's folder, made if missing, for this process alone; an identity found there begins its next life.

    Raises `DirectoryError`: in use, not a node's folder, of a newer version, its identity is torn, or fresh on a full
    disk.
    """
    root = Path(path)
    try:
        str(root).encode()  # LMDB takes no other names
        make_directory(root)
        names = set(os.listdir(root))
        foreign = names - _FRESH_DIR_FILES
        if foreign and names.isdisjoint(_NODE_MARKER_FILES):
            raise DirectoryError(f"{root} is not a node's directory: it holds {min(foreign)!r}; use an empty one")
        os.chmod(root, 0o700)
        lock_fd = os.open(root / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except (OSError, ValueError) as error:
        raise DirectoryError(f"{root} cannot be opened as a node's directory: {error}") from error
    directory = DataDir(root, lock_fd)
    try:
        _acquire_lock(root, lock_fd)
        if directory.pending_recovery() is not None:
            raise DirectoryError(
                f"recover was cut short in {root}: run `argosy recover apply --data {root}` again, with the same plan"
            )
        directory.format_version, identity = _read_identity(root)
        if identity is not None:
            directory.write_identity(replace(identity, incarnation=identity.incarnation + 1))
        # it would take no writes, and without any room its first mapped file is a SIGBUS
        elif reason := low_space_reason(root):
            raise DirectoryError(f"{reason}; make room there and start again")
    except BaseException:
        directory.close()
        raise
    return directory


def open_stopped_data_dir(path: str | Path) -> DataDir:
    """Open the folder of a node that does not run, as it lies: nothing is made in it, and no life begins.

    Raises `DirectoryError`: in use, not the folder of a node that has joined a cluster, or its identity is torn.
    """
    root = Path(path)
    try:
        lock_fd = os.open(root / "lock", os.O_RDWR | os.O_CLOEXEC)
    except OSError as error:
        raise DirectoryError(f"{root} is not a node's directory: {error}") from error
    directory = DataDir(root, lock_fd)
    try:
        _acquire_lock(root, lock_fd)
        directory.format_version, directory.identity = _read_identity(root)
        if directory.identity is None or not directory.identity.cluster:
            raise DirectoryError(f"{root} holds no node that has joined a cluster")
    except BaseException:
        directory.close()
        raise
    return directory


def _acquire_lock(path: Path, lock_fd: int) -> None:
    try:
        fcntl.flock(lock_fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as error:
        owner = os.pread(lock_fd, 20, 0).decode("ascii", "replace").strip()
        ours = owner == str(os.getpid())
        hint = "this one; any of its threads may use what it has opened" if ours else "one process at a time"
        raise DirectoryInUse(f"{path} is in use by process {owner or 'unknown'}: {hint}") from error
    _write_pid(lock_fd)


def _write_pid(lock_fd: int) -> None:
    """Write this process's id into the lock file, keeping the file's disk block."""
    try:
        os.ftruncate(lock_fd, os.pwrite(lock_fd, b"%d\n" % os.getpid(), 0))
    except OSError:
        pass  # the disk is full; the lock holds without the name of its owner


def _encode_identity(identity: StoredIdentity, version: int = FORMAT_VERSION) -> bytes:
    body = encode_plain((version, *astuple(identity)))
    return _MAGIC + crc32(body).to_bytes(4, "big") + body


def _read_identity(path: Path) -> tuple[int, StoredIdentity | None]:
    try:
        with open(path / "identity", "rb") as file:
            packed = file.read(IDENTITY_BYTES_MAX)
    except FileNotFoundError:
        if (path / "journal.id").exists():  # the journal is made after the identity
            raise DirectoryError(f"{path / 'identity'} is missing, and was not before; {RECOVERY_ADVICE}") from None
        return FORMAT_VERSION, None
    except OSError as error:
        raise DirectoryError(f"the identity in {path} cannot be read: {error}") from error
    start = len(_MAGIC) + 4
    body = packed[start:]
    if packed[: len(_MAGIC)] != _MAGIC:
        raise DirectoryError(f"{path / 'identity'} is foreign: no node wrote it")
    if crc32(body) != int.from_bytes(packed[len(_MAGIC) : start], "big"):
        raise DirectoryError(f"{path / 'identity'} is torn: its checksum is wrong; {RECOVERY_ADVICE}")
    return _decode_identity(path, body)


def _decode_identity(path: Path, body: bytes) -> tuple[int, StoredIdentity]:
    try:
        version, *fields = decode_plain(body)
        if not FORMAT_VERSION_MIN <= version <= FORMAT_VERSION:
            other = "a newer one" if version > FORMAT_VERSION else "the one that made it"
            raise DirectoryError(
                f"{path} has format version {version}; this version of Argosy knows {FORMAT_VERSION}: use {other}"
            )
        return version, StoredIdentity(*fields)
    except (Malformed, ValueError, TypeError) as error:
        raise DirectoryError(f"{path / 'identity'} is foreign: {error}") from error
