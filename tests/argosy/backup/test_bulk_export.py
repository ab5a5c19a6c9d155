"""A full backup reads the rows on disk in bulk, with the result and the limits of reading them one by one."""

import argosy
from argosy.backup.repository import Repository
from argosy.ranges.base.config import SCAN_BYTES_MAX
from argosy.ranges.base.keys import USER_SPACE


def test_pages_from_disk_are_complete_and_bounded(tmp_path):
    with argosy.open(tmp_path / "data") as db:
        db.batch((b"a\x00%04d" % each, b"%d" % each) for each in range(5_000))
        db.batch((b"b%03d" % each, bytes(30_000)) for each in range(100))
        db.put(b"a\x000007", b"newer")
        db.delete(b"a\x000008")
        rows = db.runner.run(db._core.begin().scan_versioned())
    with argosy.open(tmp_path / "data") as db:
        db.backup(tmp_path / "backups")
    repository = Repository(tmp_path / "backups", None)
    pages = [versions for versions, _ in repository.blocks(repository.manifest(1))]
    assert [each for page in pages for each in page] == [(USER_SPACE + key, ts, value) for key, value, ts in rows]
    assert max(sum(len(value) for _, _, value in page[:-1]) for page in pages) < SCAN_BYTES_MAX
