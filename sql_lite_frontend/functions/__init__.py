"""The functions package."""
