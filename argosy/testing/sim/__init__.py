"""The sim package."""
