"""The log package."""
