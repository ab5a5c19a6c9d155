"""The nine tables of TPC-C (clause 1.3), and their initial rows (clause 4.3.3.1).

Every key starts with the warehouse, except that of `item`. Foreign keys are not declared. `history` has no key in the
specification; here it has the customer and the number of that customer's payment.
"""

from collections.abc import Iterator
from random import Random
from string import ascii_letters, ascii_uppercase, digits

from argosy.bench.workloads.tpcc.rules import C_NAME_LOAD, DISTRICTS, Size, last_name, money

Row = tuple[int | str | None, ...]
LOAD_TIME = "2020-01-01 00:00:00"
TEXT_POOL_CHARACTERS = 1 << 16


def _address(prefix: str) -> str:
    columns = ("street_1 varchar(20)", "street_2 varchar(20)", "city varchar(20)", "state char(2)", "zip char(9)")
    return ", ".join(f"{prefix}_{each}" for each in columns)


TABLES = {
    "warehouse": f"""w_id int, w_name varchar(10), {_address("w")}, w_tax numeric(4, 4), w_ytd numeric(12, 2),
        PRIMARY KEY (w_id)""",
    "district": f"""d_w_id int, d_id int, d_name varchar(10), {_address("d")}, d_tax numeric(4, 4),
        d_ytd numeric(12, 2), d_next_o_id int, PRIMARY KEY (d_w_id, d_id)""",
    "customer": f"""c_w_id int, c_d_id int, c_id int, c_first varchar(16), c_middle char(2), c_last varchar(16),
        {_address("c")}, c_phone char(16), c_since timestamp, c_credit char(2), c_credit_lim numeric(12, 2),
        c_discount numeric(4, 4), c_balance numeric(12, 2), c_ytd_payment numeric(12, 2), c_payment_cnt int,
        c_delivery_cnt int, c_data varchar(500), PRIMARY KEY (c_w_id, c_d_id, c_id)""",
    "history": """h_c_w_id int, h_c_d_id int, h_c_id int, h_number int, h_w_id int, h_d_id int, h_date timestamp,
        h_amount numeric(6, 2), h_data varchar(24), PRIMARY KEY (h_c_w_id, h_c_d_id, h_c_id, h_number)""",
    "orders": """o_w_id int, o_d_id int, o_id int, o_c_id int, o_entry_d timestamp, o_carrier_id int, o_ol_cnt int,
        o_all_local int, PRIMARY KEY (o_w_id, o_d_id, o_id)""",
    "new_order": "no_w_id int, no_d_id int, no_o_id int, PRIMARY KEY (no_w_id, no_d_id, no_o_id)",
    "order_line": """ol_w_id int, ol_d_id int, ol_o_id int, ol_number int, ol_i_id int, ol_supply_w_id int,
        ol_delivery_d timestamp, ol_quantity int, ol_amount numeric(6, 2), ol_dist_info char(24),
        PRIMARY KEY (ol_w_id, ol_d_id, ol_o_id, ol_number)""",
    "stock": f"""s_w_id int, s_i_id int, s_quantity int,
        {", ".join(f"s_dist_{district:02} char(24)" for district in range(1, DISTRICTS + 1))},
        s_ytd int, s_order_cnt int, s_remote_cnt int, s_data varchar(50), PRIMARY KEY (s_w_id, s_i_id)""",
    "item": """i_id int, i_im_id int, i_name varchar(24), i_price numeric(5, 2), i_data varchar(50),
        PRIMARY KEY (i_id)""",
}
DEFINITIONS = (
    *(f"CREATE TABLE {name} ({columns})" for name, columns in TABLES.items()),
    "CREATE INDEX customer_by_name ON customer (c_w_id, c_d_id, c_last, c_first)",
    "CREATE INDEX orders_by_customer ON orders (o_w_id, o_d_id, o_c_id, o_id)",
)


