"""Sends the same random requests to etcd and to gateways, and fails at the first difference in their answers.

The arguments are the seeds as FIRST:END, etcd's address, and the gateways' addresses. This is a program, because grpcio
starts threads that cannot be stopped. Each comment that starts with "Documented" leaves out a difference that
docs/reference/etcd-differences.md lists.
"""

import sys
from base64 import b64decode
from bisect import bisect_right
from collections import Counter
from pprint import pformat
from random import Random

from tests.live.etcd.differential.generator import EVERYTHING, FUTURE, LEASES, Generator, text
from tests.live.etcd.differential.servers import Server, WatchStream

STEPS = 300
JSON_SHARE = 0.2
LOG = 0  # the id of the first watch of a run, which covers all keys


def is_revision(name):
    return name.endswith("revision") or name == "rev"


class Revisions:
    """The revisions of the writes so far. Those at the same index of both lists correspond."""

    def __init__(self, theirs, ours):
        self.theirs, self.ours = [theirs], [ours]

    def to_ours(self, value, name=""):
        """Return a request with the gateway's revisions."""
        if isinstance(value, dict):
            return {key: self.to_ours(each, key) for key, each in value.items()}
        if isinstance(value, list):
            return [self.to_ours(each) for each in value]
        return self.ours[value - self.theirs[0]] if is_revision(name) and 0 < value < FUTURE else value

    def to_theirs(self, value, name=""):
        """Return a response with etcd's revisions."""
        if isinstance(value, dict):
            return {key: self.to_theirs(each, key) for key, each in value.items()}
        if isinstance(value, list):
            return [self.to_theirs(each) for each in value]
        if not is_revision(name):
            return value
        index = bisect_right(self.ours, int(value)) - 1
        # Documented: the revision of a header also rises without writes.
        is_known = index >= 0 and (name == "revision" or self.ours[index] == int(value))
        return str(self.theirs[index]) if is_known else f"the unknown revision {value}"


def comparable(value, name=""):
    """Return a response without what depends on the member, on the time, or on the order of a hash table."""
    if isinstance(value, list):
        items = [comparable(each) for each in value]
        return sorted(items, key=str) if name in ("keys", "leases") else items
    if not isinstance(value, dict):
        return value
    if name == "header":
        return {key: each if key == "revision" else "set" for key, each in value.items()}
    if "grantedTTL" in value:
        value = value | {"TTL": 0 < int(value["TTL"]) <= int(value["grantedTTL"])}
    return {key: comparable(each, key) for key, each in value.items()}


def identity(event):
    return int(event["kv"]["mod_revision"]), b64decode(event["kv"]["key"])


def selects(request, event):
    """Return whether a watch must get an event. This only tells how long to wait for etcd."""
    (revision, key), start = identity(event), b64decode(request["key"]) or b"\0"
    end = b64decode(request.get("range_end", "")) or start + b"\0"
    is_filtered = "NO" + event.get("type", "PUT") in request.get("filters", ())
    return revision >= request["start_revision"] and start <= key and (end == b"\0" or key < end) and not is_filtered


