"""The TPC-H-like schema and a generator of its rows. Scale 1 would be 1.5 million orders with about 6 million items.

The tables have primary keys and no other indexes. Prices are REAL, because SQLite has no decimal type.
"""

from datetime import date, timedelta
from random import Random
from typing import Any

Rows = list[tuple[Any, ...]]

SCHEMA = {
    "region": "r_regionkey INTEGER PRIMARY KEY, r_name TEXT, r_comment TEXT",
    "nation": "n_nationkey INTEGER PRIMARY KEY, n_name TEXT, n_regionkey INTEGER, n_comment TEXT",
    "supplier": """s_suppkey INTEGER PRIMARY KEY, s_name TEXT, s_address TEXT, s_nationkey INTEGER, s_phone TEXT,
        s_acctbal REAL, s_comment TEXT""",
    "customer": """c_custkey INTEGER PRIMARY KEY, c_name TEXT, c_address TEXT, c_nationkey INTEGER, c_phone TEXT,
        c_acctbal REAL, c_mktsegment TEXT, c_comment TEXT""",
    "part": """p_partkey INTEGER PRIMARY KEY, p_name TEXT, p_mfgr TEXT, p_brand TEXT, p_type TEXT, p_size INTEGER,
        p_container TEXT, p_retailprice REAL, p_comment TEXT""",
    "partsupp": """ps_partkey INTEGER, ps_suppkey INTEGER, ps_availqty INTEGER, ps_supplycost REAL, ps_comment TEXT,
        PRIMARY KEY (ps_partkey, ps_suppkey)""",
    "orders": """o_orderkey INTEGER PRIMARY KEY, o_custkey INTEGER, o_orderstatus TEXT, o_totalprice REAL,
        o_orderdate DATE, o_orderpriority TEXT, o_clerk TEXT, o_shippriority INTEGER, o_comment TEXT""",
    "lineitem": """l_orderkey INTEGER, l_partkey INTEGER, l_suppkey INTEGER, l_linenumber INTEGER, l_quantity REAL,
        l_extendedprice REAL, l_discount REAL, l_tax REAL, l_returnflag TEXT, l_linestatus TEXT, l_shipdate DATE,
        l_commitdate DATE, l_receiptdate DATE, l_shipinstruct TEXT, l_shipmode TEXT, l_comment TEXT,
        PRIMARY KEY (l_orderkey, l_linenumber)""",
}
REGIONS = {
    "AFRICA": ("ALGERIA", "ETHIOPIA", "KENYA", "MOROCCO", "MOZAMBIQUE"),
    "AMERICA": ("ARGENTINA", "BRAZIL", "CANADA", "PERU", "UNITED STATES"),
    "ASIA": ("CHINA", "INDIA", "INDONESIA", "JAPAN", "VIETNAM"),
    "EUROPE": ("FRANCE", "GERMANY", "ROMANIA", "RUSSIA", "UNITED KINGDOM"),
    "MIDDLE EAST": ("EGYPT", "IRAN", "IRAQ", "JORDAN", "SAUDI ARABIA"),
}
NATIONS = [(name, region) for region, names in enumerate(REGIONS.values()) for name in names]
COLOURS = ("forest", "green", *(f"colour{each}" for each in range(88)))
WORDS = ("special", "requests", "Customer", "Complaints", *(f"word{each}" for each in range(26)))
TYPE_WORDS = (
    ("STANDARD", "SMALL", "MEDIUM", "LARGE", "ECONOMY", "PROMO"),
    ("ANODIZED", "BURNISHED", "PLATED", "POLISHED", "BRUSHED"),
    ("TIN", "NICKEL", "BRASS", "STEEL", "COPPER"),
)
CONTAINER_WORDS = (("SM", "LG", "MED", "JUMBO", "WRAP"), ("CASE", "BOX", "BAG", "JAR", "PKG", "PACK", "CAN", "DRUM"))
SEGMENTS = ("AUTOMOBILE", "BUILDING", "FURNITURE", "MACHINERY", "HOUSEHOLD")
PRIORITIES = ("1-URGENT", "2-HIGH", "3-MEDIUM", "4-NOT SPECIFIED", "5-LOW")
INSTRUCTIONS = ("DELIVER IN PERSON", "COLLECT COD", "NONE", "TAKE BACK RETURN")
SHIP_MODES = ("REG AIR", "AIR", "RAIL", "SHIP", "TRUCK", "MAIL", "FOB")
FIRST_DAY, TODAY, ORDER_DAYS = date(1992, 1, 1), date(1995, 6, 17), 2_405
SUPPLIERS_PER_PART = 4


