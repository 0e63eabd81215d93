"""Calls the program's code for the runtime's thread, which must not wait for it."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from ._threads import Starter


class Background:
    """Takes functions on the runtime's thread, and calls them in order on another, which ends when idle."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, start: Starter, on_idle: Callable[[], None] = lambda: None
    ) -> None:
        self._loop = loop
        self._start = start
        self._on_idle = on_idle
        self.queue: deque[Callable[[], object]] = deque()
        self.is_running = False

    def add(self, function: Callable[[], object]) -> None:
        self.queue.append(function)
        self.start()

    def start(self) -> None:
        if self.queue and not self.is_running:
            # No thread can start while the interpreter exits, or at the system's limit.
            with suppress(RuntimeError):
                self._start(self._run)
                self.is_running = True

    def _run(self) -> None:
        try:
            while self.queue:
                self.queue.popleft()()
        finally:
            self._loop.call_soon_threadsafe(self._ended)

    def _ended(self) -> None:
        self.is_running = False
        self._on_idle()
        self.start()
