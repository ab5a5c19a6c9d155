"""Celery with the database as its broker and as its result backend. The broker takes a message with FOR UPDATE."""

from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

from celery import Celery
from workers import in_workers, url_of

TASKS = 48


def application(worker):
    url = url_of(worker, "psycopg2")
    return Celery(broker=f"sqla+{url}", backend=f"db+{url}")


def submit():
    app = application(0)
    for number in range(TASKS):
        app.send_task("square", [number], task_id=f"task{number}", queue="squares")
    assert app.AsyncResult("task0").state == "PENDING"  # This creates the tables of the results.


def consume(worker):
    app, handled = application(worker), []
    with app.connection_for_read() as connection, connection.SimpleQueue("squares") as queue:
        while True:
            try:
                message = queue.get_nowait()
            except queue.Empty:
                return handled
            (number,) = message.payload[0]
            app.backend.mark_as_started(message.headers["id"])
            app.backend.mark_as_done(message.headers["id"], number**2)
            message.ack()
            handled.append(number)


with ProcessPoolExecutor(1, get_context("fork")) as producer:  # The workers must not inherit its connections.
    producer.submit(submit).result()
numbers = sorted(number for handled in in_workers(consume) for number in handled)
assert numbers == list(range(TASKS)), numbers
client = application(1)
results = [client.AsyncResult(f"task{number}").result for number in numbers]
assert results == [number**2 for number in numbers], results
print(f"{TASKS} tasks were delivered once each, and have their results")
