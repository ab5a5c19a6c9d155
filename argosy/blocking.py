"""Alias of `argosy.api.sync`, for programs that import the sync API from its first location."""

from argosy.api.sync import Database, Transaction

__all__ = ["Database", "Transaction"]
