"""The commands of the golden scripts in tests/node/raft/scripts, which run on a `RaftCluster`.

    cluster 3 [learners=1] [leader=1] [plain] [pre_vote=no] [in_flight=2] [entries=1] [bytes=10]
    propose 1 "x"
    read 1 7
    change 1 voters=1,2 [learners=3]
    transfer 1 2
    compact 1 3
    tick 0.1 [n1 ...] [until=leader]
    deliver [n1] [n2] [only=Append]
    drop [n1] [n2] [only=Append]
    cut 1 [2]
    heal
    restart 1
    disk 1 pause|resume
    support by=2 for=1 (epoch=1 seconds=5 [unnotified] | withdraw)
    status

The nodes of a cluster support each other, unless it is `plain`: they then only seem live, and there is no lease.

In the output, `n1@2` is replica 1 in term 2, and `3@2` is the entry with index 3 and term 2. The arrow → marks a sent
message, ⇥ a lost message, and ⇨ a change of state.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.progress import ProgressState
from tests.golden import Command, Verb
from tests.node.raft.cluster import LeaselessCluster, RaftCluster
from tests.node.raft.single_replica import give_support, receive_support, withdraw_support


def format_state(raft: Raft) -> str:
    """Format a replica's term and role, as in `n1@2 follower(n3)`."""
    role = raft.role.name.lower()
    if raft.role is m.Role.CANDIDATE and raft.pre_voting:
        role = "precandidate"
    if raft.role is m.Role.FOLLOWER:
        role = f"follower(n{raft.leader})" if raft.leader else "follower"
    return f"n{raft.replica_id}@{raft.term} {role}{' quiesced' if raft.quiesced else ''}"


