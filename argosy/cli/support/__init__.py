"""The support package."""
