-- Each statement follows a line "-- growth: name". {rows} is the number of orders, and there are a tenth as many users.
--   fixed:  neither its time nor its memory grows with the tables.
--   stream: its time grows with them, but not its memory.
--   holds:  its memory grows too, up to the budget.
-- A statement whose last line starts with ORDER BY is compared in order. Later statements see the writes of earlier ones.

-- holds: load users
CREATE TABLE users (id int PRIMARY KEY, name text NOT NULL, country text, age int, joined date, tags text[]);
INSERT INTO users SELECT n, 'user ' || md5(n::text), nullif('c' || n % 40, 'c0'), 18 + n % 70,
    DATE '2020-01-01' + n % 1500, ARRAY['t' || n % 7, 't' || n % 11] FROM generate_series(1, {rows} / 10) n
-- holds: load orders
CREATE TABLE orders (id bigint PRIMARY KEY, user_id int NOT NULL, status text, amount numeric(10, 2), qty int, note text);
INSERT INTO orders SELECT n, 1 + (n * 7919::bigint) % ({rows} / 10), (ARRAY['new', 'paid', 'sent', 'done'])[1 + n % 4],
    (n * 31 % 100000) * 0.01, nullif(n % 10, 0), md5(n::text) FROM generate_series(1, {rows}) n
-- holds: create index
CREATE INDEX orders_user ON orders (user_id)
-- holds: create unique index
CREATE UNIQUE INDEX users_name ON users (name)
-- holds: create table as
CREATE TABLE events AS SELECT id, jsonb_build_object('age', age, 'tags', tags) AS doc,
    TIMESTAMP '2024-01-01' + id * INTERVAL '1 minute' AS at FROM users
-- fixed: create small tables
CREATE TABLE countries (code text PRIMARY KEY, region int);
INSERT INTO countries SELECT 'c' || n, n % 5 FROM generate_series(1, 45) n;
CREATE TABLE copies (id bigint PRIMARY KEY, note text);
CREATE VIEW paid AS SELECT * FROM orders WHERE status = 'paid'
-- stream: analyze
ANALYZE

-- fixed: point read
SELECT * FROM orders WHERE id = 77777
-- fixed: unique lookup
SELECT id FROM users WHERE name = 'user ' || md5('4242')
-- fixed: index lookup
SELECT * FROM orders WHERE user_id = 4242
-- fixed: key range
SELECT * FROM orders WHERE id BETWEEN 50000 AND 52000
-- fixed: index range
SELECT count(*), sum(amount) FROM orders WHERE user_id BETWEEN 100 AND 200
-- fixed: list of keys
SELECT * FROM orders WHERE id IN (1, 500, 99999, 123456789)
-- fixed: array of keys
SELECT * FROM orders WHERE id = ANY (ARRAY(SELECT generate_series(1, 90000, 100)))
-- fixed: first page
SELECT * FROM orders
ORDER BY id LIMIT 50
-- fixed: last page
SELECT * FROM orders
ORDER BY id DESC LIMIT 50
-- fixed: keyset page
SELECT * FROM orders WHERE id > 90000
ORDER BY id LIMIT 50
-- fixed: page in index order
SELECT user_id FROM orders
ORDER BY user_id LIMIT 50
-- fixed: filtered page
SELECT * FROM orders WHERE status = 'sent' AND qty = 2
ORDER BY id LIMIT 21
-- fixed: page of a view
SELECT * FROM paid
ORDER BY id LIMIT 20
-- fixed: prefix search
SELECT id FROM users WHERE name LIKE 'user ' || left(md5('7'), 8) || '%' AND name >= 'user ' || left(md5('7'), 8)
    AND name < 'user ' || left(md5('7'), 8) || 'z'
