"""TPC-C's rows and inputs, without a database."""

from collections import Counter
from random import Random

import pytest

from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.tpcc.rules import Size, last_name
from argosy.bench.workloads.tpcc.schema import Population
from argosy.bench.workloads.tpcc.transactions import DECK, Mix, order_status

DRAWS = 400 * len(DECK)


@pytest.fixture(scope="module")
def inputs():
    """The arguments of many transactions of warehouse 2, by name."""
    mix, drawn = Mix(Size(3, 1.0), Random(1)), {}
    for _ in range(DRAWS):
        name, begin = mix.draw(2, 7)
        drawn.setdefault(name, []).append(begin.args)
    return drawn


def fraction(values) -> float:
    values = list(values)
    return sum(values) / len(values)


def test_mix_has_the_required_minimum_of_each_transaction(inputs):
    shares = {name: len(drawn) / DRAWS for name, drawn in inputs.items()}
    assert shares["payment"] >= 0.43
    assert min(shares[name] for name in ("order-status", "delivery", "stock-level")) >= 0.04
    assert shares["new-order"] > 0.43


def test_new_orders_have_remote_lines_and_unused_items(inputs):
    orders = [lines for *_, lines in inputs["new-order"]]
    assert {len(lines) for lines in orders} == set(range(5, 16))
    assert fraction(lines[-1].item > 100_000 for lines in orders) == pytest.approx(0.01, abs=0.004)
    assert fraction(line.supplier != 2 for lines in orders for line in lines) == pytest.approx(0.01, abs=0.002)
    assert {line.supplier for lines in orders for line in lines} == {1, 2, 3}


def test_payments_have_remote_customers_and_last_names(inputs):
    assert fraction(home[0] != 2 for _, _, home, _, _ in inputs["payment"]) == pytest.approx(0.15, abs=0.02)
    assert fraction(isinstance(each[3], str) for each in inputs["payment"]) == pytest.approx(0.6, abs=0.03)
    assert last_name(371) == "PRICALLYOUGHT"


@pytest.mark.parametrize("scale", [0.01, 0.1])
def test_items_stay_skewed_when_they_are_scaled_down(scale):
    size, rng = Size(1, scale), Random(1)
    counts = Counter(size.pick_item(rng) for _ in range(20_000))
    assert 1 <= min(counts) <= max(counts) <= size.items
    assert sum(count for _, count in counts.most_common(size.items // 5)) > 0.55 * 20_000


def test_population_has_the_proportions_of_the_specification():
    items, warehouse = Population(Size(1, 0.01), 1).parts()
    counts = {name: len(rows) for name, rows in (items | warehouse).items()}
    assert counts.pop("order_line") == pytest.approx(3_000, rel=0.05)
    assert counts == {
        "item": 1_000, "stock": 1_000, "warehouse": 1, "district": 10, "customer": 300, "history": 300, "orders": 300,
        "new_order": 90,
    }  # fmt: skip


def test_order_status_takes_the_middle_customer_and_notices_a_missing_line():
    transaction = order_status(1, 2, "BARBARBAR")
    next(transaction)
    assert transaction.send([["7"], ["3"], ["9"], ["4"]]) == ("customer_balance", 1, 2, 3)
    transaction.send([["0.00"]])
    transaction.send([["5", "2", "", ""]])
    with pytest.raises(BenchFailed, match="has 1 of its 2 lines"):
        transaction.send([["line"]])
