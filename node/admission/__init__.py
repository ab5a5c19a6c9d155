"""The admission package."""
