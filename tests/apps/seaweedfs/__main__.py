"""The steps of the check. The first failure ends it."""

import json
import os
import socket
import subprocess
import sys
from contextlib import contextmanager, suppress
from datetime import timedelta
from pathlib import Path
from random import Random
from unittest.mock import patch

import pytest

import argosy
from argosy.backup.storage import bucket, s3
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from tests.sharding.background import keep_sharded

BUCKET, ACCESS_KEY, SECRET, PASSPHRASE = "backups", "AKIAARGOSYTEST", "a-secret-of-this-check", "correct horse battery"
ROWS = {b"%04d" % number: Random(number).randbytes(100_000) for number in range(300)}  # more than three parts
# A backup that dies without cleaning up, at the given method of the bucket or of an upload.
DYING_BACKUP = """
import os, sys, argosy
from argosy.backup.storage import s3
finish = s3.Upload.finish
s3.Upload.finish = lambda upload: (sys.argv[3] == "objects" and finish(upload), os._exit(9))
argosy.connect(sys.argv[1]).backup(sys.argv[2], throttle=False)
"""


@contextmanager
def seaweedfs():
    """Run the server, point the S3 settings at it, and yield a client."""
    keys = [{"accessKey": ACCESS_KEY, "secretKey": SECRET}]
    Path("s3.json").write_text(json.dumps({"identities": [{"name": "a", "credentials": keys, "actions": ["Admin"]}]}))
    Path("storage").mkdir()
    for name in [each for each in os.environ if each.startswith("AWS_") or each.lower().endswith("_proxy")]:
        del os.environ[name]
    os.environ.update(AWS_ENDPOINT_URL="http://127.0.0.1:8333", AWS_EC2_METADATA_DISABLED="true")
    os.environ.update(AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET)
    command = (
        "weed server -dir=storage -ip=127.0.0.1 -volume.max=100 -master.volumeSizeLimitMB=256 -s3 -s3.config=s3.json"
    )
    with (
        open("weed.log", "wb") as log,
        subprocess.Popen([*command.split(), "-master.telemetry=false"], stdout=log, stderr=log) as server,
    ):
        try:
            client = s3.new_client()

            def create_bucket():
                with suppress(OSError), s3.translated_errors():
                    return client.create_bucket(Bucket=BUCKET)

            wait_for("SeaweedFS", create_bucket, pause=0.5)
            yield client
        finally:
            server.kill()


def objects(client, prefix):
    return [each["Key"] for each in client.list_objects_v2(Bucket=BUCKET, Prefix=prefix).get("Contents", ())]


def uploads(client):
    return client.list_multipart_uploads(Bucket=BUCKET).get("Uploads", [])


def restored(source, **options):
    with argosy.open(":memory:") as db:
        db.restore(source, **options)
        return dict(db.scan())


def check_interruptions(client, cluster, db):
    """A backup that is cancelled removes its parts, and the next one removes what a killed one has left."""
    url = f"s3://{BUCKET}/interrupted"

    def interrupt(stage, done, total):
        if uploads(client):
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        db.backup(url, throttle=False, progress=interrupt)
    assert not uploads(client) and not objects(client, "interrupted/")
    for leftover in ("parts", "objects"):
        assert subprocess.run([sys.executable, "-c", DYING_BACKUP, cluster.address(), url, leftover]).returncode == 9
    assert uploads(client) and objects(client, "interrupted/")
    with pytest.raises(argosy.BackupError, match="was interrupted"):
        argosy.list_backups(url)
    assert db.backup(url, throttle=False).number == 1
    assert not uploads(client) and len({key.split("/")[2] for key in objects(client, "interrupted/")}) == 2
    assert restored(url) == ROWS


