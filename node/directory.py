"""A node's folder on disk: who it belongs to, that nobody else has it open, and its identity.

Owns the folder's lock, modes and the identity file. Does not own what lies in `journal` and `state`
(node/journal.py, node/state.py). The identity is written aside, synced, renamed, and the folder synced (traps 38),
so a kill at any moment leaves the old one or the new one. Read next: argosy/assembly.py.
"""

import fcntl
import os
from dataclasses import astuple, dataclass, replace
from pathlib import Path
from zlib import crc32

from mypy_extensions import mypyc_attr

from node.ballast import Ballast
from node.codec import decode_plain, encode_plain
from node.durability import sync_file
from node.errors import RECOVER, DirectoryError, DirectoryInUse, Malformed
from node.forks import owned
from node.space import FULL, shortage

FORMAT_VERSION = 6
FORMAT_VERSION_MIN = 5  # It has no digests in its state store, and node/repair.py adds them.
IDENTITY_BYTES_MAX = 1 << 20
CLUSTER_BYTES = 16
_MAGIC = b"argosy identity\n"
_RECOVERING = "recovering"
_RECOVERED = "recovered-"  # what stood here before a recovery, for people
_OURS = frozenset({"identity", "journal.id"})  # with one of these the folder is a node's, whatever else lies there
# What may lie in a fresh one.
_BEGUN = frozenset({"lock", "identity.new", "state", "state.id", "state.id.new", "lost+found"})


@dataclass(frozen=True, slots=True)
class StoredIdentity:
    """Whose folder this is.

    `cluster` is 16 bytes (empty: not yet joined), `node` the node's id (0: not yet given), `life` counts the
    openings and is durable before it is used, `token` makes a join repeatable, `routes` are the last known
    (node, address) of group 0's members.
    """

    cluster: bytes
    node: int
    life: int
    token: bytes
    address: str
    routes: tuple[tuple[int, str], ...] = ()


