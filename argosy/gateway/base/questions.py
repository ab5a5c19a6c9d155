"""The task by which a gateway answers the requests that its node passes on (txn/activity/relay.py)."""

import os
from collections.abc import Callable
from typing import Final

import trio

from argosy.gateway.base.context import Gateway
from argosy.node.protocol.messages import Done
from argosy.txn.activity.messages import (
    POLL_SECONDS,
    Answer,
    AnswerQuestion,
    GatewayMetrics,
    GatewayName,
    PollQuestion,
    Question,
    QuestionAsked,
)
from argosy.txn.activity.relay import ANSWER_SECONDS

RETRY_SECONDS: Final = 0.25  # while the node does not answer, or the cluster version is too low


async def answer_questions(gateway: Gateway, protocol: GatewayName, answer: Callable[[Question], Answer]) -> None:
    """Answer until cancelled. This is no statement, so it never waits for a turn behind long ones."""
    node = gateway.config.node
    while True:
        reply = await gateway.ask_node(node, PollQuestion(protocol), POLL_SECONDS + ANSWER_SECONDS)
        if isinstance(reply, QuestionAsked):
            answered = answer(reply.question)
            if isinstance(answered, GatewayMetrics):
                answered = answered.replace(os_pid=os.getpid())
            await gateway.ask_node(node, AnswerQuestion(protocol, reply.number, answered), ANSWER_SECONDS)
        elif not isinstance(reply, Done):
            await trio.sleep(RETRY_SECONDS)
