"""The five transactions of TPC-C (clauses 2.4 to 2.8), and their mix.

A transaction is a generator that yields a statement's name and parameters, and receives its rows as text. It returns
whether to commit. Its inputs are drawn beforehand, so that a retry repeats the same work.

The statements are correct at READ COMMITTED: a row is changed by an UPDATE that reads it, or after it has been locked.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from decimal import Decimal
from functools import partial
from random import Random
from typing import NamedTuple

from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.tpcc.rules import DISTRICTS, Size, money

Rows = Sequence[Sequence[str]]
Call = tuple[str, *tuple[int | str, ...]]
Transaction = Generator[Call, Rows, bool]
# A shuffled deck keeps the mix exact even in a short run (clause 5.2.4.2).
DECK = ("new-order",) * 10 + ("payment",) * 10 + ("order-status", "delivery", "stock-level")
CUSTOMER_DATA_CHARACTERS = 500

_CUSTOMER = "c_w_id = $1 AND c_d_id = $2 AND c_id = $3"
_ORDER = "o_w_id = $1 AND o_d_id = $2 AND o_id = $3"
_LINES = "ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3"
STATEMENTS = {
    "warehouse_tax": "SELECT w_tax FROM warehouse WHERE w_id = $1",
    "take_order_id": """UPDATE district SET d_next_o_id = d_next_o_id + 1 WHERE d_w_id = $1 AND d_id = $2
        RETURNING d_next_o_id - 1, d_tax""",
    "customer_discount": f"SELECT c_discount, c_last, c_credit FROM customer WHERE {_CUSTOMER}",
    "insert_order": "INSERT INTO orders VALUES ($1, $2, $3, $4, localtimestamp, NULL, $5, $6)",
    "insert_new_order": "INSERT INTO new_order VALUES ($1, $2, $3)",
    "item": "SELECT i_price, i_name, i_data FROM item WHERE i_id = $1",
    **{
        f"take_stock_{district}": f"""UPDATE stock
            SET s_quantity = s_quantity - $3 + CASE WHEN s_quantity - $3 >= 10 THEN 0 ELSE 91 END, s_ytd = s_ytd + $3,
                s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + $4
            WHERE s_w_id = $1 AND s_i_id = $2 RETURNING s_dist_{district:02}, s_quantity, s_data"""
        for district in range(1, DISTRICTS + 1)
    },
    "insert_line": "INSERT INTO order_line VALUES ($1, $2, $3, $4, $5, $6, NULL, $7, $8, $9)",
    "pay_warehouse": """UPDATE warehouse SET w_ytd = w_ytd + $2 WHERE w_id = $1
        RETURNING w_name, w_street_1, w_street_2, w_city, w_state, w_zip""",
    "pay_district": """UPDATE district SET d_ytd = d_ytd + $3 WHERE d_w_id = $1 AND d_id = $2
        RETURNING d_name, d_street_1, d_street_2, d_city, d_state, d_zip""",
    "customers_by_name": "SELECT c_id FROM customer WHERE c_w_id = $1 AND c_d_id = $2 AND c_last = $3 ORDER BY c_first",
    "pay_customer": f"""UPDATE customer
        SET c_balance = c_balance - $4, c_ytd_payment = c_ytd_payment + $4, c_payment_cnt = c_payment_cnt + 1
        WHERE {_CUSTOMER} RETURNING c_payment_cnt, c_credit, c_first, c_middle, c_last, c_street_1, c_street_2, c_city,
            c_state, c_zip, c_phone, c_since, c_credit_lim, c_discount, c_balance""",
    "note_payment": f"""UPDATE customer SET c_data = substr($4::text || c_data, 1, {CUSTOMER_DATA_CHARACTERS})
        WHERE {_CUSTOMER} RETURNING substr(c_data, 1, 200)""",
    "insert_history": "INSERT INTO history VALUES ($1, $2, $3, $4, $5, $6, localtimestamp, $7, $8)",
    "customer_balance": f"SELECT c_balance, c_first, c_middle, c_last FROM customer WHERE {_CUSTOMER}",
    "last_order": """SELECT o_id, o_ol_cnt, o_entry_d, o_carrier_id FROM orders
        WHERE o_w_id = $1 AND o_d_id = $2 AND o_c_id = $3 ORDER BY o_id DESC LIMIT 1""",
    "lines": f"SELECT ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d FROM order_line WHERE {_LINES}",
    "oldest_new_order": """SELECT no_o_id FROM new_order WHERE no_w_id = $1 AND no_d_id = $2
        ORDER BY no_o_id LIMIT 1 FOR UPDATE""",
    "delete_new_order": "DELETE FROM new_order WHERE no_w_id = $1 AND no_d_id = $2 AND no_o_id = $3",
    "set_carrier": f"UPDATE orders SET o_carrier_id = $4 WHERE {_ORDER} RETURNING o_c_id",
    "deliver_lines": f"UPDATE order_line SET ol_delivery_d = localtimestamp WHERE {_LINES} RETURNING ol_amount",
    "charge_customer": f"""UPDATE customer SET c_balance = c_balance + $4, c_delivery_cnt = c_delivery_cnt + 1
        WHERE {_CUSTOMER}""",
    "next_order_id": "SELECT d_next_o_id FROM district WHERE d_w_id = $1 AND d_id = $2",
    "low_stock": """SELECT count(DISTINCT s_i_id) FROM order_line JOIN stock ON s_w_id = ol_w_id AND s_i_id = ol_i_id
        WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id >= $3 AND ol_o_id < $4 AND s_quantity < $5""",
}


class Line(NamedTuple):
    """The input for one line of a new order."""

    item: int
    supplier: int
    quantity: int


def new_order(warehouse: int, district: int, customer: int, lines: Sequence[Line]) -> Transaction:
    """Enter an order. It is rolled back if an item does not exist."""
    (_,) = yield "warehouse_tax", warehouse
    ((order, _),) = yield "take_order_id", warehouse, district
    (_,) = yield "customer_discount", warehouse, district, customer
    key, all_local = (warehouse, district, order), all(line.supplier == warehouse for line in lines)
    yield "insert_order", *key, customer, len(lines), int(all_local)
    yield "insert_new_order", *key
    for number, (item, supplier, quantity) in enumerate(lines, 1):
        found = yield "item", item
        if not found:
            return False
        ((info, _, _),) = yield f"take_stock_{district}", supplier, item, quantity, int(supplier != warehouse)
        yield "insert_line", *key, number, item, supplier, quantity, str(quantity * Decimal(found[0][0])), info
    return True


def payment(warehouse: int, district: int, home: tuple[int, int], customer: int | str, amount: str) -> Transaction:
    """Record a payment by a customer of the warehouse and district `home`."""
    ((warehouse_name, *_),) = yield "pay_warehouse", warehouse, amount
    ((district_name, *_),) = yield "pay_district", warehouse, district, amount
    key = *home, (yield from _customer_id(*home, customer))
    ((number, credit, *_),) = yield "pay_customer", *key, amount
    if credit == "BC":
        yield "note_payment", *key, " ".join(map(str, (*reversed(key), district, warehouse, amount, "")))
    yield "insert_history", *key, number, warehouse, district, amount, f"{warehouse_name}    {district_name}"
    return True


def order_status(warehouse: int, district: int, customer: int | str) -> Transaction:
    """Read a customer's latest order."""
    key = warehouse, district, (yield from _customer_id(warehouse, district, customer))
    (_,) = yield "customer_balance", *key
    ((order, count, _, _),) = yield "last_order", *key
    lines = yield "lines", warehouse, district, order
    if len(lines) != int(count):
        raise BenchFailed(f"order {order} of district {warehouse}/{district} has {len(lines)} of its {count} lines")
    return True


