"""The waits for one lock that don't fit into the service's queue. See docs/internals/clients.md.

    pausing -> a round is open -> the next round, twice as wide     no wait got `queue_full`
                      `---------> pausing, then a round of one      otherwise
It ends when a round finds no wait.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from . import _limits as limits
from ._runtime import jitter
from ._values import Message
from ._waiting import CallerQueue


class LongQueue:
    def __init__(self, rejection: Message, ended: Callable[[], object]) -> None:
        # A wait that runs out here fails with it.
        self.rejection = rejection
        self.callers = CallerQueue()
        self._ended = ended
        self._width = 1
        self._pause: float = limits.QUEUE_PAUSE_MIN
        # The waits of this round that have had no response.
        self._open = 0
        self._was_full = True
        self._end_round()

    def settle(self, response: Message | None) -> None:
        """Each woken caller must report its first response, or None if it has ended without one."""
        if response is not None and response.get("code") == "queue_full":
            self.rejection, self._was_full = response, True
        elif response is not None and "code" not in response:
            self._pause = limits.QUEUE_PAUSE_MIN
        self._open -= 1
        if self._open == 0:
            self._end_round()

    def _end_round(self) -> None:
        loop = asyncio.get_running_loop()
        if self._was_full:
            loop.call_later(self._pause * jitter.uniform(0.5, 1), self._begin_round)
            self._width, self._pause = 1, min(2 * self._pause, limits.QUEUE_PAUSE_MAX)
        else:
            loop.call_soon(self._begin_round)
            self._width = min(2 * self._width, limits.WAITERS_MAX)

    def _begin_round(self) -> None:
        if not self.callers:
            self._ended()
            return
        # The extra count keeps the round open while its callers are woken.
        self._open, self._was_full = 1, False
        for _ in range(self._width):
            if not self.callers:
                break
            self._open += 1
            self.callers.wake_first()
        self.settle(None)
