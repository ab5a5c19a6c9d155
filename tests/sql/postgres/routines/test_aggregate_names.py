"""Functions with the names of the aggregates that only Argosy's dialect defines."""


def test_a_function_can_have_such_a_name(pg):
    pg("CREATE TABLE orders (price int, quantity int); INSERT INTO orders VALUES (3, 4), (1, 2)")
    pg("CREATE FUNCTION total(o orders) RETURNS int LANGUAGE sql AS 'SELECT o.price * o.quantity'")
    pg("CREATE FUNCTION median(n int) RETURNS int LANGUAGE sql AS 'SELECT -n'")
    assert pg("SELECT orders.total, total(orders) FROM orders WHERE median(price) = -3") == [(12, 12)]
    assert pg("SELECT sum(total(o)), max((SELECT median(o.price))) FROM orders o") == [(14, -1)]
    assert pg("SELECT median(price), count(*) FROM orders GROUP BY median(price) ORDER BY 1") == [(-3, 1), (-1, 1)]
    pg("CREATE VIEW totals AS SELECT total(o) FROM orders o")
    assert pg("SELECT total FROM totals ORDER BY 1") == [(2,), (12,)]
    assert pg.error("CREATE FUNCTION sum(orders) RETURNS int LANGUAGE sql AS 'SELECT 1'").state == "0A000"
    pg("DROP TABLE orders CASCADE; DROP FUNCTION median")
