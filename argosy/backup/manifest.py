"""The manifest, which describes one backup and completes it, and the error for every problem with a backup."""

from base64 import b64decode, b64encode
from dataclasses import dataclass, field
from datetime import UTC, datetime
from hashlib import sha256
from typing import Annotated, Final, Literal

import msgspec

from argosy.backup.encryption import Cipher
from argosy.node.base.codec import Message
from argosy.node.base.errors import ArgosyError, Malformed, public
from argosy.node.base.nesting import shallow_json
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.access import AccessRules, Grant, SqlRole, User
from argosy.ranges.placement.protocol.conditions import SetSnapshotRate
from argosy.ranges.placement.protocol.messages import (
    NEW_CLUSTER_SETTINGS,
    ClusterSettings,
    SetLeaderPreferences,
    SetPdVoters,
    SetRetention,
    SetSettings,
)
from argosy.ranges.placement.protocol.rules import PlacementRule

FORMAT_VERSION: Final = 4
ENCRYPTED_FORMAT: Final = 3  # Formats 1 and 2 are never encrypted, and format 4 may be.
MANIFEST_BYTES_MAX: Final = 16 << 20
FILES_MAX: Final = 64
_MAGIC: Final = b"argosy backup "

Id = Annotated[str, msgspec.Meta(pattern="^[0-9a-f]{32}\\Z")]
Count = Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)]
WallTime = Annotated[float, msgspec.Meta(ge=0, le=1e11)]  # Seconds since 1970.
# The timestamp at which the data was as it is from the first time to the second.
Period = tuple[WallTime, WallTime, Count]
UNKNOWN_END = 0.0  # A period with this end marks the first timestamp that no time of day identifies (rule O8).
CLOCK_STEP_SECONDS = 1.0  # The timeline is too coarse to show a smaller step.


@public
class BackupError(ArgosyError):
    """A backup cannot be written or restored, or is damaged. The message says what to do."""


def damaged(path: object, problem: object) -> BackupError:
    """Return the error for a file that is not as a backup wrote it."""
    text = f"{path} is damaged: {problem}; use another copy of it, or a backup that does not depend on it"
    return BackupError(escape_control_chars(text))


@dataclass(frozen=True, slots=True)
class BackupInfo:
    """The summary of one backup.

    `number` identifies it within its directory. `base` is the number of the backup that it extends, or None for a full
    backup. `rows` includes the older versions and deletions in an incremental backup. `size` is its bytes on disk.
    In the result of `backup`, `removed` has the numbers of the backups that `retain` has removed.
    """

    number: int
    base: int | None
    timestamp: int
    time: datetime
    rows: int
    size: int
    cluster_id: str
    encrypted: bool = False
    removed: tuple[int, ...] = field(default=(), compare=False)


class DataFile(msgspec.Struct, frozen=True):
    """The length, number of versions and checksum of one data file. Its name follows from its position."""

    size: Count
    rows: Count
    sha256: str


class StoredGrant(msgspec.Struct, frozen=True):
    """One role of a user."""

    role: Literal["admin", "write", "read"]
    scope: Literal["all", "prefix", "sql"]
    prefix: bytes


class StoredUser(msgspec.Struct, frozen=True, omit_defaults=True):
    """A user, with the SCRAM verifier of its password or an empty string."""

    name: str
    verifier: str
    grants: tuple[StoredGrant, ...]
    sql: SqlRole | None = None


def stored_users(rules: AccessRules) -> tuple[StoredUser, ...]:
    """Return the users of a cluster in the form of a manifest."""
    return tuple(
        StoredUser(
            user.name,
            user.verifier,
            tuple(StoredGrant(each.role, each.scope, each.prefix) for each in user.grants),
            user.sql,
        )
        for user in rules.users
    )


