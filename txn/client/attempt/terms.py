"""The conditions and options that an attempt collects for its commit."""

from argosy.txn.client.context import CommitGuard, CommitHook, Revalidation


class CommitTerms:
    """The terms of one attempt's commit. Most transactions keep the defaults."""

    guards: tuple[CommitGuard, ...] = ()
    hook: CommitHook | None = None
    revalidation: Revalidation | None = None
    is_fresh = False  # whether the reads must still hold after the commit has begun (rule C7)
    statement_ts = 0  # the snapshot of a single statement, if that is fresh enough for its commit (rule C9)
    copied_bytes = 0  # as in `CommitSet`
    aborts_at_lock = False  # whether the commit gives up at a firm lock, because its caller does the waiting
    is_delayed = False  # Steady writers can abort a delayed commit every time, like a large one (rule N16).

    def add_guard(self, guard: CommitGuard) -> None:
        """Make the commit depend on a condition."""
        self.guards += (guard,)

    def keep_guards(self, count: int) -> None:
        """Remove all guards but the first `count`."""
        self.guards = self.guards[:count]

    def set_hook(self, hook: CommitHook) -> None:
        """Defer work until the commit. A transaction has at most one hook."""
        assert self.hook is None, "the transaction already has a commit hook"
        self.hook = hook

    def depend_on(self, revalidation: Revalidation) -> None:
        """Make the commit check dependencies that the read set does not express (rule N9)."""
        self.revalidation = revalidation

    def require_fresh(self) -> None:
        """Make the commit validate the reads at a timestamp that is fetched after it began."""
        self.is_fresh = True
        self.statement_ts = 0

    def offer_timestamp(self, statement_ts: int) -> None:
        """Let a commit with locks use this timestamp in place of a fresh one, until `require_fresh` is called."""
        self.statement_ts = statement_ts

    def copy_first_value(self, size: int) -> None:
        """Let the coordinator replace the value of the lowest key with the stored one, of `size` bytes (rule E16)."""
        self.copied_bytes = size

    def abort_at_lock(self) -> None:
        """Make the commit fail at once if another transaction has a firm lock on a written key."""
        self.aborts_at_lock = True

    def note_delay(self) -> None:
        """Note that the commit will come long after the last read."""
        self.is_delayed = True
