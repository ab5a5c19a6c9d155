"""Bank transfers on etcd, with the accounts and the checks of `argosy.bench.workloads.transfers`.

A transfer uses the fewest calls that etcd allows. One read-only transaction reads both accounts, which is linearizable
and needs no log entry. A second transaction writes both if their revisions are unchanged. Otherwise it returns their
current rows, so that a retry takes a single call.
"""

from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import batched

from argosy.bench.harness.wire.etcd_generator import ETCD_RANGE
from argosy.bench.harness.wire.grpc_client import GrpcConnection, connect_grpc, decode_fields, encode_fields
from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.transfers import INITIAL_BALANCE

ETCD_TXN = "/etcdserverpb.KV/Txn"
PAGE_KEYS = 2_000
# The field numbers of etcd's messages.
COMPARE, ON_SUCCESS, ON_FAILURE = 1, 2, 3  # TxnRequest
SUCCEEDED, RESPONSES = 2, 3  # TxnResponse
RANGE, PUT = 1, 2  # RequestOp and ResponseOp
ROWS = 2  # RangeResponse
KEY, MOD_REVISION, VALUE = 1, 3, 5  # KeyValue
TARGET_MOD_REVISION = 2  # a value of Compare.target


async def transfer(connection: GrpcConnection, source: bytes, target: bytes) -> None:
    """Move one unit between two accounts, and retry on a conflict. Raises BenchFailed."""
    gets = [encode_fields((RANGE, encode_fields((1, key)))) for key in (source, target)]
    reply = await connection.call(ETCD_TXN, encode_fields(*((ON_SUCCESS, get) for get in gets)))
    while True:
        accounts = list(_accounts(reply))
        if len(accounts) != len(gets):
            raise BenchFailed(f"etcd has lost the account {source!r} or {target!r}")
        request = [(ON_FAILURE, get) for get in gets]
        for key, amount, (revision, balance) in zip((source, target), (-1, 1), accounts, strict=True):
            put = encode_fields((1, key), (2, b"%d" % (balance + amount)))
            request.append((COMPARE, encode_fields((2, TARGET_MOD_REVISION), (3, key), (6, revision))))
            request.append((ON_SUCCESS, encode_fields((PUT, put))))
        reply = await connection.call(ETCD_TXN, encode_fields(*request))
        if (SUCCEEDED, 1) in decode_fields(reply):
            return


async def read_balances(address: str, keys: Sequence[bytes]) -> list[int]:
    """Return the balances of sorted accounts, with 0 for a missing one. Other keys may lie between them."""
    balances = []
    with closing(await connect_grpc(address)) as connection:
        for page in batched(keys, PAGE_KEYS, strict=False):
            reply = await connection.call(ETCD_RANGE, encode_fields((1, page[0]), (2, page[-1] + b"\0")))
            values = {row[KEY]: row[VALUE] for row in _rows(reply)}
            balances += [int(values.get(key, 0)) for key in page]
    return balances


async def verify_total(address: str, keys: Sequence[bytes]) -> None:
    """Raise BenchFailed unless the accounts have their initial total. All transfers must have ended."""
    total, expected = sum(await read_balances(address, keys)), len(keys) * INITIAL_BALANCE
    if total != expected:
        raise BenchFailed(f"etcd: the total balance is {total}, expected {expected}")


def _messages(message: bytes, field: int) -> Iterator[bytes]:
    return (value for number, value in decode_fields(message) if number == field and isinstance(value, bytes))


def _rows(range_response: bytes) -> Iterator[dict[int, int | bytes]]:
    return (dict(decode_fields(row)) for row in _messages(range_response, ROWS))


def _accounts(txn_response: bytes) -> Iterator[tuple[int, int]]:
    """Yield the revision and the balance of each account that a transaction has read."""
    for response in _messages(txn_response, RESPONSES):
        for row in _rows(next(_messages(response, RANGE))):
            yield int(row[MOD_REVISION]), int(row[VALUE])
