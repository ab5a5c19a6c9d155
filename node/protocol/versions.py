"""The versions that this release supports, and the gate that holds a request back until the cluster allows it.

The wire version belongs to one connection, and covers its frames and Raft messages. The cluster version belongs to the
cluster, and covers requests, log entries and stored rows. docs/internals/formats.md has the rules.
"""

from collections.abc import Callable
from typing import Any, ClassVar, Final, NamedTuple

from argosy.node.base.codec import Dispatchable, Message, decode
from argosy.node.base.errors import ClusterTooOld, InvalidMessage, Malformed, UnknownMessage
from argosy.node.base.permissions import Permission
from argosy.node.protocol.denials import internal_error_reply
from argosy.node.protocol.messages import Busy, Refused
from argosy.node.protocol.tags import Tag

FIRST_VERSION: Final = 1
OBJECTS_VERSION: Final = 19  # the cluster version that adds to CBOR, and describes mappings and queues more fully
IDENTIFY_OBJECT_VERSION: Final = 19  # the one whose definitions may call `pg_identify_object`
CLIENT_RETENTION_VERSION: Final = 19  # the one in which a client may store the retention period
SEPARATE_POSTGRES_VERSION: Final = 19  # the one in which `postgres` can be a database of its own
VERSION_MAX: Final = 65_535
FINALIZE_ADVICE: Final = "upgrade all nodes, and run `argosy upgrade finalize`"


class VersionRange(NamedTuple):
    """The versions from `lowest` to `highest`, inclusive."""

    lowest: int
    highest: int

    def __str__(self) -> str:
        return str(self.lowest) if self.lowest == self.highest else f"{self.lowest} to {self.highest}"

    def is_valid(self) -> bool:
        """Return whether the range holds at least one version, and only possible ones."""
        return FIRST_VERSION <= self.lowest <= self.highest <= VERSION_MAX


# Each range starts at the highest version of the previous release. The lowest cluster version is the floor (rule UP8).
WIRE_VERSIONS: Final = VersionRange(2, 2)
CLUSTER_VERSIONS: Final = VersionRange(18, 19)
FLOOR_RELEASE: Final = "0.9.0"  # the first release that supports the floor


def incompatibility(supported: VersionRange, version: int, promised: int) -> str:
    """Return why a release cannot be a node of a cluster and what to do, or an empty string if it can."""
    supports = f"this release of Argosy supports only cluster version {supported}"
    if promised > supported.highest:
        return (
            f"the upgrade to cluster version {promised} can no longer be rolled back, and {supports}; start this node "
            "with the newer release that the other nodes run"
        )
    if version < supported.lowest:
        return (
            f"the cluster version is {version}, and {supports}; upgrade one release at a time, and run `argosy upgrade "
            "finalize` after each"
        )
    return ""


class Unsupported(Message, frozen=True, tag=Tag.UNSUPPORTED):
    """The definite reply to a request that is newer than the cluster version, or than the node's release."""

    reason: str

    def error(self) -> ClusterTooOld:
        """Return the exception for the caller."""
        return ClusterTooOld(self.reason)


class UnservableRequest(Dispatchable):
    """The stand-in for a request that is invalid, or from a later release.

    It is dispatched like any other, and the gate refuses it. The connection stays open for its other requests.
    """

    permission: ClassVar[Permission] = "user"
    since: ClassVar[int] = VERSION_MAX + 1

    def __init__(self, refusal: Message) -> None:
        self.refusal = refusal


def decode_request(body: bytes) -> Any:
    """Decode an untrusted request, or return an `UnservableRequest`. Raises `Malformed` if it is not a message."""
    try:
        return decode(body)
    except InvalidMessage as error:
        return UnservableRequest(Refused(str(error)))
    except UnknownMessage as error:
        reason = (
            "a node runs an older release of Argosy than this client, and does not know its request "
            f"({error.problem}); {FINALIZE_ADVICE}"
        )
        return UnservableRequest(Unsupported(reason))
    except Malformed:
        raise
    except Exception as error:
        return UnservableRequest(internal_error_reply("the decoding of a request", error))


class VersionGate:
    """A node's durable knowledge of the cluster version.

    1. `version` is a version that the cluster has reached. `promised` is at least as high, and the node never again
       runs a release that lacks it. Neither decreases.
    2. `save(version, promised)` returns whether it has made them durable. They change only after that.
    """

    def __init__(
        self,
        supported: VersionRange = CLUSTER_VERSIONS,
        version: int = CLUSTER_VERSIONS.lowest,
        promised: int = CLUSTER_VERSIONS.lowest,
        save: Callable[[int, int], bool] = lambda version, promised: True,
    ) -> None:
        self.supported = supported
        self.version = version
        self.promised = promised
        self._save = save
        self.is_informed = False  # The placement driver has answered since the node started.

    def learn(self, version: int, target: int) -> bool:
        """Record the cluster version, and promise the version that it is rising to. Returns whether either is news."""
        self.is_informed = True
        version = max(self.version, version)
        # A node that was rolled back just as the rise began cannot promise. The rise then waits for it.
        promised = max(self.promised, version, target if target <= self.supported.highest else version)
        if (version, promised) == (self.version, self.promised) or not self._save(version, promised):
            return False
        self.version, self.promised = version, promised
        return True

    def refusal(self, message: Dispatchable) -> Message | None:
        """Return the reply to a request that the cluster version does not allow, or None.

        The sender is told to retry if the cluster may have reached the version without this node knowing it yet.
        """
        needed = message.since
        if needed <= self.version:
            return None
        if isinstance(message, UnservableRequest):
            return message.refusal
        needs = f"{type(message).__name__} needs cluster version {needed}"
        if needed <= self.promised or not self.is_informed:
            return Busy(f"{needs}, which the cluster has not confirmed yet; see `argosy upgrade status`")
        return Unsupported(f"{needs}, but the cluster version is {self.version}; {FINALIZE_ADVICE}")
