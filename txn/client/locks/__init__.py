"""The client's side of locks (rules N1 to N9). A program that takes none never loads this package.

- `locker`: a session's identity among the lock holders, and how long it waits.
- `held`: the locks that one attempt wants and has, and their effect on its commit.
- `requests`: the requests that take, renew and release them.
- `user_keys`: the locking read of the key-value API.
"""
