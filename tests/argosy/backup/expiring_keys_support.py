"""The helpers that test_expiring_keys.py shares with other tests."""

from argosy.txn.leases.client import lease_client

HOUR = 3_600


def ttls_in_hours(db):
    """Return the TTL of each key that expires."""
    client = lease_client(db._core)
    return {key[1:]: round(each.ttl / HOUR) for each in db.leases() for key in db.runner.run(client.keys(each.id))}
