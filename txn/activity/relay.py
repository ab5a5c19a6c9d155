"""A node's service that passes requests to its gateways, and their answers back."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, get_args

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.routing.range_cache import RangeCache
from argosy.txn.activity.messages import (
    POLL_SECONDS,
    Answer,
    AnswerQuestion,
    ListMembers,
    MemberList,
    PollQuestion,
    Question,
    QuestionAsked,
)

ANSWER_SECONDS: Final = 2.0
QUESTIONS_MAX: Final = 1_024  # different ones that wait for one gateway


@dataclass(slots=True)
class _Pending:
    """A question whose senders wait until it is `answered`."""

    number: int
    answered: Signal = field(default_factory=Signal)
    answer: Answer = None


@dataclass(slots=True)
class _Mailbox:
    """The questions for one gateway, which takes one at a time.

    1. Equal questions in `waiting` share one answer, so a crowd that reads a view costs the gateway little. A question
       that was `taken` is not shared any further, because its answer may predate a later sender's request.
    2. A gateway `is_silent` from a missed answer until it is heard again. No one waits for it meanwhile.
    """

    conn_id: int
    waiting: dict[Question, _Pending] = field(default_factory=dict)
    taken: _Pending | None = None
    has_questions: Signal = field(default_factory=Signal)
    polls: int = 0
    heard_at: float = 0.0
    is_silent: bool = False


class GatewayRelay:
    """The mailboxes of a node's gateways. `store` returns the node's store, which is built after its services."""

    def __init__(self, store: Callable[[], Store], range_cache: RangeCache) -> None:
        self._store, self._range_cache = store, range_cache
        self._mailboxes: dict[str, _Mailbox] = {}
        self._last_number = 0

    def services(self) -> dict[type, Callable[[Request], Coro[Message]]]:
        """Return the handlers that the node registers, by message class."""
        return dict.fromkeys((ListMembers, PollQuestion, AnswerQuestion, *get_args(Question)), self._serve)

    def _serve(self, request: Request) -> Coro[Message]:
        message, cache = request.message, self._range_cache
        if isinstance(message, ListMembers):
            return MemberList(tuple([(node, cache.address(node) or "") for node in cache.nodes()]))
        if isinstance(message, PollQuestion):
            return (yield from self._next_question(message.protocol, request.conn_id))
        if isinstance(message, AnswerQuestion):
            taken = self._heard_from(message.protocol, request.conn_id).taken
            if taken is not None and taken.number == message.number:
                taken.answer = message.answer
                taken.answered.set()
            return Done()
        assert isinstance(message, Question), f"unexpected request for a gateway: {message!r}"
        return (yield from self._ask(message))

    def _heard_from(self, protocol: str, conn_id: int) -> _Mailbox:
        mailbox = self._mailboxes.setdefault(protocol, _Mailbox(conn_id))
        mailbox.conn_id, mailbox.heard_at, mailbox.is_silent = conn_id, self._store().now, False
        return mailbox

    def _next_question(self, protocol: str, conn_id: int) -> Coro[Message]:
        mailbox = self._heard_from(protocol, conn_id)
        mailbox.taken, mailbox.polls = None, mailbox.polls + 1
        poll = mailbox.polls
        if not mailbox.waiting:
            mailbox.has_questions.clear()
            yield from Wait(mailbox.has_questions, POLL_SECONDS)
        if not mailbox.waiting or poll != mailbox.polls:  # The poll of a replaced process must take nothing.
            return Done()
        question = next(iter(mailbox.waiting))
        mailbox.taken = mailbox.waiting.pop(question)
        return QuestionAsked(mailbox.taken.number, question)

    def _ask(self, question: Question) -> Coro[Message]:
        store, mailbox = self._store(), self._mailboxes.get(question.gateway)
        if mailbox is None:
            return Done()
        if not (mailbox.is_silent or store.dispatcher.is_closed(mailbox.conn_id)):
            if question not in mailbox.waiting:
                if len(mailbox.waiting) >= QUESTIONS_MAX:
                    return Refused(f"the gateway of node {store.identity.node} has too many such requests", True)
                self._last_number += 1
                mailbox.waiting[question] = _Pending(self._last_number)
                mailbox.has_questions.set()
            pending, asked_at = mailbox.waiting[question], store.now
            if (yield from Wait(pending.answered, ANSWER_SECONDS)):
                return Done() if pending.answer is None else pending.answer
            if mailbox.waiting.get(question) is pending:
                del mailbox.waiting[question]
            mailbox.is_silent = mailbox.is_silent or mailbox.heard_at <= asked_at
        return Refused(f"the gateway of node {store.identity.node} does not answer", True)
