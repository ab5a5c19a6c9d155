"""Mappings of Python objects, which `db.mapping(name)` stores under a key prefix.

A mapping keeps only its database or transaction and its row format, and does everything through their methods. Codecs
run in the caller's thread or task, never inside a node's step.

- `sync`: `ObjectMapping`, a `MutableMapping`.
- `asynchronous`: `AsyncObjectMapping`.
- `watch`: the watches of both, which decode the changes.
- `rows`: the prefix of a mapping, and the conversion of its items to and from rows.
- `formats`: the conversion of the values of a mapping or a queue, and the check of its recorded description.
- `adds`: the additions to items.
- `keys`: the checks of the types of keys and bounds.
- `typed`: the conversion between a type and plain data.
- `shapes`: the fields that a type knows, and the merge that keeps the others.
- `values`: the codecs of plain data.
- `equality`: the check that a value reads back.
"""
