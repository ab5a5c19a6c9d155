"""The metadata package."""
