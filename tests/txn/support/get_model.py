"""An exhaustive model of gets without a timestamp (rules R7 and R8). It shares no code with the product.

A scenario is a few actors, each a list of atomic steps. `explore` visits every interleaving. It judges a history by
what its clients saw: some serial order must explain all reads, and agree with real time.
"""

from functools import cache, partial
from itertools import permutations
from typing import NamedTuple

X, Y = 0, 1
TICK = 10  # the distance between the oracle's timestamps


class Key(NamedTuple):
    versions: tuple = ((0, None),)  # (commit_ts, writer), oldest first
    in_flight: tuple = ()  # (timestamp, writer)
    intent: tuple = ()
    read_ts: int = 0
    is_owed: bool = False
    payers: frozenset = frozenset()  # the actors whose timestamp was requested after the last get
    admits_writes: bool = True
    is_frozen: bool = False


class Actor(NamedTuple):
    position: int = 0
    after: frozenset = frozenset()  # the operations that had ended when this one began
    start_ts: int = 0
    commit_ts: int = 0
    reads: tuple = ()  # (key, writer)
    writes: tuple = ()
    outcome: str = ""


class World:
    """One state, while one actor takes a step. A step returns False if it has to wait."""

    def __init__(self, state, index, bug):
        self.oracle, keys, actors = state
        self.keys, self.actors, self.index, self.bug = list(keys), list(actors), index, bug

    @property
    def me(self):
        return self.actors[self.index]

    def update(self, **fields):
        self.actors[self.index] = self.me._replace(**fields)

    def change(self, key, **fields):
        self.keys[key] = self.keys[key]._replace(**fields)

    def record(self, key, ts):
        self.change(key, read_ts=max(self.keys[key].read_ts, ts))

    def begin(self):
        self.update(after=frozenset(index for index, each in enumerate(self.actors) if each.outcome == "done"))

    def fetch(self):
        self.oracle += TICK
        self.update(start_ts=self.oracle, commit_ts=self.oracle)
        for key, state in enumerate(self.keys):
            if state.is_owed:
                self.change(key, payers=state.payers | {self.index})

    def start(self):
        self.begin()
        self.fetch()

    def pay(self, key):
        state = self.keys[key]
        if state.is_owed and (self.index in state.payers or self.bug == "early timestamp"):
            self.record(key, self.me.start_ts)
            self.change(key, is_owed=False, payers=frozenset())

    def get(self, keys):
        self.begin()
        for key in keys:
            state = self.keys[key]
            if state.in_flight and self.bug != "passes in-flight writes":
                return False
            if (state.intent and self.bug != "passes intents") or (state.is_frozen and self.bug != "passes a freeze"):
                return False
            self.update(reads=(*self.me.reads, (key, state.versions[-1][1])), outcome="done")
            self.change(key, is_owed=self.bug != "no entry", payers=frozenset())
        return True

    def visible(self, key, ts):
        """Apply rules R1 to R4. Returns (key, writer), or None to wait."""
        state = self.keys[key]
        if state.is_frozen or any(each and each[0] <= ts for each in (state.in_flight, state.intent)):
            return None
        self.record(key, ts)
        return key, [writer for commit_ts, writer in state.versions if commit_ts <= ts][-1]

    def read(self, key):
        self.pay(key)
        found = self.visible(key, self.me.start_ts)
        self.update(reads=(*self.me.reads, found))
        return found is not None

    def admit(self, key, pays=False):
        if pays:
            self.pay(key)
        state = self.keys[key]
        if state.is_owed or state.in_flight or state.intent or state.is_frozen or not state.admits_writes:
            return False
        read_ts = 0 if state.read_ts == self.me.start_ts else state.read_ts
        ts = max(self.me.start_ts, read_ts + 1, state.versions[-1][0] + 1)
        self.change(key, in_flight=(ts, self.index))
        self.update(commit_ts=max(self.me.commit_ts, ts), writes=(*self.me.writes, key))
        return True

    def apply_intent(self, key):
        self.change(key, intent=self.keys[key].in_flight, in_flight=())

    def move_commit(self):
        self.oracle += TICK
        self.update(commit_ts=self.oracle)

    def decide(self):
        found = tuple(self.visible(key, self.me.commit_ts) for key, _ in self.me.reads)
        self.update(outcome="done" if found == self.me.reads else "aborted")
        return None not in found

    def resolve(self, key):
        added = ((self.me.commit_ts, self.index),) if self.me.outcome == "done" else ()
        self.change(key, versions=self.keys[key].versions + added, intent=(), in_flight=())

    def apply_put(self, key):
        self.update(outcome="done")
        self.resolve(key)

    def coarsen(self):
        if any(each.is_owed for each in self.keys):
            for key in (X, Y):
                self.change(key, is_owed=self.bug != "forgets when full", payers=frozenset())

    def hand_over(self, keys):
        """Give keys to a leader with empty tables, which has applied all earlier entries (rule L1)."""
        for key in keys:
            self.change(key, read_ts=0, is_owed=False, payers=frozenset(), admits_writes=False, is_frozen=False)
        return not any(self.keys[key].in_flight for key in keys)

    def enable_writes(self, keys):
        for key in keys:
            self.record(key, self.me.start_ts)
            self.change(key, admits_writes=True)

    def freeze(self, key):
        self.change(key, is_frozen=True)
        return not self.keys[key].in_flight

    def absorb(self, key):
        self.hand_over((key,))
        self.enable_writes((X, Y))