class Manifest(msgspec.Struct, frozen=True):
    """The description of one backup. `base_id` is None and `after` is 0 for a full backup.

    `cluster_version` was read after the timestamp was chosen, so no row is of a later version. `leases` describes the
    file of lease records, which format 1 lacks. Only an encrypted backup has a `salt`. `unrestored_rows` counts the
    versions in `files` that no restore writes.
    """

    id: Id
    number: Count
    cluster_id: Id
    base_id: Id | None
    after: Count
    timestamp: Count
    time: WallTime
    settings: dict[str, int | bool]
    access_control: bool
    users: tuple[StoredUser, ...]
    files: Annotated[tuple[DataFile, ...], msgspec.Meta(max_length=FILES_MAX)]
    timeline: tuple[Period, ...]
    cluster_version: Count = 1
    leases: DataFile | None = None
    leader_preferences: tuple[Locality, ...] = ()
    salt: bytes = b""
    revoked_keys: tuple[str, ...] = ()
    placement_voters: Count = 0
    access_max_age: Count = 0
    placement_rules: tuple[PlacementRule, ...] = ()
    unrestored_rows: Count = 0
    gateway_only: bool = False
    retention_seconds: float | None = None
    snapshot_rate: Count = 0

    @property
    def size(self) -> int:
        """The bytes of the files, apart from the manifest."""
        return sum(each.size for each in self.files) + (0 if self.leases is None else self.leases.size)

    def info(self) -> BackupInfo:
        """Return the summary for users."""
        base = None if self.base_id is None else self.number - 1
        rows = sum(each.rows for each in self.files) - self.unrestored_rows
        time = as_datetime(self.time)
        return BackupInfo(self.number, base, self.timestamp, time, rows, self.size, self.cluster_id, bool(self.salt))

    def cluster_settings(self) -> ClusterSettings:
        """Return the settings, with the defaults for those that the backup lacks. Raises ValueError."""
        values = [self.settings.get(name, default) for name, default in NEW_CLUSTER_SETTINGS.as_dict().items()]
        settings = msgspec.convert([ClusterSettings.__struct_config__.tag, *values], ClusterSettings)
        settings.check()
        if max(values) >= 1 << 63:
            raise ValueError("a setting is too large")
        return settings

    def setting_commands(self) -> list[Message]:
        """Return the commands that give a new cluster the stored settings. Raises ValueError."""
        commands: list[Message] = [SetSettings(self.cluster_settings())]
        if self.leader_preferences:
            commands.append(SetLeaderPreferences(self.leader_preferences))
        if self.placement_voters:
            commands.append(SetPdVoters(self.placement_voters))
        if self.snapshot_rate:
            commands.append(SetSnapshotRate(self.snapshot_rate))
        if self.retention_seconds is not None:
            commands.append(SetRetention(self.retention_seconds))
        return commands

    def added_to(self, rules: AccessRules) -> AccessRules:
        """Return the next version of a cluster's rules, with the users that they lack. Raises ValueError."""
        users = {user.name: user for user in rules.users}
        number = rules.last_number
        for user in self.users:
            if user.name not in users:
                number += 1
                grants = tuple(Grant(each.role, each.scope, each.prefix) for each in user.grants)
                users[user.name] = User(user.name, number, grants, user.verifier)
            if user.sql is not None:  # The restored owners and grants refer to its id.
                users[user.name] = users[user.name].replace(sql=user.sql)
        ordered = tuple(users[name] for name in sorted(users))
        revoked = tuple(sorted({*rules.revoked_keys, *self.revoked_keys}))
        checked_at = rules.checked_at or ("gateways" if self.gateway_only else "")
        rules = AccessRules(rules.version + 1, rules.enabled or self.access_control, ordered, number, revoked).marked()
        rules = rules.replace(max_age=self.access_max_age, checked_at=checked_at)
        rules.check()
        return rules

    @property
    def latest_time(self) -> float:
        """The latest time that a write in the backup can have. It exceeds `time` if a clock was set back (rule O7)."""
        if all(end <= self.time + CLOCK_STEP_SECONDS for _, end, _ in self.timeline):
            return self.time
        return max(max(start, end + CLOCK_STEP_SECONDS) for start, end, _ in self.timeline)

    def without_timeline(self) -> "Manifest":
        """Return a copy that is small enough to keep for every backup of a long chain."""
        return msgspec.structs.replace(self, timeline=())

    def encode(self, cipher: Cipher | None = None) -> bytes:
        """Return the content of the file. A cipher moves the users and rules to lines that authenticate the first."""
        readable = self if cipher is None else msgspec.structs.replace(self, users=(), placement_rules=())
        body = msgspec.json.encode(readable) + b"\n"
        if cipher is not None and self.placement_rules:
            body += b64encode(cipher.seal(msgspec.json.encode(self.placement_rules), b"rules")) + b"\n"
        if cipher is not None:
            body += b64encode(cipher.seal(msgspec.json.encode(self.users), body)) + b"\n"
        return b"%s%d %s\n%s" % (_MAGIC, FORMAT_VERSION, sha256(body).hexdigest().encode(), body)


