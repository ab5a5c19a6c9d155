"""The interface of a condition on which a commit depends, such as holding a lock (`txn/recipes/guard.py`)."""

from typing import TYPE_CHECKING

from argosy.node.base.coroutine import Coro

if TYPE_CHECKING:
    from argosy.txn.client.transaction import KvTransaction


class CommitGuard:
    """A condition that a transaction checks before it commits, and again if the commit is aborted."""

    def verify(self, transaction: "KvTransaction") -> Coro[None]:
        """Raise an exception unless the condition holds in the transaction's snapshot."""
        raise NotImplementedError

    def explain_abort(self, fresh: "KvTransaction") -> Coro[None]:
        """Raise an exception in place of Aborted if the condition no longer holds in `fresh`, a new transaction."""
        raise NotImplementedError