def get(*keys):
    return [partial(World.get, keys=keys)]


def put(key):
    """An autocommit write or a locked commit, whose timestamp the node fetches."""
    return [World.start, partial(World.admit, key=key, pays=True), partial(World.apply_put, key=key)]


def transaction(reads=(), writes=(), is_large=False):
    return [
        World.start,
        *[partial(World.read, key=key) for key in reads],
        *[partial(step, key=key) for key in writes for step in (World.admit, World.apply_intent)],
        *([World.move_commit] if is_large else []),
        World.decide,
        *[partial(World.resolve, key=key) for key in writes],
    ]


def payment(key):
    return [World.fetch, partial(World.pay, key=key)]


def new_leader(*keys):
    """An election or a transfer, or a split if it names only some of the keys."""
    return [partial(World.hand_over, keys=keys), World.fetch, partial(World.enable_writes, keys=keys)]


def merge(key):
    return [partial(World.freeze, key=key), World.fetch, partial(World.absorb, key=key)]


@cache
def is_strictly_serializable(operations):
    return any(map(_explains, permutations(operations)))


def _explains(order):
    writers, ended = {}, set()
    for index, after, reads, writes in order:
        if not after <= ended or any(writers.get(key) != writer for key, writer in reads):
            return False
        writers.update(dict.fromkeys(writes, index))
        ended.add(index)
    return True


def explore(scenario, bug=""):
    """Return a history that is not strictly serializable or None, and the number of states in which all have ended."""
    first = (0, (Key(), Key()), (Actor(),) * len(scenario))
    seen, stack, complete = {first}, [first], 0
    while stack:
        state = stack.pop()
        actors = state[2]
        done = [(index, each) for index, each in enumerate(actors) if each.outcome == "done"]
        history = tuple((index, each.after, each.reads, each.writes) for index, each in done)
        if not is_strictly_serializable(history):
            return history, complete
        running = [index for index, steps in enumerate(scenario) if actors[index].position < len(steps)]
        complete += not running
        for index in running:
            world = World(state, index, bug)
            if scenario[index][world.me.position](world) is not False:
                world.update(position=world.me.position + 1)
                successor = (world.oracle, tuple(world.keys), tuple(world.actors))
                if successor not in seen:
                    seen.add(successor)
                    stack.append(successor)
    return None, complete
