"""The replica package."""
