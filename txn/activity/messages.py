"""The requests for the sessions, statement statistics and metrics of a node's gateways, and their replies.

A user is named by its number in the access rules. Times are in seconds since the Unix epoch, on the gateway's clock.
"""

from typing import ClassVar, Final, Literal

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag
lazy from argosy.txn.protocol.validation import require

GatewayName = Literal["pg", "etcd"]
SECRET_BYTES: Final = 4
# The high bits of a process id are its node's id modulo NODE_SLOTS, so the ids of different gateways differ.
NODE_SLOTS: Final = 1 << 12
IDS_PER_NODE: Final = (1 << 31) // NODE_SLOTS


def first_process_id(node: int) -> int:
    """Return the first of the IDS_PER_NODE process ids that belong to a node."""
    return node % NODE_SLOTS * IDS_PER_NODE


def is_process_of(node: int, process_id: int) -> bool:
    """Return whether a process id belongs to a node."""
    return 0 <= process_id - first_process_id(node) < IDS_PER_NODE


class ListMembers(ServiceRequest, Message, frozen=True, tag=Tag.LIST_MEMBERS):
    """A query for the nodes that the receiving node knows. It needs no quorum. The reply is MemberList."""

    permission: ClassVar[Permission] = "user"


class MemberList(Message, frozen=True, tag=Tag.MEMBER_LIST):
    """The id and the address of each node. Access control sets `user` if the sender is not an admin."""

    addresses: tuple[tuple[int, str], ...]
    user: int = 0
    is_monitor: bool = False  # whether that user may list the sessions and statements of all others


class GatewayRequest(ServiceRequest):
    """A request that a node passes to one of its gateways.

    The node itself replies Done if it has no such gateway, and Refused if the gateway does not answer.
    """

    __slots__ = ()

    @property
    def gateway(self) -> GatewayName:
        """The protocol of the gateway that answers."""
        return "pg"


# -- Sessions --------------------------------------------------------------------------------------------------------


class ListSessions(GatewayRequest, Message, frozen=True, tag=Tag.LIST_SESSIONS):
    """A query for the sessions of `user`, or for all with 0. The reply is SessionList.

    With `normalized`, the statements have no literals.
    """

    user: int
    normalized: bool
    permission: ClassVar[Permission] = "own"


class SessionInfo(Message, frozen=True, tag=Tag.SESSION_INFO):
    """A PostgreSQL session, in the terms of pg_stat_activity. `blockers` are process ids, or 0 for other clients."""

    node: int
    process_id: int
    user: int
    user_name: str
    database_id: int
    database: str
    application: str
    client_host: str
    client_port: int
    listed_at: float
    started_at: float
    transaction_started_at: float | None
    query_started_at: float | None
    state_changed_at: float
    state: str
    wait_type: str
    wait_event: str
    blockers: tuple[int, ...]
    query_id: int
    query: str


class SessionList(Message, frozen=True, tag=Tag.SESSION_LIST):
    """The sessions of one gateway."""

    sessions: tuple[SessionInfo, ...]


