"""The versions that this release supports, and the gate that holds a request back until the cluster allows it.

The wire version belongs to one connection, and covers its frames and Raft messages. The cluster version belongs to the
cluster, and covers requests, log entries and stored rows. docs/internals/versions.md has the rules.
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
POSTGRES_VERSION: Final = 2  # the cluster version that has the types and the stored texts of PostgreSQL's dialect
OPERATIONS_VERSION: Final = 7  # the one that has session lists and leader preferences
APPLICATIONS_VERSION: Final = 8  # the one that has composite types, domains and notifications
ROUTINES_VERSION: Final = 9  # the one that has schemas, temporary tables, functions and triggers
NORMALIZED_KEYS_VERSION: Final = 10  # the one that has normalized keys for jsonb, and the collations of columns
SUMMARIES_VERSION: Final = 10  # the one in which ranges store their summaries, and each node collects its garbage
WARMING_VERSION: Final = 10  # the one whose heartbeats say that a node is still verifying its rows
PRIVILEGES_VERSION: Final = 13  # the one that has SQL roles, owners and grants, and revoked certificates
TEXT_SEARCH_VERSION: Final = 13  # the types, functions and GIN class of full-text search
PLANS_VERSION: Final = 12  # the one that has the statistics of tables, and GIN indexes with entries
SHARDED_KEYS_VERSION: Final = 13  # the one that has hash-sharded primary keys and indexes
# The one that has exclusion constraints, row-level security, the NULLS order of indexes, regclass columns, tables
# without columns, `json_populate_record`, and `version` in Argosy's dialect.
TABLE_FEATURES_VERSION: Final = 13
DEADLINES_VERSION: Final = 14  # the one that stores the deadlines of TTL leases
TRIGRAMS_VERSION: Final = 14  # the one whose trigram indexes have entries
PLANES_VERSION: Final = 14  # the one whose placement driver grows, and whose nodes answer while that is down
SHARING_VERSION: Final = 14  # the one that has size limits, maximum timeouts and built-in roles
CONDITIONS_VERSION: Final = 15  # the one whose heartbeats report disk space, sync times and round trips
LEASE_NAMES_VERSION: Final = 15  # the one in which the version of a key names its TTL lease
SWEEPS_VERSION: Final = 16  # the one whose ranges tell a sweep which of its keys are locked
HOSTS_VERSION: Final = 15  # the one whose indexes record their Unicode and time zone data, and that has wide tables
WINDOWS_VERSION: Final = 15  # the one whose leaders hand out the values of sequences
DIVIDED_COMMANDS_VERSION: Final = 16  # the one whose nodes divide a command that would copy too many bytes
CLAIMS_VERSION: Final = 16  # the one that has the claims of table locks, and the probes of SKIP LOCKED
KEPT_SPLITS_VERSION: Final = 16  # the one in which a split waits for its load
CARRIED_SPLITS_VERSION: Final = 17  # the one in which such a split follows its table into new storage
LOST_RANGES_VERSION: Final = 16  # the one in which a lost range can be given up
SYNC_TIMES_VERSION: Final = 16  # the one whose heartbeats report a sync time both with and without its bytes
PROBES_VERSION: Final = 16  # the one whose ranges answer probes
TRACES_VERSION: Final = 16  # the one whose nodes report the time of a traced request
ISSUED_TIMESTAMPS_VERSION: Final = 16  # the one whose nodes confirm timestamps for each other
SEQUENCE_DATA_VERSION: Final = 16  # the one that has `pg_get_sequence_data`
NESTED_SUMS_VERSION: Final = 16  # the one whose SQL does not add signs to the depth of parentheses
COMPRESSION_VERSION: Final = 16  # the one whose nodes compress large rows and snapshots
LEASED_WRITES_VERSION: Final = 15  # the one in which a single command puts an etcd key with a lease
RULES_VERSION: Final = 15  # the one that has placement rules
DAY_FIRST_VERSION: Final = 15  # the one that has DateStyle DMY and `parse_ident`
EXACT_DECIMALS_VERSION: Final = 16  # the one whose decimal arithmetic is not rounded to 38 digits
EXACT_RECORDS_VERSION: Final = 16  # the one whose indexes record all rules of their time zones
ROUNDED_ONCE_VERSION: Final = 17  # the one whose indexes and programs round an arithmetic expression only once
STEADY_GROUPS_VERSION: Final = 17  # the one whose busy Raft groups have no timers
ADDS_VERSION: Final = 17  # the one that has adds in transactions, and adds with bounds
SAFE_DEFAULTS_VERSION: Final = 18  # the one that stores the retention period, and whose adds keep a TTL
VERSION_MAX: Final = 65_535
FINALIZE_ADVICE: Final = "upgrade all nodes, and run `argosy upgrade finalize`"
FRAGMENTS_WIRE_VERSION: Final = 2  # the wire version that sends large messages in fragments


class VersionRange(NamedTuple):
    """The versions from `lowest` to `highest`, inclusive."""

    lowest: int
    highest: int

    def __str__(self) -> str:
        return str(self.lowest) if self.lowest == self.highest else f"{self.lowest} to {self.highest}"

    def is_valid(self) -> bool:
        """Return whether the range holds at least one version, and only possible ones."""
        return FIRST_VERSION <= self.lowest <= self.highest <= VERSION_MAX


# Each range must include the highest version of the previous release.
WIRE_VERSIONS: Final = VersionRange(1, 2)
CLUSTER_VERSIONS: Final = VersionRange(1, 18)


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
    3. Below `sizes_version`, a request is also refused if `oversized_part` names a part of it that is too large. The
       layer that knows the limits sets both.
    """

    def __init__(
        self,
        supported: VersionRange = CLUSTER_VERSIONS,
        version: int = FIRST_VERSION,
        promised: int = FIRST_VERSION,
        save: Callable[[int, int], bool] = lambda version, promised: True,
    ) -> None:
        self.supported = supported
        self.version = version
        self.promised = promised
        self._save = save
        self.sizes_version = FIRST_VERSION
        self.oversized_part: Callable[[Dispatchable], str] = lambda message: ""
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
        needed, subject = message.since, ""
        is_stored = message.kind not in ("query", "nearby")  # A query reaches no log, and just finds nothing.
        if needed <= self.version < self.sizes_version and is_stored and (subject := self.oversized_part(message)):
            needed = self.sizes_version
        if needed <= self.version:
            return None
        if isinstance(message, UnservableRequest):
            return message.refusal
        needs = f"{subject or type(message).__name__} needs cluster version {needed}"
        if needed <= self.promised or not self.is_informed:
            return Busy(f"{needs}, which the cluster has not confirmed yet; see `argosy upgrade status`")
        return Unsupported(f"{needs}, but the cluster version is {self.version}; {FINALIZE_ADVICE}")
