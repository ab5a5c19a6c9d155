"""The suite package."""
