"""The expression package."""