class Population:
    """The initial rows of a database. The same size and seed give the same rows."""

    def __init__(self, size: Size, seed: int) -> None:
        self._size, self._rng = size, Random(seed)
        self._pool = "".join(self._rng.choices(ascii_letters + digits, k=TEXT_POOL_CHARACTERS))

    def parts(self) -> Iterator[dict[str, list[Row]]]:
        """Yield the rows by table: first the items, and then those of one warehouse at a time."""
        rng, items = self._rng, range(1, self._size.items + 1)
        yield {
            "item": [
                (item, rng.randint(1, 10_000), self._text(14, 24), money(rng.randint(100, 10_000)), self._brand())
                for item in items
            ]
        }
        for warehouse in range(1, self._size.warehouses + 1):
            rows: dict[str, list[Row]] = {name: [] for name in TABLES if name != "item"}
            paid = 10 * self._size.customers
            rows["warehouse"].append(
                (warehouse, self._text(6, 10), *self._address(), self._rate(2_000), DISTRICTS * paid)
            )
            for item in items:
                infos = (self._text(24, 24) for _ in range(DISTRICTS))
                rows["stock"].append((warehouse, item, rng.randint(10, 100), *infos, 0, 0, 0, self._brand()))
            for district in range(1, DISTRICTS + 1):
                details = self._text(6, 10), *self._address(), self._rate(2_000), paid, self._size.customers + 1
                rows["district"].append((warehouse, district, *details))
                self._add_customers(rows, warehouse, district)
                self._add_orders(rows, warehouse, district)
            yield rows

    def _add_customers(self, rows: dict[str, list[Row]], warehouse: int, district: int) -> None:
        rng, size = self._rng, self._size
        for customer in range(1, size.customers + 1):
            key = warehouse, district, customer
            name = last_name(customer - 1) if customer <= size.names else size.pick_name(rng, C_NAME_LOAD)
            person = self._text(8, 16), "OE", name, *self._address(), f"{rng.randrange(10**16):016}", LOAD_TIME
            account = "BC" if rng.random() < 0.1 else "GC", 50_000, self._rate(5_000), -10, 10, 1, 0
            rows["customer"].append((*key, *person, *account, self._text(300, 500)))
            rows["history"].append((*key, 1, warehouse, district, LOAD_TIME, 10, self._text(12, 24)))

    def _add_orders(self, rows: dict[str, list[Row]], warehouse: int, district: int) -> None:
        rng, size = self._rng, self._size
        for order, customer in enumerate(rng.sample(range(1, size.customers + 1), size.customers), 1):
            key, lines, is_new = (warehouse, district, order), rng.randint(5, 15), order > size.delivered
            rows["orders"].append((*key, customer, LOAD_TIME, None if is_new else rng.randint(1, 10), lines, 1))
            if is_new:
                rows["new_order"].append(key)
            for number in range(1, lines + 1):
                delivered, amount = (None, money(rng.randint(1, 999_999))) if is_new else (LOAD_TIME, "0")
                line = number, rng.randint(1, size.items), warehouse, delivered, 5, amount, self._text(24, 24)
                rows["order_line"].append((*key, *line))

    def _text(self, shortest: int, longest: int) -> str:
        start = int(self._rng.random() * (TEXT_POOL_CHARACTERS - longest))
        return self._pool[start : start + shortest + int(self._rng.random() * (longest - shortest + 1))]

    def _brand(self) -> str:
        """Return the data of an item or stock row. A tenth of them contain "ORIGINAL"."""
        text = self._text(26, 50)
        if self._rng.random() >= 0.1:
            return text
        start = self._rng.randint(0, len(text) - 8)
        return f"{text[:start]}ORIGINAL{text[start + 8 :]}"

    def _address(self) -> Row:
        state, code = "".join(self._rng.choices(ascii_uppercase, k=2)), f"{self._rng.randrange(10_000):04}11111"
        return self._text(10, 20), self._text(10, 20), self._text(10, 20), state, code

    def _rate(self, highest: int) -> str:
        return f"0.{self._rng.randint(0, highest):04}"