-- fixed: min and max
SELECT min(id), max(id), min(user_id), max(user_id) FROM orders
-- fixed: exists
SELECT EXISTS (SELECT 1 FROM orders WHERE qty = 3)
-- fixed: join of one row
SELECT u.name, o.amount FROM users u JOIN orders o ON o.user_id = u.id WHERE u.id = 99
-- fixed: join of a page
SELECT o.id, u.name FROM (SELECT * FROM orders ORDER BY id DESC LIMIT 100) o JOIN users u ON u.id = o.user_id
-- fixed: join of three tables
SELECT c.region, count(*) FROM orders o JOIN users u ON u.id = o.user_id JOIN countries c ON c.code = u.country
WHERE o.id <= 500 GROUP BY 1
-- fixed: subquery for each of a page
SELECT id, (SELECT sum(amount) FROM orders WHERE user_id = u.id) FROM users u WHERE id <= 25
-- fixed: lateral top rows
SELECT u.id, o.id FROM users u, LATERAL (SELECT id FROM orders WHERE user_id = u.id ORDER BY amount DESC, id LIMIT 2) o
WHERE u.id <= 25
-- fixed: in a small subquery
SELECT count(*) FROM orders WHERE user_id IN (SELECT id FROM users WHERE id < 20)
-- fixed: recursive walk
WITH RECURSIVE walk(id, depth) AS (SELECT 1::bigint, 0 UNION ALL
    SELECT o.user_id + 1::bigint, depth + 1 FROM walk w JOIN orders o ON o.id = w.id WHERE depth < 100)
SELECT * FROM walk
-- fixed: first rows of a cursor
BEGIN; DECLARE c NO SCROLL CURSOR FOR SELECT * FROM orders ORDER BY id; FETCH 10 FROM c; COMMIT

-- stream: all rows
SELECT * FROM orders
-- stream: copy out
COPY (SELECT id, status FROM orders) TO STDOUT
-- stream: all rows backward
SELECT id FROM orders
ORDER BY id DESC
-- stream: count
SELECT count(*) FROM orders
-- stream: totals
SELECT sum(amount), round(avg(qty), 6), min(note), max(amount), count(qty) FROM orders
-- stream: limit without a match
SELECT * FROM orders WHERE qty = -1 LIMIT 21
-- stream: limit without a match, in the gateway
SELECT * FROM orders WHERE reverse(status) = 'none' LIMIT 21
-- stream: backward limit without a match
SELECT * FROM orders WHERE qty = -1
ORDER BY id DESC LIMIT 1
-- stream: exists without a match
SELECT EXISTS (SELECT 1 FROM orders WHERE amount < 0)
-- stream: deep offset
SELECT * FROM orders
ORDER BY id OFFSET {rows} - 30 LIMIT 20
-- stream: substring search
SELECT id FROM orders WHERE note LIKE '%abcd%'
-- stream: search ignoring case
SELECT count(*) FROM users WHERE name ILIKE '%ABC%'
-- stream: regular expression
SELECT count(*) FROM orders WHERE note ~ '^[a-f]{3}.*\d{6}$'
-- stream: backtracking expression
SELECT count(*) FROM users WHERE id % 10000 < 2 AND repeat(name || ' error, retry. ', 120) ~ 'error.*retry.*\d{33}'
-- stream: disjunction
SELECT count(*) FROM orders WHERE qty IS NULL OR (status IN ('new', 'done') AND amount > 900)
-- stream: case and filter
SELECT sum(CASE WHEN qty > 5 THEN amount ELSE 0 END), count(*) FILTER (WHERE status = 'new') FROM orders
-- stream: few groups
SELECT status, qty, count(*), sum(amount) FROM orders GROUP BY status, qty
-- stream: groups of an expression
SELECT left(note, 2), max(amount) FROM orders GROUP BY 1 HAVING count(*) > 10
-- stream: rollup
SELECT country, age / 10, count(*) FROM users GROUP BY ROLLUP (1, 2)
-- stream: few distinct values
SELECT DISTINCT status, qty FROM orders
-- stream: top rows
SELECT id, amount FROM orders
ORDER BY amount DESC, id LIMIT 10
-- stream: text functions
SELECT max(upper(replace(name, 'a', 'xy'))), sum(length(split_part(name, 'f', 2))) FROM users
-- stream: dates
SELECT date_trunc('month', at), count(*), max(to_char(at, 'YYYY-MM-DD HH24')) FROM events GROUP BY 1
-- stream: json
SELECT doc ->> 'age', count(*) FROM events WHERE doc @> '{"tags": ["t3"]}' GROUP BY 1
-- stream: unnest
SELECT tag, count(*) FROM users, unnest(tags) tag GROUP BY tag
-- stream: statistics
SELECT round(stddev(age)::numeric, 6), bool_and(age > 17) FROM users
-- stream: series
SELECT sum(n % 7) FROM generate_series(1, {rows}) n
-- stream: union all
SELECT count(*), max(id) FROM (SELECT id FROM orders WHERE qty = 1 UNION ALL SELECT id FROM users) s
-- stream: join with a small table
SELECT region, count(u.id) FROM countries c LEFT JOIN users u ON u.country = c.code GROUP BY 1
-- stream: join without equality
SELECT count(*) FROM users u JOIN generate_series(20, 80, 10) low ON u.age BETWEEN low AND low + 4
-- stream: above the average
SELECT count(*) FROM orders WHERE amount > (SELECT avg(amount) FROM orders)
-- stream: long recursion
WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < {rows} / 10) SELECT sum(n) FROM r

