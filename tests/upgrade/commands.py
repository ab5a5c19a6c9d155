"""Every command of one release, run against the nodes of the other.

A script names the commands that it covers, and fails unless it runs them. A command without a script fails the run.
"""

import json
import secrets
from collections.abc import Callable

import argosy
from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.protocol.ticket import Ticket
from tests.production.checklist import APPLICATION
from tests.production.cluster import ProductionCluster
from tests.production.release import Release
from tests.upgrade.releases import command_names, highest_version

EXEMPT = {
    "demo": "It starts its own nodes.",
    "dev": "It starts its own nodes.",
    "recover apply": "The manual requires the release of the surviving nodes.",
    "recover collect": "The manual requires the release of the surviving nodes.",
    "recover plan": "The manual requires the release of the surviving nodes.",
}
REMOVED = {"auth user list"}  # Only the last release has these.
SCRIPTS: dict[Callable, set[str]] = {}


class Shell:
    """The commands of `release`, for a cluster with nodes of `other`."""

    def __init__(self, cluster: ProductionCluster, release: Release, other: Release) -> None:
        self.cluster = cluster
        self.release = release
        self.other = other
        self.known = command_names(release)
        self.cluster_version = cluster.query("upgrade", "status")["version"]
        self.is_outdated = highest_version(release) < self.cluster_version
        self.used: set[str] = set()

    def local(self, name: str, *arguments: object, shows: str = "", refusal: str = "", **options) -> str:
        """Run a command, which must succeed and print `shows`, or else fail with `refusal`. Returns its output."""
        self.used.add(name)
        options.setdefault("statuses", (1,) if refusal else (0,))
        done = self.cluster.execute(*name.split(), *arguments, release=self.release, **options)
        assert (refusal or shows) in done.stdout + done.stderr, f"{refusal or shows!r} is missing from {done}"
        return done.stdout

    def run(self, name: str, *arguments: object, **options) -> str:
        return self.local(name, *self.cluster.target, *arguments, **options)

    def follow(self, name: str, *arguments: object, shows: str) -> None:
        """Run a command that does not end by itself, until it has printed `shows`."""
        self.used.add(name)
        process = self.cluster.spawn(self.release, name, "argosy", name, *self.cluster.target, *arguments)
        self.cluster.wait(
            f"{name} to print {shows}", lambda: process.require_running() or shows in process.log.read_text()
        )
        process.kill()

    def connect(self):
        return argosy.connect(self.cluster.address(), tls_dir=self.cluster.tls_dir)

    def run_script(self, script: Callable) -> None:
        self.used.clear()
        script(self)
        missing = (SCRIPTS[script] & self.known) - self.used
        assert not missing, f"the script {script.__name__} has not run {missing}"


def covers(*names: str):
    def register(script: Callable) -> Callable:
        SCRIPTS.setdefault(script, set()).update(names)
        return script

    return register


@covers("put", "get", "add", "ttl", "scan", "watch", "delete", "outcome", "mappings")
def keys(shell: Shell) -> None:
    version = int(shell.run("put", "cli/name", "Ada", "--if-version=0", "--show-version"))
    assert shell.run("get", "cli/name") == "Ada"
    assert int(shell.run("add", "cli/hits", 5)) == 5
    assert shell.run("scan", "--prefix=cli/", "--keys-only").split() == ["cli/hits", "cli/name"]
    shell.follow("watch", "--prefix", "cli/", f"--after={version}", shows="cli/hits")
    if "ttl" in shell.known:
        shell.run("ttl", "cli/hits", shows="permanent")
        assert 0 < float(shell.run("ttl", "cli/hits", 600)) < 700
        shell.run("ttl", "cli/hits", "--remove", shows="permanent")
    assert json.loads(shell.run("delete", "--prefix", "cli/", "--json")) == {"deleted": 2}
    with shell.connect() as db:
        db.mapping("people")["ada"] = 1815
        never_sent = Ticket(db._core.router.cluster, secrets.token_bytes(16), USER_SPACE + b"cli/name", version)
    shell.run("outcome", never_sent.pack().hex(), "--json", shows='"applied": false')
    if "mappings" in shell.known:
        shell.run("mappings", shows="people")


