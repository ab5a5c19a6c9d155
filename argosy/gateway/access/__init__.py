"""Access control in the gateway, whose connection has its node's rights.

- `logins`: checks passwords, and slows down guessing.
- `session`: runs operations with the rights of a user who has logged in.
- `basic`: requires an HTTP Basic login for a handler.
"""
