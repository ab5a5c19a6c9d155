"""A checker that compares what writers were told with the values and versions that readers saw (rules K and U).

Every written value is unique, so a value identifies its write.
"""

from dataclasses import dataclass, field

from argosy.testing.checkers.history import Violation


@dataclass(slots=True)
class ReportedWrite:
    """One write of `value` to all of `keys`.

    `reports` holds every definite answer about it, from the call itself or from `outcome`: its commit timestamp, or
    None if it was refused, was aborted or never happened. It is empty while the outcome is unknown.
    """

    keys: tuple[bytes, ...]
    value: bytes
    reports: list[int | None] = field(default_factory=list)


class VersionChecker:
    """A checker of reported outcomes and versions."""

    def __init__(self) -> None:
        self._writes: list[ReportedWrite] = []
        self._observed: dict[tuple[bytes, bytes], set[int]] = {}  # (key, value) -> versions
        self._must_be_observed: set[bytes] = set()

    def record(self, write: ReportedWrite, write_once: bool = False) -> None:
        """Record a write, whose reports may still grow. With `write_once`, the final read covers all of its keys."""
        self._writes.append(write)
        if write_once:
            self._must_be_observed.add(write.value)

    def observe(self, key: bytes, value: bytes | None, version: int) -> None:
        """Record the result of a versioned read or of a refusal."""
        if (value is None) != (version == 0):
            raise Violation(f"{key!r} was read as {value!r} with version {version}")
        if value is not None:
            self._observed.setdefault((key, value), set()).add(version)

    def check(self, exact_until: int) -> None:
        """Raise `Violation` unless all reports about a write agree with each other and with the reads.

        Above the timestamp `exact_until`, a value may have been written again, and so have a later version.
        """
        for write in self._writes:
            name = f"the write of {write.value!r} to {write.keys}"
            if len(set(write.reports)) > 1:
                raise Violation(f"{name} has several final outcomes: {write.reports}")
            by_key = [self._observed.get((key, write.value), set()) for key in write.keys]
            versions = set().union(*by_key)
            reported = {each for each in write.reports if each is not None}
            if versions and None in write.reports:
                raise Violation(f"{name} was reported as not applied, but was read with the version {min(versions)}")
            if write.value in self._must_be_observed and (versions or reported) and not all(by_key):
                raise Violation(f"{name} was committed, but is missing from a key")
            commit_ts = min(reported or versions, default=0)
            if wrong := [each for each in versions if each != commit_ts and each <= max(commit_ts, exact_until)]:
                raise Violation(f"{name} was committed at {commit_ts}, but was read with the version {min(wrong)}")
