"""Schema changes that rewrite a table with triggers."""

import pytest

from argosy.sql.storage.row_encoding import LAYOUT_VERSIONS_MAX

SCHEMA = """
CREATE TYPE tier AS ENUM ('gold');
CREATE TABLE member (id int PRIMARY KEY, points int, tier tier);
INSERT INTO member VALUES (1, 10, 'gold'), (2, 20, 'gold');
CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'fired'; END $$;
CREATE TRIGGER a BEFORE INSERT OR UPDATE OR DELETE ON member FOR EACH ROW EXECUTE FUNCTION refuse();
CREATE TRIGGER b AFTER INSERT OR UPDATE OR DELETE ON member FOR EACH ROW EXECUTE FUNCTION refuse();
CREATE TRIGGER c BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON member EXECUTE FUNCTION refuse();
CREATE TRIGGER d AFTER INSERT OR UPDATE OR DELETE OR TRUNCATE ON member EXECUTE FUNCTION refuse();
"""
CHANGES = {
    "type": "ALTER TABLE member ALTER points TYPE numeric",
    "volatile default": "ALTER TABLE member ADD token uuid DEFAULT gen_random_uuid()",
    "serial": "ALTER TABLE member ADD number serial",
    "primary key": "ALTER TABLE member DROP CONSTRAINT member_pkey; ALTER TABLE member ADD PRIMARY KEY (points)",
    "label": "ALTER TYPE tier RENAME VALUE 'gold' TO 'silver'",
    "layouts": "; ".join(f"ALTER TABLE member ADD c{each} int" for each in range(LAYOUT_VERSIONS_MAX + 1)),
}


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("change", CHANGES)
def test_rewrite_fires_no_trigger_and_keeps_them(pg, change):
    pg("BEGIN;" + SCHEMA)
    pg(CHANGES[change])
    assert pg("SELECT id, points FROM member ORDER BY id") == [(1, 10), (2, 20)]
    assert pg.error("INSERT INTO member VALUES (3, 30)").message == "fired"
