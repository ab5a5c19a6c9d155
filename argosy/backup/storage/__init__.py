"""The places that hold backups.

- `base`: what each of them provides.
- `directory`: a directory of the file system.
- `bucket`: a prefix in S3-compatible storage. Only this module and `s3` need the `s3` extra.
- `s3`: the requests to that storage.
"""