-- holds: sort
SELECT id, note FROM orders
ORDER BY note
-- holds: sort by several keys
SELECT id FROM orders
ORDER BY status DESC, qty NULLS FIRST, id OFFSET {rows} / 2 LIMIT 20
-- holds: sort of wide rows
SELECT id, length(s) FROM (SELECT id, repeat(name, 100) AS s FROM users ORDER BY 2 OFFSET 0) w
-- holds: many groups
SELECT user_id, count(*), sum(amount) FROM orders GROUP BY user_id
-- holds: a group for each row
SELECT note, count(*) FROM orders GROUP BY note HAVING count(*) > 1
-- holds: count distinct
SELECT count(DISTINCT note), count(DISTINCT user_id) FROM orders
-- holds: distinct rows
SELECT count(*) FROM (SELECT DISTINCT user_id, amount FROM orders) d
-- holds: distinct on
SELECT DISTINCT ON (user_id) user_id, id FROM orders
ORDER BY user_id, id DESC
-- holds: median
SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY amount) FROM orders
-- holds: string_agg
SELECT md5(string_agg(id::text, ',' ORDER BY id)) FROM users
-- holds: array_agg
SELECT cardinality(array_agg(id)) FROM orders WHERE status <> 'new'
-- holds: array_agg in groups
SELECT country, array_agg(id ORDER BY id DESC) FROM users GROUP BY 1
-- holds: jsonb_agg
SELECT age, jsonb_array_length(jsonb_agg(jsonb_build_object('id', id))) FROM users GROUP BY 1
-- holds: join and group
SELECT u.country, sum(o.amount) FROM orders o JOIN users u ON u.id = o.user_id GROUP BY 1
-- holds: join with a limit
SELECT count(*) FROM (SELECT 1 FROM orders o JOIN users u ON u.age = o.qty + 20 LIMIT 1000) s
-- holds: self join
SELECT count(*), sum(b.qty) FROM orders a JOIN orders b ON a.note = b.note
-- holds: left join without a match
SELECT count(*) FROM users u LEFT JOIN orders o ON o.user_id = u.id AND o.amount > 990 WHERE o.id IS NULL
-- holds: full join
SELECT count(*), count(u.id), count(e.id) FROM users u FULL JOIN events e ON e.id = u.id * 2
-- holds: in a large subquery
SELECT count(*) FROM users WHERE id * 3 IN (SELECT id FROM orders WHERE qty > 2)
-- holds: not in
SELECT count(*) FROM users WHERE id NOT IN (SELECT user_id FROM orders WHERE amount > 995)
-- holds: exists for each row
SELECT count(*) FROM users u WHERE EXISTS (SELECT 1 FROM orders WHERE user_id = u.id AND amount > 950)
-- holds: subquery for each row
SELECT sum((SELECT max(amount) FROM orders WHERE user_id = u.id)) FROM users u
-- holds: union
SELECT count(*) FROM (SELECT id FROM orders UNION SELECT id * 20 FROM users) s
-- holds: except
SELECT count(*) FROM (SELECT id FROM users EXCEPT SELECT id * 2 FROM orders) s
-- holds: intersect all
SELECT count(*) FROM (SELECT user_id FROM orders INTERSECT ALL SELECT id / 3 FROM users) s
-- holds: with, used twice
WITH totals AS (SELECT user_id, sum(qty) AS qty FROM orders GROUP BY 1)
SELECT count(*) FROM totals WHERE qty > (SELECT avg(qty) FROM totals)
-- holds: top rows of each group
SELECT count(*), sum(id) FROM (SELECT id, row_number() OVER (PARTITION BY user_id ORDER BY amount, id) AS n FROM orders) s
WHERE n <= 2
-- holds: running total
SELECT max(total) FROM (SELECT sum(qty) OVER (ORDER BY id) AS total FROM orders) s
-- holds: moving frame
SELECT id, max(age) OVER (ORDER BY id ROWS BETWEEN 500 PRECEDING AND 500 FOLLOWING), lag(age, 3) OVER (ORDER BY id)
FROM users
-- holds: ranks
SELECT id, rank() OVER (ORDER BY age), ntile(10) OVER (ORDER BY age, id), count(*) OVER () FROM users
-- holds: scrolling cursor
BEGIN; DECLARE c SCROLL CURSOR FOR SELECT * FROM users ORDER BY id; MOVE LAST IN c; FETCH BACKWARD 10 FROM c; COMMIT

