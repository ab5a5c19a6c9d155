"""The invariants package."""
