"""Operations on a data directory that no node is using.

- `restore`: `argosy.restore`, which creates a directory from a backup.
- `compact`: `argosy.compact`, which returns a directory's free space to the file system.
- `salvage`: the part of `argosy check --salvage-to` for a log that does not match its state store.
"""