class Generator:
    """A generator of the rows of all tables for one scale and seed."""

    def __init__(self, scale: float, seed: int) -> None:
        self._rng = Random(seed)
        self._suppliers = max(len(NATIONS), round(10_000 * scale))
        self._parts, self._customers, self._orders = (round(each * scale) for each in (200_000, 150_000, 1_500_000))

    def tables(self) -> dict[str, Rows]:
        """Return the rows of each table."""
        rng, parts = self._rng, range(1, self._parts + 1)
        orders = [self._order(key) for key in range(1, self._orders + 1)]
        return {
            "region": [(key, name, self._comment()) for key, name in enumerate(REGIONS)],
            "nation": [(key, *each, self._comment()) for key, each in enumerate(NATIONS)],
            "supplier": [(*self._party("Supplier", key), self._comment()) for key in range(1, self._suppliers + 1)],
            "customer": [
                (*self._party("Customer", key), rng.choice(SEGMENTS), self._comment())
                for key in range(1, self._customers + 1)
            ],
            "part": list(map(self._part, parts)),
            "partsupp": [
                (
                    key,
                    self._supplier(key, each),
                    rng.randint(1, 9_999),
                    rng.randint(100, 100_000) / 100,
                    self._comment(),
                )
                for key in parts
                for each in range(SUPPLIERS_PER_PART)
            ],
            "orders": [order for order, _ in orders],
            "lineitem": [item for _, items in orders for item in items],
        }

    def _comment(self) -> str:
        return " ".join(self._rng.choices(WORDS, k=5))

    def _party(self, kind: str, key: int) -> tuple[Any, ...]:
        """Return the columns that suppliers and customers share. Every nation gets its share even at a small scale."""
        nation, balance = key % len(NATIONS), self._rng.randint(-99_999, 999_999) / 100
        return key, f"{kind}#{key:09}", f"{key} Main Street", nation, f"{nation + 10}-555-{key:07}", balance

    def _part(self, key: int) -> tuple[Any, ...]:
        rng = self._rng
        maker = rng.randint(1, 5)
        kind, container = (" ".join(map(rng.choice, words)) for words in (TYPE_WORDS, CONTAINER_WORDS))
        names = (" ".join(rng.sample(COLOURS, 5)), f"Manufacturer#{maker}", f"Brand#{maker}{rng.randint(1, 5)}")
        return key, *names, kind, rng.randint(1, 50), container, _price(key), self._comment()

    def _supplier(self, part: int, number: int) -> int:
        return (part + number * (self._suppliers // SUPPLIERS_PER_PART + part % 2)) % self._suppliers + 1

    def _order(self, key: int) -> tuple[tuple[Any, ...], Rows]:
        rng = self._rng
        placed = FIRST_DAY + timedelta(rng.randrange(ORDER_DAYS))
        items = [self._item(key, number, placed) for number in range(1, rng.randint(1, 7) + 1)]
        statuses = {item[9] for item in items}
        status, total = "P" if len(statuses) > 1 else statuses.pop(), round(sum(item[5] for item in items), 2)
        customer = 3 * rng.randrange(self._customers // 3) + rng.randint(1, 2)  # A third of the customers never order.
        clerk = f"Clerk#{rng.randrange(1_000):09}"
        return (key, customer, status, total, placed, rng.choice(PRIORITIES), clerk, 0, self._comment()), items

    def _item(self, order: int, number: int, placed: date) -> tuple[Any, ...]:
        rng = self._rng
        part, quantity = rng.randint(1, self._parts), float(rng.randint(1, 50))
        shipped, committed = placed + timedelta(rng.randint(1, 121)), placed + timedelta(rng.randint(30, 90))
        received = shipped + timedelta(rng.randint(1, 30))
        return (
            *(order, part, self._supplier(part, rng.randrange(SUPPLIERS_PER_PART)), number, quantity),
            *(round(quantity * _price(part), 2), rng.randint(0, 10) / 100, rng.randint(0, 8) / 100),
            *(rng.choice("RA") if received <= TODAY else "N", "O" if shipped > TODAY else "F"),
            *(shipped, committed, received, rng.choice(INSTRUCTIONS), rng.choice(SHIP_MODES), self._comment()),
        )


def _price(part: int) -> float:
    return 900 + part % 1_000 + part % 100 / 100
