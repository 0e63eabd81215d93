"""The watches of a client. Everything here runs on the runtime's thread.

The service keeps one watch per name and socket, so the readers of a name share a subscription. A new reader
renews it, because the times in the last state are out of date. The others get that state only if it is news.
"""

from __future__ import annotations

import asyncio
import copy
import math
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from . import _limits as limits
from ._call import Call, Outcome, failure_of
from ._connection import Connection
from ._errors import HoldfastError, error_of, unavailable_error
from ._job import Pending
from ._loop import now
from ._options import Seconds, seconds_of
from ._values import LockState, Message, state_of


class Watch:
    """One reader. It keeps only the newest state, so a slow reader needs no memory."""

    def __init__(self, name: str, timeout: Seconds | None = None) -> None:
        self.name = name
        self.timeout = (
            None
            if timeout is None
            else seconds_of("timeout", timeout, limits.TIMEOUT_MIN, limits.TIMEOUT_MAX)
        )
        self._newest: LockState | HoldfastError | None = None
        self._news: Pending[None] = Pending()

    def report(self, news: LockState | HoldfastError) -> None:
        self._newest = news
        self._news.resolve(None)

    async def next(self) -> LockState:
        while self._newest is None:
            await self._news
        if isinstance(self._newest, HoldfastError):
            raise self._newest
        state, self._newest = self._newest, None
        return state


class _Check:
    """Reads the lock while a watch gets no events, because an outage is as silent as an unchanged lock."""

    def __init__(
        self, connection: Connection, name: str, timeout: float, done: Callable[[Outcome], None]
    ) -> None:
        self._connection = connection
        self._name = name
        self._timeout = timeout
        self._done = done
        self._timer: asyncio.TimerHandle | None = None
        self._call: Call | None = None

    def restart(self) -> None:
        self.stop()
        self._timer = self._connection.runtime.loop.call_later(self._timeout * limits.WATCH_CHECK, self._read)

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._call is not None:
            self._connection.forget(self._call)
        self._timer = self._call = None

    def _read(self) -> None:
        self._call = Call({"op": "get", "name": self._name}, now() + self._timeout)
        self._call.done = self._done
        self._connection.submit(self._call)


class _Subscription:
    def __init__(self, connection: Connection, name: str) -> None:
        self._connection = connection
        self.call = Call({"op": "watch", "name": name}, math.inf)
        self.call.done = self._rejected
        self.state: LockState | None = None
        self._is_delayed = False
        # The readers that have had a state, and those that wait for their first.
        self.readers: dict[Watch, None] = {}
        self.newcomers: dict[Watch, None] = {}
        self.checks: dict[Watch, _Check] = {}

    def add(self, watch: Watch) -> None:
        self.newcomers[watch] = None
        if len(self.newcomers) == 1:
            self._connection.submit(self.call)

    def change(self, event: Message, is_read: bool = False) -> None:
        for check in self.checks.values():
            check.restart()
        state, last, is_delayed = state_of(event), self.state, "delayEndsInMs" in event
        # After a reconnect the state arrives again, perhaps from a server that is slightly behind.
        if last is not None and state.revision < last.revision:
            state = last
        elif last is None or is_delayed != self._is_delayed or self._is_news(state, last, is_read):
            self._is_delayed = is_delayed
            for watch in self.readers:
                watch.report(state)
        self.state = state
        newcomers, self.newcomers = self.newcomers, {}
        self.readers.update(newcomers)
        for watch in newcomers:
            watch.report(state)

    def fail(self, outcome: Outcome) -> None:
        self._fail(self.newcomers, outcome)
        self._fail(self.readers, outcome)

    def remove(self, watch: Watch) -> None:
        self.readers.pop(watch, None)
        self.newcomers.pop(watch, None)
        if check := self.checks.pop(watch, None):
            check.stop()

    def _fail(self, watches: dict[Watch, None], outcome: Outcome) -> None:
        for watch in list(watches):
            self.remove(watch)
            # Readers raise it on different threads, so each gets its own.
            watch.report(copy.copy(outcome) if isinstance(outcome, HoldfastError) else error_of(outcome))

    def _is_news(self, state: LockState, last: LockState, is_read: bool) -> bool:
        # Other locks raise the revision too, so it means nothing in a state that the client has asked for.
        is_requested = is_read or bool(self.newcomers)
        return (state.revision > last.revision and not is_requested) or _essence(state) != _essence(last)

    def _rejected(self, outcome: Outcome) -> None:
        if not (self.newcomers and self.readers):
            self.fail(outcome)
            return
        self._fail(self.newcomers, outcome)
        # Their request may have replaced that of the others without taking effect.
        self._connection.submit(self.call)


class Watches:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._by_name: dict[str, _Subscription] = {}

    def start(self, watch: Watch) -> None:
        if watch.name not in self._by_name:
            self._by_name[watch.name] = _Subscription(self._connection, watch.name)
        subscription = self._by_name[watch.name]
        if watch.timeout is not None:
            check = _Check(self._connection, watch.name, watch.timeout, partial(self._checked, watch))
            subscription.checks[watch] = check
            check.restart()
        subscription.add(watch)

    def stop(self, watch: Watch) -> None:
        if subscription := self._by_name.get(watch.name):
            subscription.remove(watch)
            if not subscription.readers and not subscription.newcomers:
                del self._by_name[watch.name]
                self._connection.forget(subscription.call)
                self._connection.notify({"op": "unwatch", "name": watch.name})

    def change(self, event: Message, is_late: bool = False) -> None:
        """A late event comes from a replaced link, and matters only until the new one has the watch."""
        if subscription := self._by_name.get(event["name"]):
            call = subscription.call
            if not is_late or call.silent_for is not None or call.rejection is not None:
                subscription.change(event)

    def fail(self, error: Message) -> None:
        if subscription := self._by_name.get(error["name"]):
            subscription.fail(error)

    def resend_all(self) -> None:
        for subscription in self._by_name.values():
            self._connection.resend_after(subscription.call, limits.RETRY_MIN)

    def start_over(self) -> None:
        for subscription in self._by_name.values():
            subscription.state = None

    def _checked(self, watch: Watch, outcome: Outcome) -> None:
        if error := failure_of(outcome):
            self.stop(watch)
            message = f"The watch of {watch.name!r} may be out of date: {error}"
            watch.report(unavailable_error(message, error) if error.retryable else error)
        elif isinstance(outcome, dict):
            self._by_name[watch.name].change(outcome, is_read=True)


def _essence(state: LockState) -> LockState:
    """The state without what changes while the lock does not."""
    return replace(state, revision=0, holders=tuple(replace(one, expires_in=0) for one in state.holders))
