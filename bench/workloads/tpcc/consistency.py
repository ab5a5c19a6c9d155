"""The twelve consistency conditions of TPC-C (clause 3.3.2), and three checks that nothing was lost.

Each check is a pair of queries whose results must be equal. The last column is a value, and the others are its key. A
missing row counts as 0. The comparison happens here, so a join that loses rows cannot hide a difference.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from decimal import Decimal

from argosy.bench.workloads.tpcc.rules import Size

Query = Callable[[str], Sequence[Sequence[int | Decimal]]]
Check = tuple[str, str, str]  # A name and two queries.


def _by(keys: str, value: str, source: str) -> str:
    return f"SELECT {keys}, {value} FROM {source} GROUP BY {keys}"


def _order_checks() -> Iterator[Check]:
    orders, new_orders, lines = "o_w_id, o_d_id", "no_w_id, no_d_id", "ol_w_id, ol_d_id"
    last_order = "SELECT d_w_id, d_id, d_next_o_id - 1 FROM district"
    undelivered = "orders WHERE o_carrier_id IS NULL"
    yield "condition 2", last_order, _by(orders, "max(o_id)", "orders")
    yield (
        "condition 2",
        f"{last_order} WHERE (d_w_id, d_id) IN (SELECT {new_orders} FROM new_order)",
        _by(new_orders, "max(no_o_id)", "new_order"),
    )
    yield (
        "condition 3",
        _by(new_orders, "max(no_o_id) - min(no_o_id) + 1", "new_order"),
        _by(new_orders, "count(*)", "new_order"),
    )
    yield "condition 4", _by(orders, "sum(o_ol_cnt)", "orders"), _by(lines, "count(*)", "order_line")
    yield "condition 5", f"SELECT {orders}, o_id, 1 FROM {undelivered}", "SELECT *, 1 FROM new_order"
    yield (
        "condition 6",
        f"SELECT {orders}, o_id, o_ol_cnt FROM orders",
        _by(f"{lines}, ol_o_id", "count(*)", "order_line"),
    )
    yield (
        "condition 7",
        f"SELECT {orders}, o_id, o_ol_cnt FROM {undelivered}",
        _by(f"{lines}, ol_o_id", "count(*)", "order_line WHERE ol_delivery_d IS NULL"),
    )


def _account_checks(size: Size, counts: Mapping[str, int]) -> Iterator[Check]:
    warehouse_ytd, customer, orders = "SELECT w_id, w_ytd FROM warehouse", "c_w_id, c_d_id, c_id", "o_w_id, o_d_id"
    yield "condition 1", warehouse_ytd, _by("d_w_id", "sum(d_ytd)", "district")
    yield "condition 8", warehouse_ytd, _by("h_w_id", "sum(h_amount)", "history")
    yield "condition 9", "SELECT d_w_id, d_id, d_ytd FROM district", _by("h_w_id, h_d_id", "sum(h_amount)", "history")
    # Given condition 12, condition 10 holds exactly if the history adds up to the customer's payments.
    yield (
        "condition 10",
        f"SELECT {customer}, c_ytd_payment FROM customer",
        _by("h_c_w_id, h_c_d_id, h_c_id", "sum(h_amount)", "history"),
    )
    # The specification states condition 11 for a database without deliveries. Each one adds an order to the difference.
    yield (
        "condition 11",
        _by(orders, f"count(o_carrier_id) - {size.delivered}", "orders"),
        _by("c_w_id, c_d_id", "sum(c_delivery_cnt)", "customer"),
    )
    delivered = """order_line JOIN orders ON (o_w_id = ol_w_id AND o_d_id = ol_d_id AND o_id = ol_o_id)
        WHERE ol_delivery_d IS NOT NULL AND ol_amount <> 0"""
    yield (
        "condition 12",
        f"SELECT {customer}, c_balance + c_ytd_payment FROM customer",
        _by(f"{orders}, o_c_id", "sum(ol_amount)", delivered),
    )
    yield (
        "the stock that was ordered",
        _by("s_w_id", "sum(s_ytd)", "stock"),
        _by("ol_supply_w_id", "sum(ol_quantity)", f"order_line WHERE ol_o_id > {size.customers}"),
    )
    for name, added in (
        ("new-order", f"orders WHERE o_id > {size.customers}"),
        ("payment", "history WHERE h_number > 1"),
    ):
        yield f"the acknowledged {name} transactions", f"SELECT count(*) FROM {added}", f"SELECT {counts.get(name, 0)}"


def violations(query: Query, size: Size, counts: Mapping[str, int]) -> list[str]:
    """Return a message for each check that an idle database fails. `counts` holds the commits by transaction."""
    messages = []
    for name, *queries in (*_order_checks(), *_account_checks(size, counts)):
        left, right = ({tuple(row[:-1]): row[-1] for row in query(each)} for each in queries)
        if wrong := [key for key in left | right if left.get(key, 0) != right.get(key, 0)]:
            messages.append(f"{name}: {left.get(wrong[0], 0)} is not {right.get(wrong[0], 0)} at key {wrong[0]}")
    return messages
