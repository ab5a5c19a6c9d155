"""The checkers package."""
