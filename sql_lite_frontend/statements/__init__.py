"""The statements package."""