class SignalSession(GatewayRequest, Message, frozen=True, tag=Tag.SIGNAL_SESSION):
    """An admin's request to cancel a session's statement, or to end the session. The reply is SessionSignalled."""

    process_id: int
    terminate: bool
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Validate the fields."""
        require(0 <= self.process_id < NODE_SLOTS * IDS_PER_NODE, "a process id must be a non-negative 32-bit integer")

    def __str__(self) -> str:
        return f"{'terminate' if self.terminate else 'cancel the statement of'} session {self.process_id}"


class SignalOwnSession(SignalSession, Message, frozen=True, tag=Tag.SIGNAL_OWN_SESSION):
    """The same request for a session that must belong to `user`. With 0, it must have `secret` in its cancel key."""

    user: int
    secret: bytes
    permission: ClassVar[Permission] = "own"

    def check(self) -> None:
        """Validate the fields."""
        SignalSession.check(self)
        require(len(self.secret) <= SECRET_BYTES, f"the secret of a cancel key has at most {SECRET_BYTES} bytes")


SignalOutcome = Literal["signalled", "missing", "denied"]


class SessionSignalled(Message, frozen=True, tag=Tag.SESSION_SIGNALLED):
    """The outcome of a signal. A session that was `signalled` may have had no statement to cancel."""

    outcome: SignalOutcome

    def __str__(self) -> str:
        return self.outcome


# -- Statements ------------------------------------------------------------------------------------------------------


class ListStatements(GatewayRequest, Message, frozen=True, tag=Tag.LIST_STATEMENTS):
    """A query for the statistics of statements. The reply is StatementList.

    Unless `user` is 0, the statements of other users have the id 0 and no text.
    """

    user: int
    permission: ClassVar[Permission] = "own"


class StatementInfo(Message, frozen=True, tag=Tag.STATEMENT_INFO):
    """The statistics of a normalized statement. `squares` is the sum of the squared durations of the calls.

    `shortest` and `longest` cover the calls since `extremes_since`. They are infinity and 0 until there is one.
    """

    user: int
    user_name: str
    database_id: int
    database: str
    query_id: int
    query: str
    calls: int
    rows: int
    requests: int
    retries: int
    seconds: float
    squares: float
    shortest: float
    longest: float
    counted_since: float
    extremes_since: float


class StatementList(Message, frozen=True, tag=Tag.STATEMENT_LIST):
    """The statements of one gateway. `evictions` counts the times that it has made room since `reset_at`."""

    statements: tuple[StatementInfo, ...]
    evictions: int
    reset_at: float


class ResetStatements(GatewayRequest, Message, frozen=True, tag=Tag.RESET_STATEMENTS):
    """A request to forget the matching statements, or only their extreme durations. None matches all. Replies Done."""

    user: int | None
    database_id: int | None
    query_id: int | None
    only_extremes: bool
    permission: ClassVar[Permission] = "admin"

    def __str__(self) -> str:
        return "reset the statistics of statements"


# -- Metrics ---------------------------------------------------------------------------------------------------------


class GetGatewayMetrics(GatewayRequest, Message, frozen=True, tag=Tag.GET_GATEWAY_METRICS):
    """A query for the counters of a gateway. The reply is GatewayMetrics."""

    protocol: GatewayName
    permission: ClassVar[Permission] = "inspect"

    @property
    def gateway(self) -> GatewayName:
        """The protocol of the gateway that answers."""
        return self.protocol


Sample = tuple[str, tuple[str, ...], float]  # the name of a metric, the values of its labels, and its value
HistogramSample = tuple[str, tuple[str, ...], tuple[tuple[int, ...], float]]  # with the buckets' counts and the sum


class GatewayMetrics(Message, frozen=True, tag=Tag.GATEWAY_METRICS):
    """The counters of a gateway, which start at 0 with its process. `os_pid` is the id of that on its machine."""

    samples: tuple[Sample, ...]
    histograms: tuple[HistogramSample, ...]
    os_pid: int = 0


# -- Between a gateway and its node ----------------------------------------------------------------------------------

POLL_SECONDS: Final = 5.0
Question = ListSessions | SignalSession | SignalOwnSession | ListStatements | ResetStatements | GetGatewayMetrics
Answer = SessionList | SessionSignalled | StatementList | GatewayMetrics | None


class PollQuestion(ServiceRequest, Message, frozen=True, tag=Tag.POLL_QUESTION):
    """A gateway's request for its next question. The reply is QuestionAsked, or Done after POLL_SECONDS."""

    protocol: GatewayName


class QuestionAsked(Message, frozen=True, tag=Tag.QUESTION_ASKED):
    """A request that the gateway must answer under `number`."""

    number: int
    question: Question


class AnswerQuestion(ServiceRequest, Message, frozen=True, tag=Tag.ANSWER_QUESTION):
    """A gateway's answer, which is None for a request without a result. The reply is Done."""

    protocol: GatewayName
    number: int
    answer: Answer
