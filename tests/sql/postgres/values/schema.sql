CREATE TABLE t (id int PRIMARY KEY, s smallint, b bigint, n numeric(10, 2), r real, d float8, v varchar(5), c char(4), x text, f bool, day date, ts timestamp, tz timestamptz, j jsonb);
INSERT INTO t VALUES
    (1, 1, 10, 1.5, 0.1, 'NaN', 'ab', 'ab', 'ab', 't', '2024-03-09', '2024-03-09 12:00', '2024-03-09 12:00+00', '{"a": 1}'),
    (2, 32767, 9223372036854775807, 2.25, 2.5, '-Infinity', 'cd ', 'cd', 'a_c', 'f', '2024-03-10', '2024-03-10 12:00', '2024-03-10 03:00+00', '[1]'),
    (3, NULL, 5, NULL, NULL, 1.5, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
    (4, 2, 7, 10, 'Infinity', 'NaN', 'e', 'e', 'e', 't', '2024-11-03', '2024-11-03 01:30', '2024-11-03 05:30+00', 'null');
CREATE INDEX ON t (d);
CREATE INDEX ON t (day);
CREATE VIEW w AS SELECT id + 1 AS i, s, v, 'x' AS u, r * r AS rr FROM t;
SET TIME ZONE 'America/New_York';
