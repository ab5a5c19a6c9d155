"""Mappings of Python objects, which `db.mapping(name)` stores under a key prefix.

A mapping keeps only its database or transaction and its row format, and does everything through their methods. Codecs
run in the caller's thread or task, never inside a node's step.

- `sync`: `ObjectMapping`, a `MutableMapping`.
- `asynchronous`: `AsyncObjectMapping`.
- `watch`: the watches of both, which decode the changes.
- `rows`: the prefix of a mapping, and the conversion of its items to and from rows.
- `formats`: the conversion of the values of a mapping or a queue, and the check of its recorded codec.
- `values`: the codecs of values.
"""
