"""The sessions that listen for notifications, and the watch that those of one engine share.

sql_lite_frontend/storage/notifications.py describes the keys that are watched.
"""

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from argosy.node.base.coroutine import Coro, Signal, Spawn, Wait
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.session_state import Participant
from argosy.sql.storage.key_encoding import NOTIFICATIONS_END, NOTIFICATIONS_PREFIX
from argosy.sql.storage.notifications import Message, notification_size, read_messages
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import NO_TIMESTAMP_MESSAGE, ArgosyError, Unavailable
from argosy.txn.watch.client import KvWatch

BACKLOG_BYTES_MAX = 32 << 20  # the notifications that wait for any listener of a feed
CHANNELS_MAX = 10_000  # of one session
OWN_MESSAGE_SECONDS = 2.0  # A sender waits this long for its own notifications. After that, they follow its answer.
_RECONNECT_HINT = "reconnect, run LISTEN again, and read the current data"


@dataclass(slots=True)
class Notification:
    """A committed notification. `waiting` counts the listeners that have it in their backlog."""

    process_id: int
    channel: str
    payload: str
    timestamp: int
    size: int
    waiting: int = 0


class Feed:
    """The notifications of one database for the listeners of one user. It has a watch while there are listeners.

    A listener gets every notification of its channels in commit order, or else it is dropped with an error. That
    happens to all if the watch fails, and to the one with the largest backlog if `backlog_bytes` exceeds `bytes_max`.
    """

    def __init__(self, database: KvDatabase) -> None:
        self.database = database
        self.backlog_bytes, self.bytes_max = 0, BACKLOG_BYTES_MAX
        self._listeners: dict[str, dict[Listener, None]] = {}  # by channel
        self._watch: KvWatch | None = None

    def add(self, listener: "Listener", channels: Iterable[str], after: int) -> Coro[None]:
        """Start to pass on the notifications of `channels`. `after` is a fresh timestamp. This does not wait."""
        for channel in channels:
            self._listeners.setdefault(channel, {})[listener] = None
        if self._watch is None:
            self._watch = KvWatch(self.database, NOTIFICATIONS_PREFIX, NOTIFICATIONS_END, after)
            yield Spawn(self._follow(self._watch))

    def remove(self, listener: "Listener", channels: Iterable[str]) -> None:
        """Stop passing on the notifications of `channels`."""
        for channel in channels:
            del self._listeners[channel][listener]
            if not self._listeners[channel]:
                del self._listeners[channel]
        if not self._listeners and self._watch is not None:
            self._watch.close()
            self._watch = None

    def _all_listeners(self) -> list["Listener"]:
        return list({each: None for listeners in self._listeners.values() for each in listeners})

    def _follow(self, watch: KvWatch) -> Coro[None]:
        prefix_length = len(self.database.keyspace.range_key(NOTIFICATIONS_PREFIX)) - 1
        try:
            yield from watch.open()
            while (batch := (yield from watch.next_batch(None))) is not None:
                for message in read_messages(each.key[prefix_length:] for each in batch.changes if each.value is None):
                    self._dispatch(message, batch.timestamp)
        except Exception as error:
            text = f"terminating connection because it would miss notifications: {error}"
            for listener in self._all_listeners() if watch is self._watch else ():
                listener.drop(SqlError("08006", text, hint=_RECONNECT_HINT))
            if not isinstance(error, ArgosyError):
                raise

    def _dispatch(self, message: Message, timestamp: int) -> None:
        reached: dict[Listener, None] = {}
        for channel, payload in message.notifications:
            if listeners := self._listeners.get(channel):
                size = notification_size(channel, payload)
                notification = Notification(message.process_id, channel, payload, timestamp, size, len(listeners))
                self.backlog_bytes += size
                for listener in listeners:
                    listener.backlog.append(notification)
                    listener.backlog_bytes += size
                reached |= listeners
        while self.backlog_bytes > self.bytes_max:
            text = "terminating connection because too many notifications are waiting for it"
            hint = f"a listener must read them, and keep its transactions short; {_RECONNECT_HINT}"
            max(self._all_listeners(), key=lambda each: each.backlog_bytes).drop(SqlError("54000", text, hint=hint))
        for listener in reached:
            listener.on_message(message.message_id)


