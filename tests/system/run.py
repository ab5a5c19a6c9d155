"""Rounds of concurrent work. After each, the model is compared with the cluster and with a restored backup."""

import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from functools import partial
from itertools import count
from random import Random

from tests.live.postgres.server import running_server
from tests.production.checklist import ADMIN, APPLICATION
from tests.system import accounts
from tests.system.cases import CASES, Owner
from tests.system.cluster import SystemCluster, commit
from tests.system.ledger import Ledger

OWNERS = 3
CASES_PER_ROUND = 25
TABLES_KEPT = 4  # from one round to the next
RETENTION_PERIODS = 3  # A wrongly revoked load would be marked after one, and cleared after two.
LEDGER_PAUSE_SECONDS = 0.2
CHECK_PAUSE_SECONDS = 20.0


class SystemRun:
    def __init__(self, cluster, seed):
        self._cluster = cluster
        self._rng = Random(seed)
        self._numbers = count()
        self._directory = cluster.directory / "round"
        self._backups = self._directory / "backups"
        self._tables = []
        with cluster.connect() as sql:
            self.ledger = Ledger(sql)
            accounts.create(sql)

    def run_round(self, cases):
        self._directory.mkdir()
        self._work(cases)
        self._cluster.command("backup", self._backups)
        for _ in range(RETENTION_PERIODS):
            self._cluster.wait_for_collection()
        with self._connect(self._rng) as sql:
            self._compare(sql)
        self._cluster.command("check", "--sql")
        self._compare_backup()
        self._cluster.check_logs()
        self._drop_most_tables()
        shutil.rmtree(self._directory)

    def _connect(self, rng):
        return self._cluster.connect(rng.choice(self._cluster.slots))

    def _new_rng(self):
        return Random(self._rng.random())

    def _work(self, cases):
        """Run the cases, beside the work on the ledger and the SQL check."""
        ledger = self.ledger
        loops = [(each, LEDGER_PAUSE_SECONDS) for each in (ledger.append, ledger.alter, ledger.read, ledger.read)]
        loops += [(each, LEDGER_PAUSE_SECONDS) for each in (accounts.transfer, accounts.scan)]
        loops.append((lambda sql, rng: self._cluster.command("check", "--sql"), CHECK_PAUSE_SECONDS))
        jobs = [partial(self._run_case, case, f"t{next(self._numbers)}", self._new_rng()) for case in cases]
        if self._rng.random() < 0.5:  # The backup after the work is then incremental. Collection waits for it.
            jobs.insert(
                len(jobs) * 2 // 3, partial(self._cluster.command, "backup", self._backups, "--keep-history=600")
            )
        stop = threading.Event()
        with ThreadPoolExecutor(len(loops)) as background, ThreadPoolExecutor(OWNERS) as owners:
            try:
                repeated = [background.submit(self._repeat, *each, self._new_rng(), stop) for each in loops]
                for future in as_completed(map(owners.submit, jobs)):
                    future.result()
            finally:
                stop.set()
                owners.shutdown(cancel_futures=True)
        for future in repeated:
            future.result()

    def _repeat(self, action, pause_seconds_max, rng, stop):
        with self._connect(rng) as sql:
            while not stop.wait(rng.uniform(0, pause_seconds_max)):
                action(sql, rng)

    def _run_case(self, case, name, rng):
        try:
            with self._connect(rng) as sql:
                self._tables.append(Owner(self._cluster, sql, rng, case).run(name))
        except Exception as error:
            error.add_note(f"table {name}: {case}")
            raise

    def _compare(self, sql):
        names = {name for (name,) in sql.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")}
        expected = {"ledger", "accounts", *(table.name for table in self._tables)}
        assert names == expected, f"the tables {names ^ expected} are in only one of the database and the model"
        for table in self._tables:
            commit(sql, "READ COMMITTED", partial(table.compare, sql))
        self.ledger.read(sql, self._new_rng())

    def _compare_backup(self):
        self._cluster.execute("restore", self._backups, "--data", self._directory / "data")
        checklist = self._cluster.checklist  # The backup has its users, and enables access control.
        with running_server(self._directory, f"--tls-dir={checklist.tls_dir('node1')}") as restored:
            with restored.connect(user=APPLICATION, password=checklist.password) as sql:
                self._compare(sql)
            target = (f"--connect={restored.address}", f"--tls-dir={checklist.tls_dir(ADMIN)}")
            self._cluster.execute("check", "--sql", *target)

    def _drop_most_tables(self):
        self._tables.sort()
        self._rng.shuffle(self._tables)
        with self._connect(self._rng) as sql:
            while len(self._tables) > TABLES_KEPT:
                sql.execute(f"DROP TABLE {self._tables.pop().name}")


def run_system(seed, seconds, nodes, cases=CASES, audit=False, has_schedule=True):
    """Run each case once, and then further rounds until `seconds` have passed. Raises the first failure."""
    rng = Random(seed)
    began_at = time.monotonic()
    pending = []
    done = 0
    with SystemCluster(nodes, has_schedule) as cluster:
        if audit:
            cluster.start_with_audit()
        else:
            cluster.start()
        run = SystemRun(cluster, seed)
        while done < len(cases) or time.monotonic() - began_at < seconds:
            pending = pending or rng.sample(cases, len(cases))
            chosen = pending[:CASES_PER_ROUND]
            del pending[:CASES_PER_ROUND]
            run.run_round(chosen)
            done += len(chosen)
            ledger = f"{run.ledger.ids.acknowledged} writes and {run.ledger.columns.acknowledged} schema changes"
            print(
                f"{time.monotonic() - began_at:5.0f} s: {done} tables agree, and the ledger after {ledger}", flush=True
            )
