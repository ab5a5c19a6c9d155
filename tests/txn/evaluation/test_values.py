"""The bulk scan of values agrees with the general scan, over rows on disk and in the memtable."""

import argosy
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.txn.evaluation import read as read_module
from argosy.txn.evaluation import stored
from argosy.txn.evaluation import values as values_module
from argosy.txn.evaluation.read import scan_span
from argosy.txn.requests.read import ScanRequest

KEYS = [b"key\0%04d" % number for number in range(600)]
FIRST, LAST = USER_SPACE + b"key", USER_SPACE + b"kez"


def write_and_scan(database, changes):
    def body(transaction):
        for key, value in changes.items():
            transaction.delete(key) if value is None else transaction.put(key, value)

    database.run(body)
    list(database.scan(b"key", b"kez", limit=1))


def test_bulk_scan_returns_the_values_of_a_scan(tmp_path, monkeypatch):
    scans, outcomes, read, are_all_visible = [], [], ScanRequest.read, stored._are_all_visible

    def recording_read(query, machine, request, now):
        if query.start == FIRST:
            scans.append((machine, query.read_ts or request.ts))
        return read(query, machine, request, now)

    def recording_test(*arguments):
        outcomes.append(are_all_visible(*arguments))
        return outcomes[-1]

    monkeypatch.setattr(ScanRequest, "read", recording_read)
    monkeypatch.setattr(stored, "_are_all_visible", recording_test)
    monkeypatch.setattr(read_module, "HEAD_ROWS", 4)
    with argosy.open(tmp_path / "node") as database:
        write_and_scan(database, {key: key for key in KEYS[:500]})
        write_and_scan(database, dict.fromkeys(KEYS[100:200:7], b"again"))
        write_and_scan(database, dict.fromkeys(KEYS[250:260]) | {key: key for key in KEYS[500:]})
    with argosy.open(tmp_path / "node") as database:  # All rows so far are on disk now.
        write_and_scan(database, {KEYS[400]: None, KEYS[450]: b"in memory"})
        machine = scans[-1][0]
        for _, read_ts in scans:
            for limit, bytes_max in ((64, 1 << 20), (101, 1 << 20), (4096, 1 << 20), (4096, 300)):
                position, values = FIRST, []
                while position is not None:
                    scan = values_module.scan_values(machine, position, LAST, read_ts, limit, bytes_max, True)
                    assert len(scan.values) <= limit
                    position, values = scan.resume_key, values + scan.values
                expected = scan_span(machine, FIRST, LAST, read_ts, 0, 0, True).rows[::-1]
                assert values == [value for _, value in expected]
                position, rows, versions = FIRST, [], []
                while position is not None:
                    page = scan_span(machine, position, LAST, read_ts, limit, bytes_max, False, versions)
                    assert len(page.rows) <= limit and sum(len(b"".join(each)) for each in page.rows[:-1]) < bytes_max
                    position, rows = page.resume_key, rows + page.rows
                assert rows == expected
                assert versions == [machine.mvcc.get_versioned(encode_key(key), read_ts)[1] for key, _ in rows]
    assert set(outcomes) == {True, False}