def decode_manifest(content: bytes, path: object) -> Manifest:
    """Decode and validate the content of the file at `path`. Raises `BackupError`."""
    header, _, body = content.partition(b"\n")
    version, _, checksum = header.removeprefix(_MAGIC).partition(b" ")
    if not header.startswith(_MAGIC) or not version.isdigit() or len(version) > 9:
        raise damaged(path, "it is not the manifest of an Argosy backup")
    if version not in [b"%d" % each for each in range(1, FORMAT_VERSION + 1)]:
        raise BackupError(
            f"{escape_control_chars(str(path))} has backup format {int(version)}, but this version of Argosy reads "
            f"formats 1 to {FORMAT_VERSION}; use the version that wrote it, or a newer one"
        )
    if checksum != sha256(body).hexdigest().encode():
        raise damaged(path, "its checksum is wrong")
    is_encrypted = int(version) == ENCRYPTED_FORMAT or (int(version) == FORMAT_VERSION and body.count(b"\n") > 1)
    try:
        text = (body.partition(b"\n")[0] if is_encrypted else body).decode()
        manifest = msgspec.json.decode(shallow_json(text), type=Manifest)
        for each in (*manifest.setting_commands(), *manifest.placement_rules):
            each.check()
        if not is_encrypted:  # Its users are sealed, and access control without an admin is invalid.
            manifest.added_to(AccessRules())
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise damaged(path, error) from error
    if manifest.after >= manifest.timestamp or (manifest.base_id is None) != (manifest.after == 0):
        raise damaged(path, "its timestamps contradict each other")
    if is_encrypted != bool(manifest.salt):
        raise damaged(path, "its salt contradicts its format")
    return manifest


def unseal_manifest(manifest: Manifest, content: bytes, cipher: Cipher) -> Manifest:
    """Authenticate the `content` of an encrypted manifest, and return it in full. Raises `BackupError`."""
    try:
        _, *lines, sealed, _ = content.split(b"\n")
        body = b"\n".join(lines)
        stored_rules = cipher.unseal(b64decode(lines[1]), b"rules") if len(lines) > 1 else b"[]"
        rules = msgspec.json.decode(stored_rules, type=tuple[PlacementRule, ...])
        users = msgspec.json.decode(cipher.unseal(b64decode(sealed), body + b"\n"), type=tuple[StoredUser, ...])
    except Malformed, ValueError, msgspec.MsgspecError:
        raise BackupError(f"the passphrase does not open backup {manifest.number}, or that was altered") from None
    return msgspec.structs.replace(manifest, users=users, placement_rules=rules)


def as_datetime(seconds: float) -> datetime:
    """Convert seconds since 1970 to a time in UTC."""
    return datetime.fromtimestamp(seconds, UTC)


def format_time(time: datetime) -> str:
    """Format a time in a form that `argosy restore --time` accepts."""
    return time.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
