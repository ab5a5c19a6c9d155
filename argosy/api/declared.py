"""The declarations of mappings and queues, which a program makes once and calls with a database or a transaction."""

from typing import Any, TypeForm, overload

from argosy.api.arguments import UNTYPED
from argosy.api.asynchronous import AsyncDatabase, AsyncTransaction
from argosy.api.coordination.recipes.queues import AsyncQueue, AsyncTransactionQueue, Queue, TransactionQueue
from argosy.api.mapping.asynchronous import AsyncObjectMapping
from argosy.api.mapping.sync import ObjectMapping
from argosy.api.mapping.typed import Upgrade
from argosy.api.mapping.values import CodecChoice
from argosy.api.sync import Database, Transaction
from argosy.api.transaction_base import TransactionBase
from argosy.node.base.clock import Duration
from argosy.txn.protocol.mapping_keys import Key
from argosy.txn.recipes.queue import MAX_BACKOFF_SECONDS


class DeclaredMapping[K: Key = Any, V = Any]:
    """The arguments of `Database.mapping`. Call it with a database, a transaction or a snapshot to get the mapping."""

    def __init__(
        self,
        name: str,
        value_type: TypeForm[V] = UNTYPED,
        *,
        key_type: TypeForm[K] = UNTYPED,
        codec: CodecChoice | None = None,
        upgrade: Upgrade | None = None,
    ) -> None:
        self.name = name
        self._options = {"value_type": value_type, "key_type": key_type, "codec": codec, "upgrade": upgrade}

    @overload
    def __call__(self, owner: Database | Transaction, /) -> ObjectMapping[K, V]: ...

    @overload
    def __call__(self, owner: AsyncDatabase | AsyncTransaction, /) -> AsyncObjectMapping[K, V]: ...

    def __call__(self, owner: Any, /) -> Any:
        """Return the mapping as `owner` sees it."""
        return owner.mapping(self.name, **self._options)


class DeclaredQueue[V = Any]:
    """The arguments of `Database.queue`. Call it with a database or a transaction to get the queue."""

    def __init__(
        self,
        name: str,
        value_type: TypeForm[V] = UNTYPED,
        *,
        codec: CodecChoice | None = None,
        upgrade: Upgrade | None = None,
        max_deliveries: int | None = None,
        dead_letter: str | None = None,
        backoff: Duration = 0.0,
        max_backoff: Duration = MAX_BACKOFF_SECONDS,
    ) -> None:
        self.name = name
        self._options = {"value_type": value_type, "codec": codec, "upgrade": upgrade}
        self._limits = {"max_deliveries": max_deliveries, "dead_letter": dead_letter}
        self._backoff = {"backoff": backoff, "max_backoff": max_backoff}

    @overload
    def __call__(self, owner: Database, /) -> Queue[V]: ...

    @overload
    def __call__(self, owner: Transaction, /) -> TransactionQueue[V]: ...

    @overload
    def __call__(self, owner: AsyncDatabase, /) -> AsyncQueue[V]: ...

    @overload
    def __call__(self, owner: AsyncTransaction, /) -> AsyncTransactionQueue[V]: ...

    def __call__(self, owner: Any, /) -> Any:
        """Return the queue as `owner` sees it."""
        backoff = {} if isinstance(owner, TransactionBase) else self._backoff  # A transaction releases no item.
        return owner.queue(self.name, **self._options, **self._limits, **backoff)
