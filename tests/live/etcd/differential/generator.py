"""Random requests in the JSON form, with etcd's revisions. Some are invalid on purpose."""

from base64 import b64encode

# etcd sorts up to 12 keys by insertion, which leaves ties in key order as the gateway does.
KEYS = [b"\0", b"a", b"a\0", b"ab", b"b", b"c", b"d", b"m", b"x", b"x" * 4096, b"\xff", b"\xff\xff"]
SPLIT_KEYS = [b"a\0", b"c", b"x"]
BOUNDS = [*KEYS, b"aa", b"e", b"x" * 5000]
VALUES = [b"", b"1", b"2", b"10", b"\0" * 40]
LEASES = [7, -7, 2**63 - 1]
FUTURE = 2**47
COMPARED_FIELDS = {
    "VERSION": "version",
    "CREATE": "create_revision",
    "MOD": "mod_revision",
    "VALUE": "value",
    "LEASE": "lease",
}
FILTERS = ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision")


def text(data):
    return b64encode(data).decode()


EVERYTHING = {"key": text(b"\0"), "range_end": text(b"\0")}


class Generator:
    """`revisions` lists those of etcd that requests may name, in ascending order."""

    def __init__(self, rng, revisions):
        self.rng, self._revisions = rng, revisions

    def chance(self, probability):
        return self.rng.random() < probability

    def some(self, probability, **fields):
        return {name: value for name, value in fields.items() if self.chance(probability)}

    def revision(self):
        return self.rng.choice([0, -1, FUTURE] if self.chance(0.1) else self._revisions[-20:])

    def key(self, keys=KEYS):
        return "" if self.chance(0.01) else text(self.rng.choice(keys))

    def span(self, probability=0.5):
        if not self.chance(probability):
            return {"key": self.key()}
        return {"key": self.key(BOUNDS), "range_end": self.key(BOUNDS)}

    def range(self):
        rng = self.rng
        return {
            **(EVERYTHING if self.chance(0.4) else self.span()),
            **self.some(0.5, limit=rng.randint(-1, 5), sort_order=rng.choice(["NONE", "ASCEND", "DESCEND"])),
            **self.some(0.5, sort_target=rng.choice(["KEY", "VERSION", "CREATE", "MOD", "VALUE"])),
            **self.some(0.15, revision=self.revision(), serializable=True, keys_only=True, count_only=True),
            **self.some(0.08, **{name: self.revision() for name in FILTERS}),
        }

    def put(self):
        request = {"key": self.key(), **self.some(0.4, prev_kv=True)}
        request |= self.some(0.07, ignore_value=True, ignore_lease=True)
        if "ignore_value" not in request or self.chance(0.2):
            request["value"] = text(self.rng.choice(VALUES))
        return request | self.some(0.2, lease=self.rng.choice(LEASES))

    def delete(self):
        return self.span(0.3) | self.some(0.5, prev_kv=True)

    def compare(self, span):
        rng, target = self.rng, self.rng.choice(list(COMPARED_FIELDS))
        field = COMPARED_FIELDS[rng.choice(list(COMPARED_FIELDS)) if self.chance(0.05) else target]
        operands = {"version": rng.randint(0, 2), "value": text(rng.choice(VALUES)), "lease": rng.choice([0, *LEASES])}
        operand = operands.get(field, self.revision() if self.chance(0.7) else 0)
        return {
            **span,
            "result": rng.choice(["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]),
            "target": target,
            field: operand,
        }

    def txn(self, depth=0):
        rng = self.rng
        if self.chance(0.3):  # Most clients send this form, for which the gateway has a path of its own.
            name, write = rng.choice([("request_put", self.put()), ("request_delete_range", self.delete())])
            key = {"key": write["key"]}
            read = key | self.some(0.2, keys_only=True, count_only=True, min_mod_revision=self.revision())
            compares = [self.compare(key) for _ in range(rng.randint(0, 2))]
            return {"compare": compares, "success": [{name: write}], "failure": [{"request_range": read}]}
        branches = {name: [self.operation(depth) for _ in range(rng.randint(0, 3))] for name in ("success", "failure")}
        if self.chance(0.02):
            branches["failure"] += [{"request_range": {"key": text(b"a")}}] * rng.randint(123, 129)
        return {"compare": [self.compare(self.span(0.3)) for _ in range(rng.randint(0, 2))], **branches}

    def operation(self, depth):
        if depth < 2 and self.chance(0.2):
            return {"request_txn": self.txn(depth + 1)}
        kinds = [("request_range", self.range), ("request_put", self.put), ("request_delete_range", self.delete)]
        ((name, make),) = self.rng.choices(kinds, (3, 3, 1))
        request = make()
        if request.get("revision") == -1:  # Documented: etcd takes it for a compacted one, but only in a Txn.
            del request["revision"]
        return {} if self.chance(0.005) else {name: request}

    def watch(self):
        return {
            **(EVERYTHING if self.chance(0.2) else self.span(0.7)),
            **self.some(0.5, start_revision=self.revision(), prev_kv=True),
            **self.some(0.2, filters=self.rng.choices(["NOPUT", "NODELETE"], k=2), fragment=True),
            **self.some(0.3, watch_id=self.rng.randint(1, 6)),
        }

    def call(self):
        """Return the path and the request of a unary call."""
        rng, lease = self.rng, {"ID": self.rng.choice(LEASES)}
        any_lease = {"ID": rng.choice([0, 1, *LEASES])}
        calls = [
            (20, "kv/range", self.range),
            (25, "kv/put", self.put),
            (5, "kv/deleterange", self.delete),
            (35, "kv/txn", self.txn),
            (1, "kv/compaction", lambda: {"revision": self.revision(), "physical": True}),
            (5, "lease/grant", lambda: lease | {"TTL": rng.choice([3_600, 86_400, 9_000_000_001])}),
            (2, "lease/revoke", lambda: any_lease),
            (1, "lease/keepalive", lambda: any_lease),
            (2, "lease/timetolive", lambda: any_lease | self.some(0.7, keys=True)),
            (1, "lease/leases", dict),
        ]
        ((_, path, make),) = rng.choices(calls, [each[0] for each in calls])
        return path, make()
