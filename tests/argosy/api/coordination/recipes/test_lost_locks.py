"""The end of a lock's block reports that the lock was lost."""

import pytest

import argosy
import argosy.testing


@pytest.fixture
def cluster():
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        yield cluster


@pytest.mark.parametrize("is_awaited", [False, True])
@pytest.mark.parametrize("permits", [1, 2])
def test_a_block_whose_lease_has_expired_raises(cluster, permits, is_awaited):
    db = cluster.database
    lease = db.lease(2, keep_alive=False)
    lock = db.lock("job", lease=lease) if permits == 1 else db.semaphore("job", permits, lease=lease)
    with pytest.raises(argosy.LockLost, match="'job' was lost"), lock:
        assert not is_awaited or lock.wait_lost()
        cluster.run_for(10)


def test_an_error_or_a_release_in_the_block_takes_precedence(cluster):
    db = cluster.database
    with pytest.raises(ZeroDivisionError), db.lock("job", lease=db.lease(2, keep_alive=False)):
        cluster.run_for(10)
        raise ZeroDivisionError
    with db.lock("job") as lock:
        lock.release()
    assert db.lock("job").try_acquire()


async def test_a_revocation_that_the_holder_has_not_noticed_raises(served_node):
    async with argosy.connect(served_node[0]) as db:
        lease = await db.lease(600)
        with pytest.raises(argosy.LockLost):
            async with db.lock("revoked", lease=lease) as lock:
                served_node[1].revoke_lease(lease.id)
                assert lock.held
