"""The scenarios package."""
