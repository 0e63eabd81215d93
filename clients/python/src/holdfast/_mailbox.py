"""Passes functions between the callers' threads and the runtime's."""

from __future__ import annotations

import asyncio
import socket
import threading
from collections import Counter, deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from . import _limits as limits


class Topic(NamedTuple):
    """What a call is about, which decides whether it may pass others."""

    names: Sequence[str] = ()
    # Whether it renews, downgrades or releases.
    is_upkeep: bool = False


NO_TOPIC = Topic()


class _Backlog:
    """The posts of a burst. Upkeep passes the others, unless one of them is for the same lock."""

    def __init__(self) -> None:
        self._upkeep: deque[Callable[[], object]] = deque()
        self._others: deque[tuple[Callable[[], object], Topic]] = deque()
        self._others_by_name: Counter[str] = Counter()

    def __len__(self) -> int:
        return len(self._upkeep) + len(self._others)

    def add(self, function: Callable[[], object], topic: Topic) -> None:
        if topic.is_upkeep and self._others_by_name.keys().isdisjoint(topic.names):
            self._upkeep.append(function)
        else:
            self._others_by_name.update(topic.names)
            self._others.append((function, topic))

    def take(self) -> Callable[[], object]:
        if self._upkeep:
            return self._upkeep.popleft()
        function, topic = self._others.popleft()
        for name in topic.names:
            if count := self._others_by_name.pop(name) - 1:
                self._others_by_name[name] = count
        return function


class Mailbox:
    """Runs functions on a loop, in order. Any thread may post, and many posts share one wakeup."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._functions: deque[tuple[Callable[[], object], Topic]] = deque()
        self._drains = 0
        self._woken_after = -1

    def post(self, function: Callable[[], object], topic: Topic = NO_TOPIC) -> None:
        self._functions.append((function, topic))
        drains = self._drains
        if self._woken_after == drains:
            return
        self.wake()
        # Set last, so that nobody relies on a wakeup that a signal handler delays or prevents.
        self._woken_after = drains

    def wake(self) -> None:
        """Makes the loop increment `_drains`, and then run the functions."""
        raise NotImplementedError


class RuntimeMailbox(Mailbox):
    """It wakes the loop through sockets of its own, which is cheaper than `call_soon_threadsafe`."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(loop)
        self._deferred: deque[Callable[[], object]] = deque()
        self._backlog = _Backlog()
        self._is_draining = False
        self._reader, self._writer = socket.socketpair()
        self._reader.setblocking(False)
        self._writer.setblocking(False)
        loop.add_reader(self._reader.fileno(), self._drain)

    def wake(self) -> None:
        try:
            self._writer.send(b"!")
        except BlockingIOError:
            # The socket is full of earlier wakeups.
            return

    def close(self) -> None:
        self._reader.close()
        self._writer.close()

    def defer(self, function: Callable[[], object]) -> None:
        """Like `call_soon`. During a drain it runs after the posted functions, which saves a turn."""
        if self._is_draining:
            self._deferred.append(function)
        else:
            self.loop.call_soon(function)

    def _drain(self) -> None:
        self._reader.recv(256)
        self._is_draining = True
        self._drains += 1
        try:
            count = len(self._functions)
            if count > limits.POSTS_PER_TURN or self._backlog:
                self._drain_burst(count)
            else:
                for _ in range(count):
                    function, _topic = self._functions.popleft()
                    function()
        finally:
            self._is_draining = False
        while self._deferred:
            self._deferred.popleft()()

    def _drain_burst(self, count: int) -> None:
        # The rest waits for the next turn, after the ticks and the responses.
        self.wake()
        for _ in range(count):
            self._backlog.add(*self._functions[0])
            self._functions.popleft()
        for _ in range(min(len(self._backlog), limits.POSTS_PER_TURN)):
            self._backlog.take()()


class _CallersMailbox(Mailbox):
    """A signal handler can abort a drain here. A second one follows, and may repeat a function."""

    def wake(self) -> None:
        try:
            self.loop.call_soon_threadsafe(self._drain)
            self.loop.call_soon_threadsafe(self._drain)
        except RuntimeError:
            # Nobody is left to notify on a loop that was closed.
            if not self.loop.is_closed():
                raise

    def _drain(self) -> None:
        self._drains += 1
        for _ in range(len(self._functions)):
            function, _topic = self._functions[0]
            function()
            self._functions.popleft()


_callers = threading.local()


def callers_mailbox() -> Mailbox:
    """The mailbox of the running loop."""
    loop = asyncio.get_running_loop()
    mailbox: Mailbox | None = getattr(_callers, "mailbox", None)
    if mailbox is None or mailbox.loop is not loop:
        mailbox = _callers.mailbox = _CallersMailbox(loop)
    return mailbox
