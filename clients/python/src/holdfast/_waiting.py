"""How a call waits inside the client. Everything here runs on the runtime's thread."""

from __future__ import annotations

import asyncio
import math

from ._errors import HoldfastError
from ._job import Pending
from ._schedule import Schedule


class Caller(Pending[bool | HoldfastError]):
    """`order` rises with each call. While it sleeps, it is in the sets of its client and its session."""

    def __init__(self, order: int, *sleepers: set[Caller]) -> None:
        self.order = order
        self._sleepers = sleepers

    async def sleep(self, until: float) -> bool:
        """Returns whether it was woken before that time. Raises the error with which it was woken."""
        timer = asyncio.get_running_loop().call_at(until, self.resolve, False) if until < math.inf else None
        try:
            for sleepers in self._sleepers:
                sleepers.add(self)
            outcome = await self
        finally:
            for sleepers in self._sleepers:
                sleepers.discard(self)
            if timer is not None:
                timer.cancel()
        if isinstance(outcome, HoldfastError):
            raise outcome
        return outcome


class CallerQueue:
    """Sleeping callers, in the order in which their calls were made."""

    def __init__(self) -> None:
        self._callers: dict[str, Caller] = {}
        self._order = Schedule()

    def __len__(self) -> int:
        return len(self._callers)

    async def wait(self, caller: Caller, until: float) -> bool:
        """Returns whether the caller's turn came before that time."""
        key = str(caller.order)
        try:
            self._callers[key] = caller
            self._order.set(key, caller.order)
            return await caller.sleep(until)
        finally:
            self._order.remove(key)
            self._callers.pop(key, None)

    def wake_first(self) -> None:
        """The caller runs until its next wait before this returns."""
        self._callers[self._order.first()[1]].resolve(True)