def delivery(warehouse: int, carrier: int) -> Transaction:
    """Deliver the oldest new order of every district that has one."""
    for district in range(1, DISTRICTS + 1):
        for (order,) in (yield "oldest_new_order", warehouse, district):
            key = warehouse, district, order
            yield "delete_new_order", *key
            ((customer,),) = yield "set_carrier", *key, carrier
            amounts = yield "deliver_lines", *key
            yield "charge_customer", warehouse, district, customer, str(sum(Decimal(each) for (each,) in amounts))
    return True


def stock_level(warehouse: int, district: int, threshold: int) -> Transaction:
    """Count the items of a district's last 20 orders whose stock is below `threshold`."""
    ((order,),) = yield "next_order_id", warehouse, district
    (_,) = yield "low_stock", warehouse, district, int(order) - 20, order, threshold
    return True


def _customer_id(warehouse: int, district: int, customer: int | str) -> Generator[Call, Rows, int]:
    """Return a customer's id. For a last name, it is that of the middle customer in the order of first names."""
    if isinstance(customer, int):
        return customer
    found = yield "customers_by_name", warehouse, district, customer
    return int(found[(len(found) - 1) // 2][0])


class Mix:
    """The choice of transactions and their inputs, for any number of clients."""

    def __init__(self, size: Size, rng: Random) -> None:
        self._size, self._rng = size, rng
        self._cards = self._deal()

    def draw(self, warehouse: int, own_district: int) -> tuple[str, Callable[[], Transaction]]:
        """Return the name of a client's next transaction, and a function that begins an attempt at it."""
        rng, name = self._rng, next(self._cards)
        district = rng.randint(1, DISTRICTS)
        match name:
            case "new-order":
                customer = self._size.pick_customer(rng)
                return name, partial(new_order, warehouse, district, customer, self._lines(warehouse))
            case "payment":
                other = self._supplier(warehouse, 0.15)
                home = other, district if other == warehouse else rng.randint(1, DISTRICTS)
                amount = money(rng.randint(100, 500_000))
                return name, partial(payment, warehouse, district, home, self._customer(), amount)
            case "order-status":
                return name, partial(order_status, warehouse, district, self._customer())
            case "delivery":
                return name, partial(delivery, warehouse, rng.randint(1, 10))
        return name, partial(stock_level, warehouse, own_district, rng.randint(10, 20))

    def _deal(self) -> Iterator[str]:
        while True:
            yield from self._rng.sample(DECK, len(DECK))

    def _lines(self, warehouse: int) -> list[Line]:
        """Return the lines of an order. They are sorted, so that two orders lock their stock in the same order."""
        rng = self._rng
        lines = sorted(
            Line(self._size.pick_item(rng), self._supplier(warehouse, 0.01), rng.randint(1, 10))
            for _ in range(rng.randint(5, 15))
        )
        if rng.random() < 0.01:
            lines[-1] = lines[-1]._replace(item=self._size.items + 1)
        return lines

    def _supplier(self, warehouse: int, remote_fraction: float) -> int:
        """Return another warehouse with the given probability, if there is one, and otherwise `warehouse`."""
        count = self._size.warehouses
        if count == 1 or self._rng.random() >= remote_fraction:
            return warehouse
        return (warehouse - 1 + self._rng.randint(1, count - 1)) % count + 1

    def _customer(self) -> int | str:
        rng = self._rng
        return self._size.pick_name(rng) if rng.random() < 0.6 else self._size.pick_customer(rng)