@mypyc_attr(weakrefs=True)
class Directory:
    """An open folder of one node; `close` it to let another process have it.

    `identity` is None as long as none was written: the folder is fresh.
    """

    def __init__(self, path: Path, lock: int) -> None:
        self.path = path
        self.identity: StoredIdentity | None = None
        self.format = FORMAT_VERSION  # An older one stays in the identity file until the upgrade has succeeded.
        self._lock = lock
        owned.add(self)

    @property
    def journal_path(self) -> Path:
        """Where the journal lies."""
        return self.path / "journal"

    @property
    def state_path(self) -> Path:
        """Where the state lies."""
        return self.path / "state"

    def write_identity(self, identity: StoredIdentity) -> None:
        """Make it durable, then `self.identity`. Raises `DirectoryError` rather than give the folder to another."""
        assert self._lock >= 0, "the directory is open"
        old = self.identity
        assert len(identity.cluster) in (0, CLUSTER_BYTES), "a cluster id has 16 bytes"
        if old is not None:
            if old.cluster:
                self.expect_cluster(identity.cluster)
            if old.node and old.node != identity.node:
                raise DirectoryError(f"{self.path} belongs to node {old.node}, not to node {identity.node}")
            assert identity.life >= old.life, "lives never go backwards"
        needed = old is None or replace(old, routes=identity.routes) != identity
        try:
            self._store_identity(identity, needed)
        except OSError as error:
            if needed:
                advice = "; make room there and start again" if error.errno in FULL else ""
                raise DirectoryError(f"the identity in {self.path} cannot be written: {error}{advice}") from error
            # Routes help the next start to find the others; the old ones do too, so a full disk is no reason to stop.
        self.identity = identity

    def finish_upgrade(self) -> None:
        """Record that the state store has the current format, so that older versions refuse the directory."""
        if self.format != FORMAT_VERSION and self.identity is not None:
            self.format = FORMAT_VERSION
            self.write_identity(self.identity)

    def _store_identity(self, identity: StoredIdentity, needed: bool) -> None:
        """Write the identity file. If it is `needed` and the disk is full, free space for it first. Raises `OSError`.

        The lock file's block is tried first, because the replaced identity file gives one block back.
        """
        sources = [self._empty_lock, Ballast(self.state_path).release, Ballast(self.journal_path).release]
        while True:
            try:
                write_whole(self.path, "identity", _pack(identity, self.format))
                break
            except OSError as error:
                if error.errno not in FULL or not (needed and sources):
                    raise
                sources.pop(0)()
        if not os.fstat(self._lock).st_size:
            _sign(self._lock)

    def _empty_lock(self) -> bool:
        os.ftruncate(self._lock, 0)
        sync_file(self._lock)
        return True

    def expect_cluster(self, cluster: bytes) -> None:
        """Raises `DirectoryError` if the folder belongs to another cluster than this."""
        if self.identity is not None and self.identity.cluster not in (b"", cluster):
            raise DirectoryError(
                f"{self.path} belongs to cluster {self.identity.cluster.hex()}, not to {cluster.hex() or 'a new one'}: "
                "give this node another directory, or start it with the cluster that it belongs to"
            )

    # -- recovery of a lost majority (node/recovery.py) ------------------------------------------------------------

    def recovering(self) -> bytes | None:
        """The plan whose steps were begun here and not finished, None if there is none."""
        try:
            return (self.path / _RECOVERING).read_bytes()
        except FileNotFoundError:
            return None

    def begin_recovery(self, plan: bytes, name: str, before: bytes) -> None:
        """Keep what stood here `before` for people; from then on the folder does not start until `end_recovery`."""
        write_whole(self.path, f"{_RECOVERED}{name}.json", before)
        write_whole(self.path, _RECOVERING, plan)

    def enter_cluster(self, cluster: bytes, routes: tuple[tuple[int, str], ...]) -> None:
        """The node belongs to another cluster from now on, as the same node: nobody of the old one talks to it."""
        assert self.identity is not None and self.recovering() is not None, "only within a recovery"
        identity = replace(self.identity, cluster=cluster, routes=routes)
        write_whole(self.path, "identity", _pack(identity, self.format))
        self.identity = identity

    def end_recovery(self) -> None:
        """All steps are done: the folder may start."""
        (self.path / _RECOVERING).unlink()
        sync_folder(self.path)

    def close(self) -> None:
        """Let another process open it."""
        if self._lock >= 0:
            os.close(self._lock)
            self._lock = -1
        owned.discard(self)

    def let_go_in_child(self) -> None:
        """The lock belongs to the parent; held by a forked child, it would outlive it (traps 26)."""
        self.close()


