"""A database with the table features of cluster version 13. Its statements also run on PostgreSQL."""

SCHEMA = """
CREATE TABLE bare ();
INSERT INTO bare SELECT FROM generate_series(1, 2);
CREATE TYPE pair AS (a int, b int);
CREATE TABLE notes (n text, source regclass, p pair, CONSTRAINT single EXCLUDE (source WITH =) WHERE (n IS NOT NULL));
CREATE INDEX newest ON notes (n DESC NULLS LAST);
INSERT INTO notes VALUES ('4', 'bare', '(1,2)');
ALTER TYPE pair DROP ATTRIBUTE a, ADD ATTRIBUTE c text;
CREATE FUNCTION doubled(text) RETURNS int LANGUAGE sql AS 'SELECT 2 * $1::int';
ALTER TABLE notes ALTER n TYPE int USING doubled(n), ENABLE ROW LEVEL SECURITY;
CREATE VIEW patched AS SELECT jsonb_populate_record(p, '{"c": "x"}') AS p FROM notes;
"""
ANSWERS = {
    "SELECT count(*) FROM bare": [(2,)],
    "SELECT notes::text, patched.p::text FROM notes, patched": [('(8,bare,"(2,)")', "(2,x)")],
    "INSERT INTO notes VALUES (1, 'bare') ON CONFLICT ON CONSTRAINT single DO NOTHING RETURNING n": [],
    "SELECT contype FROM pg_constraint WHERE conname = 'single'": [("x",)],
    "SELECT indoption[0] FROM pg_index WHERE indexrelid = 'newest'::regclass": [(1,)],
    "SELECT relname FROM pg_class WHERE relrowsecurity": [("notes",)],
}


def verify(query) -> None:
    """Check the database through a function that returns the rows of a statement."""
    assert {text: query(text) for text in ANSWERS} == ANSWERS