class Run:
    """One seed. It starts by emptying both systems, and never names an earlier revision."""

    def __init__(self, seed, etcd, gateways, counts):
        self.seed, self.etcd, self.gateways, self.counts = seed, etcd, gateways, counts
        self.rng, self.compacted, self.watches = Random(seed), 0, {}
        self.revisions = Revisions(*map(self.empty, (etcd, gateways[0])))
        self.generator = Generator(self.rng, self.revisions.theirs)
        self.their_stream, self.our_stream = WatchStream(etcd), WatchStream(self.rng.choice(gateways))

    @staticmethod
    def empty(server):
        for lease in LEASES:
            server.call("lease/revoke", {"ID": lease}, False)
        server.call("kv/put", {"key": text(b"a")}, False)
        return int(server.call("kv/deleterange", EVERYTHING, False)["header"]["revision"])

    def check(self, request, theirs, ours):
        theirs, ours = comparable(theirs), comparable(self.revisions.to_theirs(ours))
        if theirs != ours:
            sys.exit(f"seed {self.seed}:\n{pformat(request)}\netcd:\n{pformat(theirs)}\nArgosy:\n{pformat(ours)}")

    def run(self):
        self.create_watch(EVERYTHING | {"prev_kv": True})
        for _ in range(STEPS):
            if self.generator.chance(0.06):
                self.create_watch(self.generator.watch())
            elif self.generator.chance(0.02) and len(self.watches) > 1:
                self.cancel_watch(self.rng.choice(list(self.watches)[1:]))
            else:
                self.call(*self.generator.call())
        self.elect_and_lock()
        for watch_id in reversed(list(self.watches)):
            self.cancel_watch(watch_id)
        self.their_stream.close()
        self.our_stream.close()

    def call(self, path, request):
        """Compare one unary call, and return etcd's answer."""
        if path == "kv/compaction":
            self.prepare_compaction()
        as_json, revisions = self.generator.chance(JSON_SHARE), self.revisions
        ours = self.rng.choice(self.gateways).call(path, revisions.to_ours(request), as_json)
        theirs = self.etcd.call(path, request, as_json)
        if "header" in theirs and "header" in ours and int(theirs["header"]["revision"]) > revisions.theirs[-1]:
            revisions.theirs.append(revisions.theirs[-1] + 1)
            revisions.ours.append(self.written_revision(path, ours))
            assert revisions.ours[-1] > revisions.ours[-2], (self.seed, request)
        if path == "lease/keepalive" and "header" in ours:  # Documented: this revision may be an old one.
            ours["header"]["revision"] = revisions.ours[-1]
        self.check((path, request), theirs, ours)
        if path == "kv/compaction" and "header" in theirs:
            self.compacted = request["revision"]
        self.counts[theirs.get("message", path)] += 1
        return theirs

    def prepare_compaction(self):
        """Wait until no watch is behind, or etcd would cancel it, even if it has no event to get.

        etcd serves all watches that start in the past together, so one that is created last shows when it has.
        """
        self.catch_up()
        if self.compacted < (latest := self.revisions.theirs[-1]):
            probe = WatchStream(self.etcd)
            probe.create(EVERYTHING | {"start_revision": latest})
            probe.receive()
            probe.close()

    def written_revision(self, path, response):
        if path != "lease/revoke":
            return int(response["header"]["revision"])
        self.our_stream.progress()
        return identity(self.our_stream.events[LOG][-1])[0]

    def elect_and_lock(self):
        """Use the services for which aetcd has no classes, without ever having to wait."""
        name, lease = {"name": text(b"e")}, {"lease": LEASES[0]}
        self.call("lease/grant", {"ID": LEASES[0], "TTL": 3_600})
        self.call("election/leader", name)
        self.call("election/campaign", name | {"lease": 1})
        for _ in range(2):
            leader = self.call("election/campaign", name | lease | {"value": text(b"1")})["leader"]
        held = {"leader": leader | {"rev": int(leader["rev"])}}
        for path in ("proclaim", "resign", "proclaim", "resign"):
            self.call(f"election/{path}", {})
            self.call(f"election/{path}", held | ({"value": text(b"3")} if path == "proclaim" else {}))
            self.call("election/leader", name)
        self.call("lock/lock", name | {"lease": 1})
        for key in [self.call("lock/lock", name | lease)["key"] for _ in range(2)] + [""]:
            self.call("lock/unlock", {"key": key})

    def create_watch(self, request):
        start = request.get("start_revision", 0)
        if start < 0 or 0 < start == self.compacted or start == self.revisions.theirs[0]:
            return  # Documented: the first two. The third has the events of an earlier run.
        theirs, ours = self.their_stream.create(request), self.our_stream.create(self.revisions.to_ours(request))
        watch_id = int(theirs.get("watch_id", 0))
        if theirs.get("canceled"):
            self.check_ending(request, theirs, ours)
            return
        self.check(request, theirs, ours)
        if 0 < start < self.compacted:
            self.check_ending(request, *(each.ending(watch_id, False) for each in (self.their_stream, self.our_stream)))
            self.their_stream.ending(watch_id, True)  # Documented: etcd keeps the id until the client cancels it.
        else:
            self.watches[watch_id] = request | {"start_revision": start or self.revisions.theirs[-1] + 1}

    def check_ending(self, request, theirs, ours):
        # Documented: a watch response need not have the current revision.
        self.check(request, theirs | {"header": {}}, ours | {"header": {}})
        self.counts[theirs.get("cancel_reason", "compacted watch" if "compact_revision" in theirs else "watch")] += 1

    def catch_up(self):
        """Receive all events that are due. A progress response of etcd 3.4 can overtake events, so they are counted."""
        stream, revisions = self.their_stream, self.revisions.theirs
        log = stream.events[LOG]
        while (identity(log[-1])[0] if log else revisions[0]) < revisions[-1]:
            stream.receive()
        for watch_id, request in self.watches.items():
            due = sum(selects(request, event) for event in log)
            while len(stream.events[watch_id]) < due:
                stream.receive()
        self.our_stream.progress()

    def cancel_watch(self, watch_id):
        self.catch_up()
        request, streams = self.watches.pop(watch_id), (self.their_stream, self.our_stream)
        self.check_ending(request, *(each.ending(watch_id, True) for each in streams))
        # Documented: the events of a revision are in key order, and a key that it changes twice has at most one.
        changes = Counter(map(identity, self.their_stream.events[LOG]))
        theirs, ours = (each.events.pop(watch_id) for each in streams)
        theirs = [each for each in sorted(theirs, key=identity) if changes[identity(each)] == 1]
        ours = [each for each in ours if changes[identity(self.revisions.to_theirs(each))] <= 1]
        for their_event, our_event in zip([*theirs, None], [*ours, None], strict=False):
            self.check(request, their_event, our_event)
        self.counts["events"] += len(theirs)


def main(seeds, *addresses):
    etcd, *gateways = map(Server, addresses)
    counts = Counter()
    for seed in range(*map(int, seeds.split(":"))):
        Run(seed, etcd, gateways, counts).run()
        print(f"seed {seed}: no difference", flush=True)
    print(*(f"{count:>8} {name}" for name, count in counts.most_common()), sep="\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