def open_directory(path: str | Path) -> Directory:
    """Open a node's folder, made if missing, for this process alone; an identity found there begins its next life.

    Raises `DirectoryError`: in use, not a node's folder, of a newer version, its identity is torn, or fresh on a full
    disk.
    """
    place = Path(path)
    try:
        str(place).encode()  # LMDB takes no other names
        make_folder(place)
        found = set(os.listdir(place))
        foreign = found - _BEGUN
        if foreign and found.isdisjoint(_OURS):
            raise DirectoryError(f"{place} is not a node's directory: it holds {min(foreign)!r}; use an empty one")
        os.chmod(place, 0o700)
        lock = os.open(place / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except (OSError, ValueError) as error:
        raise DirectoryError(f"{place} cannot be opened as a node's directory: {error}") from error
    directory = Directory(place, lock)
    try:
        _take(place, lock)
        if directory.recovering() is not None:
            raise DirectoryError(
                f"recover was cut short in {place}: run `argosy recover apply --data {place}` again, with the same plan"
            )
        directory.format, identity = _read_identity(place)
        if identity is not None:
            directory.write_identity(replace(identity, life=identity.life + 1))
        elif full := shortage(place):  # it would take no writes, and without any room its first mapped file is a SIGBUS
            raise DirectoryError(f"{full}; make room there and start again")
    except BaseException:
        directory.close()
        raise
    return directory


def make_folder(place: Path) -> None:
    """Make it if it is missing. Raises OSError; where it is a link to nothing, it says so."""
    try:
        place.mkdir(mode=0o700, parents=True, exist_ok=True)
    except FileExistsError as error:
        there = Path(error.filename)
        if there.exists():
            raise
        raise OSError(f"{there} is a link to {there.readlink()}, which is not there: is its disk mounted?") from error


def open_stopped(path: str | Path) -> Directory:
    """Open the folder of a node that does not run, as it lies: nothing is made in it, and no life begins.

    Raises `DirectoryError`: in use, not the folder of a node that has joined a cluster, or its identity is torn.
    """
    place = Path(path)
    try:
        lock = os.open(place / "lock", os.O_RDWR | os.O_CLOEXEC)
    except OSError as error:
        raise DirectoryError(f"{place} is not a node's directory: {error}") from error
    directory = Directory(place, lock)
    try:
        _take(place, lock)
        directory.format, directory.identity = _read_identity(place)
        if directory.identity is None or not directory.identity.cluster:
            raise DirectoryError(f"{place} holds no node that has joined a cluster")
    except BaseException:
        directory.close()
        raise
    return directory


def _take(place: Path, lock: int) -> None:
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as error:
        owner = os.pread(lock, 20, 0).decode("ascii", "replace").strip()
        ours = owner == str(os.getpid())
        hint = "this one; any of its threads may use what it has opened" if ours else "one process at a time"
        raise DirectoryInUse(f"{place} is in use by process {owner or 'unknown'}: {hint}") from error
    _sign(lock)


def _sign(lock: int) -> None:
    """Write this process's id into the lock file, keeping the file's disk block."""
    try:
        os.ftruncate(lock, os.pwrite(lock, b"%d\n" % os.getpid(), 0))
    except OSError:
        pass  # the disk is full; the lock holds without the name of its owner


def _pack(identity: StoredIdentity, version: int = FORMAT_VERSION) -> bytes:
    body = encode_plain((version, *astuple(identity)))
    return _MAGIC + crc32(body).to_bytes(4, "big") + body


def _read_identity(place: Path) -> tuple[int, StoredIdentity | None]:
    try:
        with open(place / "identity", "rb") as file:
            packed = file.read(IDENTITY_BYTES_MAX)
    except FileNotFoundError:
        if (place / "journal.id").exists():  # the journal is made after the identity
            raise DirectoryError(f"{place / 'identity'} is missing, and was not before; {RECOVER}") from None
        return FORMAT_VERSION, None
    except OSError as error:
        raise DirectoryError(f"the identity in {place} cannot be read: {error}") from error
    start = len(_MAGIC) + 4
    body = packed[start:]
    if packed[: len(_MAGIC)] != _MAGIC:
        raise DirectoryError(f"{place / 'identity'} is foreign: no node wrote it")
    if crc32(body) != int.from_bytes(packed[len(_MAGIC) : start], "big"):
        raise DirectoryError(f"{place / 'identity'} is torn: its checksum is wrong; {RECOVER}")
    return _unpack(place, body)


def _unpack(place: Path, body: bytes) -> tuple[int, StoredIdentity]:
    try:
        version, *fields = decode_plain(body)
        if not FORMAT_VERSION_MIN <= version <= FORMAT_VERSION:
            other = "a newer one" if version > FORMAT_VERSION else "the one that made it"
            raise DirectoryError(
                f"{place} has format version {version}; this version of Argosy knows {FORMAT_VERSION}: use {other}"
            )
        return version, StoredIdentity(*fields)
    except (Malformed, ValueError, TypeError) as error:
        raise DirectoryError(f"{place / 'identity'} is foreign: {error}") from error


def write_whole(folder: Path, name: str, content: bytes, mode: int = 0o600) -> None:
    """The file has this content, or its old one, whenever we are killed (traps 38)."""
    aside = folder / f"{name}.new"
    file = os.open(aside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, mode)
    try:
        written = os.write(file, content)
        if written != len(content):
            raise OSError(f"only {written} of {len(content)} bytes could be written")
        sync_file(file)
    finally:
        os.close(file)
    os.replace(aside, folder / name)
    sync_folder(folder)


def sync_folder(folder: Path) -> None:
    """Names in this folder that came or went are durable."""
    opened = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        sync_file(opened)
    finally:
        os.close(opened)
