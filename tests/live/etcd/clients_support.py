"""The helpers that test_clients.py shares with other tests."""

import pytest

from tests.live.etcd.grpc_client import GrpcError


def failure(function, *arguments, **fields):
    with pytest.raises(GrpcError) as caught:
        function(*arguments, **fields)
    return caught.value.args