-- fixed: insert one row
INSERT INTO orders VALUES (-1, 1, 'new', 1, 1, 'first') RETURNING *
-- fixed: update one row
UPDATE orders SET qty = qty + 1, user_id = 2 WHERE id = 12345 RETURNING *
-- fixed: update through an index
UPDATE orders SET status = 'done' WHERE user_id = 777
-- fixed: delete through an index
DELETE FROM orders WHERE user_id = 778 RETURNING id
-- fixed: insert literals
INSERT INTO copies VALUES {literals}
-- fixed: insert from a query
INSERT INTO copies SELECT id, note FROM orders WHERE id BETWEEN 10001 AND 40000
-- fixed: upsert
INSERT INTO copies SELECT id, 'again' FROM orders WHERE id BETWEEN 35001 AND 45000
ON CONFLICT (id) DO UPDATE SET note = excluded.note
-- fixed: update a range
UPDATE orders SET amount = amount + 1 WHERE id <= 20000
-- fixed: update from a join
UPDATE copies c SET note = o.status FROM orders o WHERE o.id = c.id AND c.id <= 900
-- fixed: move rows
WITH gone AS (DELETE FROM orders WHERE id BETWEEN 60001 AND 65000 RETURNING id, note) INSERT INTO copies SELECT * FROM gone
-- fixed: batched delete
DELETE FROM orders WHERE id IN (SELECT id FROM orders WHERE status <> 'sent' ORDER BY id LIMIT 10000)
-- stream: batched delete without a match
DELETE FROM orders WHERE id IN (SELECT id FROM orders WHERE qty = -1 LIMIT 10000)
-- stream: update of a few rows without an index
UPDATE orders SET note = 'found' WHERE note = md5('99999')
-- fixed: add a column
ALTER TABLE orders ADD COLUMN flag boolean NOT NULL DEFAULT false
-- stream: add a check
ALTER TABLE orders ADD CHECK (amount >= 0)
-- holds: add a foreign key
ALTER TABLE orders ADD FOREIGN KEY (user_id) REFERENCES users ON DELETE CASCADE
-- fixed: cascading delete
DELETE FROM users WHERE id BETWEEN 2000 AND 2020
-- holds: change a type
ALTER TABLE users ALTER COLUMN age TYPE numeric
-- holds: large update
UPDATE orders SET qty = qty + 1, user_id = user_id + (user_id % 2) WHERE user_id < 1990 OR user_id > 2030
-- holds: large insert from a query
INSERT INTO copies SELECT id + 100000000, note FROM orders
-- holds: large delete
DELETE FROM copies WHERE id > 100000000 AND id % 3 > 0
-- stream: totals after the writes
SELECT count(*), sum(amount), sum(qty), sum(user_id), max(note), (SELECT count(DISTINCT note) FROM copies) FROM orders
-- holds: json_agg of many rows
SELECT md5(json_agg(json_build_object('id', id, 'note', note) ORDER BY id)::text) FROM orders WHERE id <= 25000
-- holds: rows of 15 MB
CREATE TABLE documents (id int PRIMARY KEY, body text);
INSERT INTO documents SELECT n, repeat(md5(n::text), 470000) FROM generate_series(1, 3) n;
SELECT id, md5(body) FROM documents
ORDER BY id
-- stream: truncate
TRUNCATE events