@covers("leases", "lock", "elect", "queues", "services")
def coordination(shell: Shell) -> None:
    assert int(shell.run("lock", "cli", "--", "printenv", "ARGOSY_TOKEN")) > 0
    assert int(shell.run("elect", "cli", "candidate", "--", "printenv", "ARGOSY_TOKEN")) > 0
    shell.run("queues", shows="process")
    with shell.connect() as db, db.lease(600) as lease, db.register("api", shell.cluster.address(), lease=lease):
        shell.run("services", shows="api")
        shell.run("leases", shows=str(lease.id))


@covers("sql", "activity")
def tables(shell: Shell) -> None:
    statements = (
        "CREATE TABLE ships (id integer PRIMARY KEY, name text, tons integer)",
        "INSERT INTO ships VALUES (1, 'Argo', 4000), (2, 'Beagle', 242)",
        "CREATE INDEX by_name ON ships (name)",
        "ANALYZE ships",
        "SELECT sum(tons) FROM ships WHERE tons > 100",
    )
    shell.run("sql", *(f"--command={each}" for each in statements), shows="4242")
    shell.follow("watch", "--table=ships", "--snapshot", shows="Beagle")
    shell.run("activity", "--all", shows=APPLICATION)


@covers("status", "nodes", "rules", "check")
def inspection(shell: Shell) -> None:
    shell.cluster.wait_until_healthy()
    shell.run("status", shows="healthy")
    shell.run("nodes", shows="machine3")
    shell.run("rules", "--dead-seconds=400")
    assert shell.cluster.query("rules", release=shell.other)["dead_milliseconds"] == 400_000
    shell.run("check")
    shell.run("check", "--sql")


@covers("split", "ranges", "move", "merge", "drain", "undrain")
def placement(shell: Shell) -> None:
    shell.run("split", "zebra")
    (created,) = [each for each in json.loads(shell.run("ranges", "--json")) if "zebra" in each["start"]]
    shell.run("move", created["range"], 2)
    shell.run("merge", "zebra")
    assert "zebra" not in shell.run("ranges", "--garbage")
    shell.run("sql", "-c", "CREATE TABLE herd (k INTEGER PRIMARY KEY, n INTEGER); CREATE INDEX herd_n ON herd (n)")
    for option in ("--table=herd", "--index=herd_n", "--mapping=herd", "--etcd-prefix=/herd/"):
        (name,) = json.loads(shell.run("split", option, 7, "--json"))["key_names"]
        shell.run("ranges", option, "--json", shows=name)
        shell.run("merge", name)
    shell.run("sql", "-c", "DROP TABLE herd")
    shell.run("drain", 2, "--yes")
    shell.run("undrain", 2, shows="node 2 is up")


@covers("placement set", "placement list", "placement remove")
def placement_rules(shell: Shell) -> None:
    shell.run("placement set", "--prefix=yak/", "--replicas=3", "--yes", "--no-wait")
    shell.run("placement list", shows="prefix yak/")
    shell.run("placement remove", "--prefix=yak/", "--yes")


@covers("recover give-up")
def lost_ranges(shell: Shell) -> None:
    shell.run("recover give-up", "--lost=2", "--yes", refusal="is running")


@covers("cert ca", "cert node", "cert client", "cert show", "auth revoke-cert")
@covers("auth user add", "auth user password", "auth user remove", "auth grant", "auth revoke")
@covers("auth status", "auth disable", "auth enable", "auth max-age")
def access(shell: Shell) -> None:
    checklist = shell.cluster.checklist
    shell.local("cert ca", "other-authority")
    shell.local("cert node", checklist.tls_dir("node1"), f"--authority={checklist.authority}")
    shell.local("cert client", "guest-tls", f"--authority={checklist.authority}", "--user=guest")
    shell.local("cert show", "guest-tls", shows="guest")
    shell.run("auth user add", "guest")
    shell.run("auth grant", "guest", "read", "--prefix=token")
    shell.run("auth user password", "guest", "--password-stdin", stdin=checklist.password)
    shell.run("auth status", shows="guest")
    shell.run("get", "token", "--tls-dir=guest-tls")
    shell.run("put", "token", 0, "--tls-dir=guest-tls", refusal="permission denied")
    shell.run("auth revoke", "guest", "read", "--prefix=token")
    shell.run("auth revoke-cert", "guest-tls")
    shell.run("auth user remove", "guest")
    shell.run("auth disable")
    shell.run("auth enable")
    shell.run("auth max-age", 20)
    assert "guest" not in shell.run("auth status", "--json", shows='"enabled": true')


