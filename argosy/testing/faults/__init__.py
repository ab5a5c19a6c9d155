"""The faults package."""
