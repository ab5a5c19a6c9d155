"""The liveness package."""