@covers("backup create", "backup list", "backup verify", "restore")
def backups(shell: Shell) -> None:
    shell.run("put", "saved/name", "Grace")
    shell.run("backup create", "manual", "--no-throttle")
    shell.local("backup list", "manual", shows="full")
    shell.local("backup verify", "manual")
    shell.run("restore", "manual", "--prefix=saved/", "--to=copied/")
    assert shell.run("get", "copied/name") == "Grace"


@covers("upgrade hold", "upgrade status", "upgrade finalize")
def versions(shell: Shell) -> None:
    shell.run("upgrade hold")
    shell.run("upgrade status", "--json", shows='"held": true')
    shell.run("upgrade finalize", "--json", shows='"held": false')


@covers("start", "decommission", "recommission")
def membership(shell: Shell) -> None:
    cluster = shell.cluster
    slot = cluster.spare_slot
    if shell.is_outdated:
        shell.local(*cluster.start_arguments(slot), refusal="newer release")
        cluster.start_node(slot, shell.other)
    else:
        cluster.start_node(slot, shell.release)
        shell.used.add("start")
    cluster.wait_until_healthy()
    node = cluster.node_id(slot)
    shell.run("recommission", node, shows=f"node {node} is up")
    cluster.monitor.release(slot)
    shell.run("decommission", node, "--yes")
    cluster.wait_for_exit(cluster.node_processes[slot])
    cluster.wait_until_healthy()


@covers("init", "compact", "bench")
def second_cluster(shell: Shell) -> None:
    """Run the commands that need a new cluster, an idle one or a stopped node."""
    with ProductionCluster(2, operator=shell.release) as cluster:
        cluster.checks += shell.cluster.checks
        for slot in cluster.slots:
            cluster.start_node(slot, shell.other)
        init = cluster.spawn(shell.release, "init", "argosy", "init", "--data=node1")
        cluster.wait_until_healthy()
        if not shell.is_outdated:  # An outdated command cannot read the new directory to confirm its success.
            cluster.wait_for_exit(init)
        cluster.execute("bench", "scaling", *cluster.target, "--runs=1", "--inflight=8", "--seconds=0.5")

        def use_directory(*arguments: str) -> None:
            done = cluster.execute(*arguments, "--data=node1", statuses=(0, 1) if shell.is_outdated else (0,))
            assert done.returncode == 0 or "format version" in done.stderr, done

        use_directory("put", "name", "Ada")
        cluster.wait_for_scrapes()
        cluster.stop_node(1)
        use_directory("check")
        use_directory("compact")
    shell.used.update(("init", "bench", "compact"))


def run_every_command(cluster: ProductionCluster, release: Release, nodes: Release, say: Callable) -> None:
    shell = Shell(cluster, release, nodes)
    uncovered = shell.known.difference(EXEMPT, REMOVED, *SCRIPTS.values())
    assert not uncovered, f"add {uncovered} to a script in {__file__}"
    for script in SCRIPTS:
        say(f"commands of {release.name} on nodes of {nodes.name}: {script.__name__}")
        shell.run_script(script)


def run_on_mixed_nodes(cluster: ProductionCluster, release: Release, other: Release, say: Callable) -> None:
    """Run the commands that talk to several nodes, and so cannot judge all of them by the first."""
    say(f"commands of {release.name} on nodes of both releases")
    shell = Shell(cluster, release, other)
    for script in (keys, tables, inspection):
        shell.run_script(script)