def check_race(client, db):
    """Of two backups that want one number, the later one fails, even if its listing misses the other."""
    url, put = f"s3://{BUCKET}/race", s3.Upload.finish

    def overtake(upload):
        with patch.object(s3.Upload, "finish", put), patch.object(bucket.Bucket, "_remove_attempts"):
            if not objects(client, "race/"):
                db.backup(url)
        put(upload)

    has = bucket.Bucket.has
    with (
        patch.object(s3.Upload, "finish", overtake),
        patch.object(bucket.Bucket, "has", lambda self, name: not name.endswith("manifest") and has(self, name)),
        pytest.raises(argosy.BackupError, match="another backup became number 1"),
    ):
        db.backup(url)
    assert len(argosy.verify_backup(url)) == 1 and len({key.split("/")[2] for key in objects(client, "race/")}) == 2


def check_long_chain(client, db):
    """An encrypted chain whose listing has many pages restores, also from a copy in a directory, and expires."""
    url, versions = f"s3://{BUCKET}/long chain", []
    with patch.object(s3, "LIST_PAGE_KEYS", 7):
        for number in range(20):
            versions.append(db.put("count", str(number)))
            db.backup(url, passphrase=PASSPHRASE)
        assert [each.number for each in argosy.list_backups(url)] == list(range(1, 21))
        assert restored(url, passphrase=PASSPHRASE, at=versions[17]) == {b"count": b"17"}
        for key in objects(client, "long chain/"):
            Path(key).parent.mkdir(parents=True, exist_ok=True)
            Path(key).write_bytes(client.get_object(Bucket=BUCKET, Key=key)["Body"].read())
        assert restored("long chain", passphrase=PASSPHRASE) == {b"count": b"19"}
        db.backup(url, full=True, retain=timedelta(0), passphrase=PASSPHRASE)
    assert {key.split("/")[1] for key in objects(client, "long chain/")} == {"000021"}


def check_refusals(client, db):
    client.put_object(Bucket=BUCKET, Key="photos/cat.jpg", Body=b"")
    for url, variables, advice in (
        (f"s3://{BUCKET}/photos", {}, "use a new prefix"),
        ("s3://missing/main", {}, "check that the bucket exists"),
        (f"s3://{BUCKET}/main", {"AWS_SECRET_ACCESS_KEY": "wrong"}, "403 SignatureDoesNotMatch"),
    ):
        with patch.dict(os.environ, variables), pytest.raises(argosy.BackupError, match=advice):
            argosy.list_backups(url) if "missing" in url else db.backup(url)


def check_schedule(cluster, db):
    """The nodes take turns, go on without any one of them, and log no secret."""
    url = f"s3://{BUCKET}/scheduled"
    Path("passphrase").write_text(PASSPHRASE + "\n")

    def newest():
        with suppress(argosy.BackupError):
            return argosy.list_backups(url)[-1]

    for slot in (1, 2, 3):
        cluster.kill(slot)
        cluster.restart(slot, f"--backup-to={url}", "--backup-every=2s", "--backup-passphrase-file=passphrase")
        cluster.wait_healthy(3)
    for slot in (1, 2, 3):
        cluster.kill(slot)
        version = db.put("killed", str(slot))
        wait_for("a backup", lambda version=version: (last := newest()) and last.timestamp >= version, pause=0.5)
        cluster.restart(slot, f"--backup-to={url}", "--backup-every=2s", "--backup-passphrase-file=passphrase")
        cluster.wait_healthy(3)
    assert restored(url, passphrase=PASSPHRASE) == ROWS | {b"killed": b"3"}
    logs = "".join(each.read_text() for each in cluster.directory.glob("*.log"))
    assert not [secret for secret in (ACCESS_KEY, SECRET, PASSPHRASE) if secret in logs]
    return newest().number


def main():
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run `python -m tests.apps --only seaweedfs`"
    with seaweedfs() as client:
        with argosy.open(":memory:") as db:
            check_refusals(client, db)
            check_race(client, db)
            check_long_chain(client, db)
        with ProcessCluster() as cluster:
            cluster.start(3)
            with keep_sharded(cluster), argosy.connect(cluster.address()) as db:
                db.batch(ROWS.items())
                check_interruptions(client, cluster, db)
                count = check_schedule(cluster, db)
    print(f"interrupted, concurrent, encrypted and {count} scheduled backups restore from SeaweedFS")


if __name__ == "__main__":
    main()
