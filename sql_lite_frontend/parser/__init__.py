"""The parser package."""
