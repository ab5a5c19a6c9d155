-- An object of each kind, with the options that the catalog reports. A line is a statement.
CREATE ROLE readers
CREATE ROLE ann LOGIN CREATEDB CONNECTION LIMIT 5 IN ROLE readers
ALTER ROLE ann SET statement_timeout = '5s'
ALTER DATABASE compared SET lock_timeout = '7s'
CREATE SCHEMA shop
CREATE EXTENSION pg_trgm WITH SCHEMA pg_catalog
CREATE TYPE mood AS ENUM ('sad', 'glad')
CREATE TYPE shop.size AS ENUM ('s', 'm')
CREATE TYPE address AS (street varchar(40), zip int, tags text[], feeling mood)
CREATE DOMAIN price AS numeric(10, 2) NOT NULL DEFAULT 0 CHECK (VALUE >= 0)
CREATE DOMAIN shop.code AS varchar(8) CONSTRAINT is_upper CHECK (VALUE = upper(VALUE))
CREATE SEQUENCE tickets AS integer START 10 INCREMENT 5 MAXVALUE 1000 CYCLE
CREATE TABLE customer (id serial PRIMARY KEY, name varchar(30) NOT NULL UNIQUE, initials char(2) COLLATE "C", born date DEFAULT '2000-01-01', home address, feeling mood DEFAULT 'glad', moods mood[], notes text, seen timestamptz(3) DEFAULT now(), score real CHECK (score > 0))
CREATE TABLE shop.orders (id bigint GENERATED ALWAYS AS IDENTITY, line smallint, customer int REFERENCES customer ON DELETE CASCADE DEFERRABLE, amount price, codes shop.code[], size shop.size, doubled bigint GENERATED ALWAYS AS (line * 2) STORED, ticket int DEFAULT nextval('tickets'), doc jsonb, token uuid, wait interval day to second(2), raw bytea, words tsvector, PRIMARY KEY (id, line), CONSTRAINT one_token UNIQUE NULLS NOT DISTINCT (token), CONSTRAINT one_ticket EXCLUDE USING btree (ticket WITH =))
CREATE TABLE "Odd Name" ("Key" int, "select" text, whole customer)
CREATE TABLE secret (id int PRIMARY KEY)
ALTER TABLE secret ENABLE ROW LEVEL SECURITY
CREATE INDEX by_name ON customer (lower(name), born DESC NULLS LAST) INCLUDE (score) WHERE score > 1
CREATE INDEX by_notes ON customer (notes text_pattern_ops)
CREATE INDEX by_trigrams ON customer USING gin (notes gin_trgm_ops)
CREATE INDEX by_doc ON shop.orders USING gin (doc)
CREATE UNIQUE INDEX by_parts ON shop.orders (customer, size, amount)
CREATE VIEW names AS SELECT DISTINCT id, name FROM customer
CREATE VIEW shop.totals AS SELECT c.name, sum(o.amount) AS total FROM names c JOIN shop.orders o ON o.customer = c.id GROUP BY c.name
CREATE FUNCTION add(a int, b int DEFAULT 1) RETURNS int LANGUAGE sql IMMUTABLE STRICT AS 'SELECT a + b'
CREATE FUNCTION shop.split(whole text, OUT head text, OUT rest text) LANGUAGE sql STABLE SET search_path = public AS 'SELECT left(whole, 1), substr(whole, 2)'
CREATE FUNCTION everyone(VARIADIC wanted mood[]) RETURNS SETOF customer LANGUAGE sql AS 'SELECT * FROM customer'
CREATE FUNCTION listing(c customer, p price) RETURNS TABLE (id int, feeling mood) LANGUAGE plpgsql AS 'BEGIN RETURN; END'
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'
CREATE TRIGGER touched BEFORE INSERT OR UPDATE OF name, notes ON customer FOR EACH ROW WHEN (NEW.id > 0) EXECUTE FUNCTION touch('a', 'b')
CREATE TRIGGER emptied AFTER DELETE OR TRUNCATE ON shop.orders EXECUTE FUNCTION touch()
COMMENT ON SCHEMA shop IS 'a schema'
COMMENT ON TABLE customer IS 'a table'
COMMENT ON COLUMN customer.name IS 'a column'
COMMENT ON VIEW names IS 'a view'
COMMENT ON INDEX by_name IS 'an index'
COMMENT ON SEQUENCE tickets IS 'a sequence'
COMMENT ON TYPE mood IS 'an enum'
COMMENT ON TYPE address IS 'a composite type'
COMMENT ON DOMAIN price IS 'a domain'
COMMENT ON FUNCTION add IS 'a function'
COMMENT ON TRIGGER touched ON customer IS 'a trigger'
COMMENT ON CONSTRAINT customer_score_check ON customer IS 'a constraint'
GRANT USAGE ON SCHEMA shop TO readers
GRANT SELECT, UPDATE ON customer TO readers
GRANT SELECT ON names TO ann WITH GRANT OPTION
GRANT USAGE ON SEQUENCE tickets TO ann
ALTER DEFAULT PRIVILEGES FOR ROLE ann IN SCHEMA shop GRANT SELECT ON TABLES TO readers
ALTER TABLE secret OWNER TO ann
INSERT INTO customer (name, score) SELECT 'n' || n, 1 + n % 2 FROM generate_series(1, 20) n
SELECT nextval('tickets')
ANALYZE customer
SET statement_timeout = '2min'
SET work_mem = '1GB'
SET enable_sort = false
PREPARE by_id (int, mood) AS SELECT name FROM customer WHERE id = $1 AND feeling = $2
DECLARE kept SCROLL CURSOR WITH HOLD FOR SELECT 1
SELECT pg_advisory_lock(1, 2)
