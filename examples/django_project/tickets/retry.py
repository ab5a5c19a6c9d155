"""The retry loop that serializable transactions need."""

import functools
import random
import time
from collections.abc import Callable

from django.db import OperationalError, transaction

SERIALIZATION_FAILURE = "40001"
ATTEMPTS_MAX = 10


def retry_atomic[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Run a function or a view in a transaction, and again after a conflict. It must have no other effects."""

    @functools.wraps(function)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> T:
        attempt = 0
        while True:
            attempt += 1
            try:
                with transaction.atomic(durable=True):
                    return function(*args, **kwargs)
            except OperationalError as error:
                if getattr(error.__cause__, "sqlstate", None) != SERIALIZATION_FAILURE or attempt == ATTEMPTS_MAX:
                    raise
            time.sleep(random.uniform(0, 0.005 * 2**attempt))

    return wrapper