class RaftScript:
    """The cluster of one script, and the output of its current command."""

    def __init__(self) -> None:
        self.cluster = RaftCluster(0)
        self.lines: list[str] = []
        self.states: dict[int, str] = {}

    def verbs(self) -> dict[str, Verb]:
        names = [each for each in dir(self) if each.startswith("do_")]
        return {name.removeprefix("do_"): self._capture_output(getattr(self, name)) for name in names}

    def _capture_output(self, action: Callable[[Command], None]) -> Verb:
        def verb(command: Command) -> Iterable[str]:
            self.lines = []
            action(command)
            self._print_role_changes()
            return self.lines

        return verb

    def _print_role_changes(self) -> None:
        """Print the replicas whose state has changed since the last call."""
        for replica_id, node in sorted(self.cluster.nodes.items()):
            state = format_state(node.raft)
            before = self.states.get(replica_id)
            if before is not None and before != state:
                self.lines.append(f"{before} ⇨ {state}")
            self.states[replica_id] = state

    def _observe(self, line: str) -> None:
        self._print_role_changes()
        self.lines.append(line)

    def do_cluster(self, command: Command) -> None:
        options, words = command.options, command.words
        settings = RaftSettings(
            pre_vote=options.get("pre_vote") != "no",
            in_flight_appends_max=int(options.get("in_flight", 64)),
            entries_per_append_max=int(options.get("entries", 1024)),
            append_bytes_max=int(options.get("bytes", 1 << 20)),
            uninitialized_waits=False,
        )
        is_plain = "plain" in words
        cluster_class = LeaselessCluster if is_plain else RaftCluster
        self.cluster = cluster_class(command.number(0), int(options.get("learners", 0)), settings)
        self.states = {}
        if not is_plain:
            for one in self.cluster.nodes:
                for other in self.cluster.nodes:
                    if one != other:
                        self._grant_support(one, other, 1, 100.0)
        if "leader" in options:
            self.cluster.elect(int(options["leader"]))
            # The idle time counts from the end of the setup, so that the script starts with an active group.
            self.cluster.raft(int(options["leader"])).leader_state.last_active_at = 0.2
            self.cluster.tick(0.2)
            self.cluster.deliver_all()
        self.cluster.observe = self._observe

    def do_propose(self, command: Command) -> None:
        self.cluster.propose(command.number(0), *(each.encode() for each in command.words[1:]))

    def do_tick(self, command: Command) -> None:
        """Advance the time. With `until`, use steps of 0.1 s and deliver all messages until there is a leader."""
        only = tuple(int(each.lstrip("n")) for each in command.words[1:])
        seconds = float(command.words[0])
        if "until" not in command.options:
            self.cluster.tick(seconds, only)
            return
        for _ in range(round(seconds * 10)):
            self.cluster.tick(0.1, only)
            self.cluster.deliver_all()
            if any(self.cluster.raft(each).role is m.Role.LEADER for each in only or self.cluster.nodes):
                return
        raise AssertionError("no leader was elected in time")

    def do_deliver(self, command: Command) -> None:
        """Deliver until the queue is empty, or only the queued messages that match a source, target or type."""
        if not command.words and not command.options:
            self.cluster.deliver_all()
            return
        for each in list(self._matching_messages(command)):
            self.cluster.deliver(self.cluster.queue.index(each))

    def do_drop(self, command: Command) -> None:
        for source, target, message in list(self._matching_messages(command)):
            self.cluster.queue.remove((source, target, message))
            self._observe(f"n{source}@{message.term} ⇥ n{target} {message}")

    def _matching_messages(self, command: Command) -> Iterator[tuple[int, int, Any]]:
        endpoints = [command.number(position) for position in range(len(command.words))]
        kinds = command.options.get("only", "").split(",")
        for source, target, message in self.cluster.queue:
            matches = (source, target)[: len(endpoints)] == tuple(endpoints) or endpoints == [0, target]
            if matches and (kinds == [""] or type(message).__name__ in kinds):
                yield source, target, message

    def do_cut(self, command: Command) -> None:
        if len(command.words) == 1:
            self.cluster.isolate(command.number(0))
        else:
            self.cluster.cut(command.number(0), command.number(1))

    def do_heal(self, command: Command) -> None:
        self.cluster.heal()

    def do_restart(self, command: Command) -> None:
        self.cluster.restart(command.number(0))

    def do_disk(self, command: Command) -> None:
        node = self.cluster.nodes[command.number(0)]
        node.disk_paused = command.words[1] == "pause"
        if not node.disk_paused:
            self.cluster.sync(node)
            self.cluster.process_ready(node)

    def do_change(self, command: Command) -> None:
        change = m.ChangeMembership(command.numbers("voters"), command.numbers("learners"))
        self.cluster.step(command.number(0), change)

    def do_transfer(self, command: Command) -> None:
        self.cluster.step(command.number(0), m.TransferLeadership(command.number(1)))

    def do_read(self, command: Command) -> None:
        self.cluster.step(command.number(0), m.ReadIndex(command.number(1)))

    def do_compact(self, command: Command) -> None:
        self.cluster.compact(command.number(0), command.number(1))

    def do_support(self, command: Command) -> None:
        """Grant, extend or withdraw one node's support for another. Only the supporter learns of a withdrawal."""
        supporter, requester = command.numbers("by")[0], command.numbers("for")[0]
        if "withdraw" in command.words:
            self.cluster.step(supporter, withdraw_support(self.cluster.raft(supporter), requester))
        else:
            seconds = float(command.options["seconds"])
            self._grant_support(
                supporter, requester, int(command.options["epoch"]), seconds, "unnotified" not in command.words
            )

    def _grant_support(self, supporter: int, requester: int, epoch: int, seconds: float, notify: bool = True) -> None:
        cluster = self.cluster
        give_support(cluster.raft(supporter), requester, epoch)
        if notify:
            cluster.step(requester, receive_support(cluster.raft(requester), supporter, epoch, cluster.now + seconds))

    def do_status(self, command: Command) -> None:
        for _, node in sorted(self.cluster.nodes.items()):
            raft = node.raft
            shows_lease = raft.leader_state and not isinstance(self.cluster, LeaselessCluster)
            lease = f" lease={raft.lease_until:g}" if shows_lease else ""
            log = f"log=({raft.log.base} {raft.last_entry_id}] commit={raft.commit} applied={raft.applied}"
            self.lines.append(f"{format_state(raft)} {log} {raft.configuration}{lease}")
            for each in raft.status().progress:
                state = ProgressState(each.state).name.lower()
                in_flight = f" in_flight={each.in_flight}" if each.in_flight else ""
                self.lines.append(f"  n{each.replica_id} {state} match={each.match} next={each.next}{in_flight}")
