"""The helpers that test_store.py shares with other tests."""

from argosy.node.base.coroutine import Send
from argosy.txn.etcd import model as m


def intercepted(coroutine, sent, answer=lambda message: None):
    """Run a coroutine, and collect the class names of its requests. `answer` may reply in place of the cluster."""
    reply = None
    while True:
        try:
            instruction = coroutine.send(reply)
        except StopIteration as end:
            return end.value
        message = instruction.message if isinstance(instruction, Send) else instruction
        sent.append(type(message).__name__)
        reply = answer(message) or (yield instruction)


def branch(*operations):
    return m.TxnRequest([], list(operations), [])
