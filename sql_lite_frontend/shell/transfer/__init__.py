"""The transfer package."""
