"""The claims of a client. A tick visits only those that need it, so holding a lock costs no CPU time."""

from __future__ import annotations

import asyncio
import math
from typing import Protocol

from . import _limits as limits
from ._connection import Connection
from ._loop import now, wall_time
from ._schedule import Schedule


class Kept(Protocol):
    """What the keeper needs of a claim."""

    token: str

    def is_unwanted(self) -> bool: ...

    def is_ending(self) -> bool: ...

    def schedule(self) -> None: ...

    def tick(self) -> None: ...


class Keeper[C: Kept]:
    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        # By lock token or session id, like the schedules.
        self.held: dict[str, C] = {}
        self.deadlines = Schedule()
        self.renewals = Schedule()
        # The claims whose renewal is due, by deadline.
        self._due = Schedule()
        # Most claims are released before their first tick, which schedules them.
        self.fresh: set[C] = set()
        # The claims that are in a block or are ending. An interrupt can keep their holders from calling
        # the runtime's thread, so the ticks check them in rotation. Any thread may add to this set.
        self.polled: set[C] = set()
        self._rotation: list[C] = []
        # The claims of the running firings, with the threads that have called `once`.
        self.firings: dict[C, int] = {}
        self.has_no_firings = asyncio.Event()
        # How many claims are recording that their work is done. A closing client waits for them.
        self.finishing = 0
        # The least that the wall clock has been ahead of `now()` since the deadlines were computed.
        self._wall_offset = wall_time() - now()

    def holds(self, claim: C) -> bool:
        return self.held.get(claim.token) is claim

    def add_firing(self, claim: C, thread: int) -> None:
        self.has_no_firings.clear()
        self.firings[claim] = thread

    def drop(self, claim: C) -> None:
        if self.firings.pop(claim, None) is not None and not self.firings:
            self.has_no_firings.set()
        self.fresh.discard(claim)
        self.polled.discard(claim)
        if self.holds(claim):
            self.deadlines.remove(claim.token)
            self.renewals.remove(claim.token)
            self._due.remove(claim.token)
            del self.held[claim.token]

    def release_left(self) -> bool:
        unwanted = [claim for claim in self.polled.copy() if self.holds(claim) and claim.is_unwanted()]
        for claim in unwanted:
            claim.tick()
        return bool(unwanted)

    def tick(self) -> float:
        """Returns the seconds until the first claim ends: infinity if there is none, 0 if work is left."""
        self._follow_wall_clock()
        for claim in self.fresh:
            claim.schedule()
        self.fresh.clear()
        moment = now()
        # The claim changes its own time. So if it raises an exception, it stays due.
        while (first := self.deadlines.first())[0] <= moment:
            self.held[first[1]].tick()
        has_more = self._renew(moment)
        self._poll()
        if has_more:
            return 0.0
        # The claims of an ended session have no deadline, but need ticks until they are dropped.
        return min(self.deadlines.first()[0] - now(), limits.TTL_MAX) if self.held else math.inf

    def _renew(self, moment: float) -> bool:
        """Renews the most urgent of the claims that are due. Returns whether any may be left."""
        while (first := self.renewals.first())[0] <= moment:
            self._due.set(first[1], self.deadlines.time_of(first[1]))
            self.renewals.remove(first[1])
        for _ in range(limits.RENEWALS_PER_TICK):
            deadline, token = self._due.first()
            if deadline == math.inf:
                return False
            self.held[token].tick()
            self._due.remove(token)
        return True

    def _follow_wall_clock(self) -> None:
        """If a virtual machine was paused, only the wall clock may show that the deadlines are nearer."""
        # With two readings, a switch to another thread does not look like a jump.
        before, wall, after = now(), wall_time(), now()
        has_jumped = wall - after > self._wall_offset + limits.CLOCK_JUMP
        if has_jumped:
            for token in list(self.deadlines):
                self.deadlines.set(token, before)
        if has_jumped or wall - before < self._wall_offset:
            self._wall_offset = wall - before

    def _poll(self) -> None:
        self._rotation = self._rotation or list(self.polled)
        for _ in range(min(len(self._rotation), limits.POLLS_PER_TICK)):
            claim = self._rotation.pop()
            if not self.holds(claim):
                self.polled.discard(claim)
            elif claim.is_ending():
                claim.tick()