class Listener(Participant):
    """The channels of one session, and the notifications that it has not yet sent to its client.

    1. `channels` maps each channel to the timestamp above which its notifications count.
    2. A commit goes from `prepare` to `on_commit` or `on_failure`. Meanwhile, `_next` holds the channels that it will
       leave in effect, and the feed serves both sets, so a transaction gets its own notifications.
    3. `on_change` is called when `backlog` has grown or `error` is set. After an error, the connection must end.
    """

    def __init__(self, feed: Feed) -> None:
        self.channels: dict[str, int] = {}
        self.backlog: deque[Notification] = deque()
        self.backlog_bytes = 0
        self.error: SqlError | None = None
        self.on_change: Callable[[], None] = lambda: None
        self.own_message: bytes | None = None  # the id of a message that the session has sent, until it is back
        self._feed = feed
        self._next: dict[str, int] | None = None
        self._arrived = Signal()

    def prepare(self, subscriptions: Iterable[tuple[str, bool]]) -> Coro[None]:
        """Begin to receive on the channels that a commit adds. Raises 54000 or Unavailable."""
        self._drop_next()
        wanted = dict(self.channels)
        for channel, listens in subscriptions:
            if listens:
                wanted.setdefault(channel, self.channels.get(channel, 0))
            elif channel:
                wanted.pop(channel, None)
            else:
                wanted.clear()
        if len(wanted) > CHANNELS_MAX:
            hint = "use fewer channels, and tell the cases apart by their payload"
            raise SqlError("54000", f"a session can listen on at most {CHANNELS_MAX} channels", hint=hint)
        added, database, timestamp = [each for each in wanted if each not in self.channels], self._feed.database, None
        if added and (timestamp := (yield from database.router.get_timestamps(1, database.timeout))) is None:
            raise Unavailable(NO_TIMESTAMP_MESSAGE)
        if self.error is not None:
            raise self.error
        self._next = wanted
        if timestamp is not None:
            wanted.update(dict.fromkeys(added, timestamp))
            yield from self._feed.add(self, added, timestamp)

    def expect(self, message_id: bytes, channels: Iterable[str]) -> None:
        """Note the message that the session is about to commit, if it will get any of it."""
        wanted = self.channels if self._next is None else self._next
        self.own_message = message_id if wanted and any(each in wanted for each in channels) else None

    def on_commit(self) -> None:
        """Put the prepared channels into effect."""
        if self._next is not None:
            self.channels, self._next = self._next, self.channels
            self._drop_next()

    def on_failure(self) -> None:
        """Forget a commit that has not succeeded."""
        self.own_message = None
        self._drop_next()

    def _drop_next(self) -> None:
        if (unused := self._next) is not None:
            self._next = None
            self._feed.remove(self, [each for each in unused if each not in self.channels])
            while self.backlog and not self.channels:
                self.take()

    def unlisten_all(self) -> None:
        """Leave all channels at once."""
        self.on_failure()
        self._next = {}
        self.on_commit()

    def drop(self, error: SqlError) -> None:
        """Leave all channels, because the session would miss a notification."""
        self.error = error
        self.unlisten_all()
        self._arrived.set()
        self.on_change()

    def on_message(self, message_id: bytes) -> None:
        """Note that the backlog has got the notifications of a message."""
        if message_id == self.own_message:
            self.own_message = None
            self._arrived.set()
        self.on_change()

    def wait_for_own_message(self) -> Coro[None]:
        """Wait for the session's own notifications, which PostgreSQL sends before it is ready for the next query."""
        self._arrived.clear()
        yield from Wait(self._arrived, OWN_MESSAGE_SECONDS)
        self.own_message = None

    def take(self) -> Notification | None:
        """Remove the oldest notification of the backlog, and return it if the session listens for it."""
        notification = self.backlog.popleft()
        self.backlog_bytes -= notification.size
        notification.waiting -= 1
        if not notification.waiting:
            self._feed.backlog_bytes -= notification.size
        since = self.channels.get(notification.channel)
        return notification if since is not None and notification.timestamp > since else None
