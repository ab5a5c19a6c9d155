"""Alias of `argosy.api.asynchronous`, for programs that import the async API from its first location."""

from argosy.api.asynchronous import AsyncDatabase, AsyncTransaction

__all__ = ["AsyncDatabase", "AsyncTransaction"]
