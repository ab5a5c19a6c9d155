-- Queries for one table, in the shapes that psql, Django and SQLAlchemy use.
SELECT c.oid, nspname FROM pg_class c LEFT JOIN pg_namespace n ON n.oid = relnamespace
WHERE relname OPERATOR(pg_catalog.~) '^(book)$' COLLATE pg_catalog.default AND pg_table_is_visible(c.oid);
SELECT c.relname, toast.relname FROM pg_class c LEFT JOIN pg_class toast ON c.reltoastrelid = toast.oid
WHERE c.oid = 'book'::regclass;
SELECT conname FROM pg_constraint
WHERE confrelid IN (SELECT pg_partition_ancestors('shelf') UNION ALL VALUES ('shelf'::regclass));
SELECT count(*) FROM pg_class c, pg_inherits WHERE c.oid = inhparent AND inhrelid = 'book'::regclass;
SELECT attname, typname, pg_get_expr(adbin, adrelid), col_description(attrelid, attnum)
FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
JOIN pg_type t ON t.oid = atttypid JOIN pg_class c ON c.oid = attrelid JOIN pg_namespace n ON n.oid = relnamespace
WHERE relname IN ('book', 'missing') AND nspname = 'first';
SELECT s.relname FROM pg_class s JOIN pg_depend ON objid = s.oid AND classid = 'pg_class'::regclass
JOIN pg_class t ON t.oid = refobjid WHERE s.relkind = 'S' AND t.relname = 'shelf' AND pg_table_is_visible(t.oid);
SELECT indexrelid, attname FROM (SELECT * FROM pg_index, unnest(indkey) AS u (number)) i
JOIN pg_class c ON c.oid = indrelid LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum = number
WHERE relname = 'book' AND pg_table_is_visible(c.oid);
SELECT typname, checks FROM pg_type t
LEFT JOIN (SELECT contypid, count(*) AS checks FROM pg_constraint WHERE contypid <> 0 GROUP BY 1) c ON contypid = t.oid
WHERE t.oid = 'amount'::regtype;
SELECT column_name FROM information_schema.table_constraints c
JOIN information_schema.key_column_usage k USING (constraint_schema, constraint_name)
WHERE c.table_schema = 'first' AND c.table_name = 'book';
