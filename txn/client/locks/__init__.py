"""The client's side of locks (rules N1 to N10 and N13 to N18).

- `locker`: a session's identity among the lock holders, and how long it waits.
- `records`: the record of one lock, and the terms and the result of a request.
- `key_log`: the locks that are taken in bulk, and have no record each.
- `held`: the locks of one attempt.
- `barriers`: the locks that keep new writers away from a large transaction, and give way.
- `committing`: the check of locked keys, and their marks.
- `requests`: the requests that take, renew and release them.
- `prefixes`: the lock on a prefix that spans several ranges.
- `user_keys`: the locking read of the key-value API.
"""
