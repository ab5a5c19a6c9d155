"""The senders of long requests take turns."""

from types import SimpleNamespace

from argosy.node.admission.deferred import DeferredRequests
from argosy.node.protocol.state_machine import Request


def queue_of(users):
    queue = DeferredRequests()
    for number, user in enumerate(users):
        queue.add(Request(1, number, 1, 0, b"", None, 0.0, caller=SimpleNamespace(user=user)))
    return queue


def test_users_of_one_connection_get_equal_work():
    queue, order = queue_of("LLLLssssss"), ""
    while queue:
        request = queue.pop_next()
        order += request.caller.user
        queue.charge(request, 3_000 if request.caller.user == "L" else 1_000)
    assert order == "LsssLsssLL"


def test_full_queue_rejects_the_newest_request_of_its_largest_sender():
    assert queue_of("LLLs").pop_excess().request_id == 2
