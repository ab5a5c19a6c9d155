"""Operations that are divided among ranges. They use only the public API, so the compiled build runs them too."""

import argosy

ROWS = {b"%03d" % number: b"value %d" % number for number in range(200)}
SPLIT_KEYS = list(ROWS)[10::10]


def test_each_operation_reaches_all_ranges(tmp_path):
    with argosy.open(tmp_path) as db:
        for key in SPLIT_KEYS:
            db.split(key)
        with db.transaction() as tx:
            for key, value in ROWS.items():
                tx.put(key, value)
        assert db.get_many(ROWS) == list(ROWS.values())
        assert list(db.scan()) == list(ROWS.items())
        assert list(db.scan(limit=35, reverse=True)) == sorted(ROWS.items(), reverse=True)[:35]
        assert db.count() == len(ROWS)
        db.batch((key, b"new") for key in ROWS)
        assert db.delete_range(b"005", b"195") == 190
        assert list(db.scan()) == [(key, b"new") for key in ROWS if not b"005" <= key < b"195"]
