"""The service registry: instances that live as long as a lease, and the results of their health checks (rule D7)."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from mypy_extensions import mypyc_attr

from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn, Wait
from argosy.node.base.nesting import shallow_json
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import check_ttl
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.errors import BadInput, BadType, InternalError, LeaseExpired
from argosy.txn.recipes.client import TRANSIENT_ERRORS
from argosy.txn.recipes.deadline import WAKE_SECONDS
from argosy.txn.recipes.entry import Entry
from argosy.txn.recipes.names import NAME_END, SERVICE, check_entry_value, kind_prefix, name_prefix
from argosy.txn.recipes.view import Observer, SpanView

PASSING: Final = "passing"
CRITICAL: Final = "critical"
FAILURES_BEFORE_CRITICAL: Final = 3
OUTPUT_CHARS_MAX: Final = 200
PROBE_POLL_SECONDS_MIN: Final = 0.002
PROBE_POLL_SECONDS_MAX: Final = 0.1


@dataclass(frozen=True, slots=True)
class ServiceInstance:
    """One instance of a service. `status` is "passing" or "critical", and `output` says why a check failed."""

    service: str
    id: str
    address: str
    status: str
    output: str
    metadata: dict[str, str]


@mypyc_attr(allow_interpreted_subclasses=True)
class Probe:
    """A health check that does its I/O elsewhere. Its methods never block."""

    def interval(self) -> float:
        """Return the seconds between two checks."""
        raise NotImplementedError

    def start(self) -> None:
        """Begin a check."""
        raise NotImplementedError

    def poll(self) -> str | None:
        """Return None while the check runs, and then the reason for its failure, which is empty after a success."""
        raise NotImplementedError


class KvRegistration:
    """One instance, as its own process keeps it in the registry. A caller that gives up must abandon `entry`.

    With a `ttl`, the instance has a lease of its own, which only `heartbeat` renews.
    """

    def __init__(
        self,
        database: KvDatabase,
        name: str,
        address: object,
        metadata: object = None,
        probe: Probe | None = None,
        ttl: float | None = None,
        lease: KvLease | None = None,
    ) -> None:
        if ttl is not None and lease is not None:
            raise BadInput("a registration takes either `ttl` or `lease`, not both")
        self.entry = Entry(database, name_prefix(SERVICE, name), lease)
        self.status = PASSING
        self._fields = _check_fields(address, {} if metadata is None else metadata)
        self._output = ""
        self._probe = probe
        self._ttl = None if ttl is None else check_ttl(ttl)
        self._changed = Signal()  # set while the stored status may be out of date

    @property
    def instance_id(self) -> str:
        """The id of the instance, which is unique among the instances that exist."""
        return self.entry.key[len(self.entry.prefix) :].decode()

    def register(self) -> Coro[None]:
        """Run the first check, write the instance, and keep it up to date in the background."""
        if self._probe is not None:
            failure = yield from _run_probe(self._probe)
            self._set_status(CRITICAL if failure else PASSING, failure)
            self._changed.clear()
        yield from self._grant_own_lease()
        yield from self.entry.write(self._encode)
        yield Spawn(self._keep_published())
        if self._probe is not None:
            yield Spawn(self._keep_checking(self._probe))

    def heartbeat(self) -> Coro[None]:
        """Restart the TTL. An instance whose TTL has run out is registered again."""
        lease = self.entry.lease
        if self._ttl is None or lease is None or self.entry.ended.is_set:
            raise BadInput("a heartbeat needs a registration that was made with `ttl` and has not been deregistered")
        try:
            yield from lease.keep_alive()
            return
        except LeaseExpired:
            pass
        yield from self._grant_own_lease()
        self._changed.set()  # The background coroutine takes over if this write fails or is cancelled.
        yield from self.entry.write(self._encode)

    def _grant_own_lease(self) -> Coro[None]:
        if self._ttl is not None:
            self.entry.lease = yield from lease_client(self.entry.database).grant(self._ttl, keep_alive=False)
            self.entry.uses_shared_lease = False

    def _encode(self, _lease_id: int) -> bytes:
        return json.dumps({**self._fields, "status": self.status, "output": self._output}).encode()

    def _set_status(self, status: str, output: str) -> None:
        if status != self.status:
            self.status, self._output = status, output[:OUTPUT_CHARS_MAX]
            self._changed.set()

    def _keep_checking(self, probe: Probe) -> Coro[None]:
        failures = 0
        while not (yield from Wait(self.entry.ended, probe.interval())):
            failure = yield from _run_probe(probe)
            failures = failures + 1 if failure else 0
            if not failure:
                self._set_status(PASSING, "")
            elif failures >= FAILURES_BEFORE_CRITICAL:
                self._set_status(CRITICAL, failure)

    def _keep_published(self) -> Coro[None]:
        """Write each change of status, and register again after the shared lease has expired."""
        entry, pending = self.entry, False
        while not entry.ended.is_set:
            pending = (yield from Wait(self._changed, WAKE_SECONDS)) or pending
            self._changed.clear()
            if pending or (entry.uses_shared_lease and entry.lease_remaining() <= 0):
                try:
                    yield from entry.write(self._encode)
                    pending = False
                except LeaseExpired:
                    pending = False  # The instance is gone, until a heartbeat brings it back.
                except (*TRANSIENT_ERRORS, InternalError):
                    pending = True


def _run_probe(probe: Probe) -> Coro[str]:
    probe.start()
    pause = PROBE_POLL_SECONDS_MIN
    while (failure := probe.poll()) is None:
        yield Sleep(pause)
        pause = min(2 * pause, PROBE_POLL_SECONDS_MAX)
    return failure


def _check_fields(address: object, metadata: object) -> dict[str, object]:
    if not isinstance(address, str):
        raise BadType(f'the address of an instance must be a str such as "10.0.0.5:80", not {address!r}')
    if not address:
        raise BadInput("the address of an instance must not be empty")
    if not isinstance(metadata, Mapping) or not all(isinstance(each, str) for each in (*metadata, *metadata.values())):
        raise BadType("the metadata of an instance must be a mapping from str to str")
    fields: dict[str, object] = {"address": address, "metadata": dict(metadata)}
    check_entry_value(json.dumps(fields).encode(), "the address and metadata are")
    return fields


def observe_instances(database: KvDatabase, name: str | None, passing: bool) -> Observer[list[ServiceInstance]]:
    """Return the series of the instances of one service, or of all. With `passing`, critical ones are left out."""
    prefix = kind_prefix(SERVICE) if name is None else name_prefix(SERVICE, name)
    return Observer(database, prefix, lambda view: _instances(view, passing))


def _instances(view: SpanView, passing: bool) -> list[ServiceInstance]:
    instances = []
    for key, (value, _) in view.rows.items():
        service, instance_id = key[len(kind_prefix(SERVICE)) :].decode().split(NAME_END.decode())
        row = json.loads(shallow_json(value.decode()))
        if row["status"] == PASSING or not passing:
            instances.append(
                ServiceInstance(service, instance_id, row["address"], row["status"], row["output"], row["metadata"])
            )
    return sorted(instances, key=lambda each: (each.service, each.address, each.id))
