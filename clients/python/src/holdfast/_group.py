"""The state of several locks that are held together. They report to it, so a check visits none of them."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence

from ._claim import Claim, call_all
from ._errors import LockLostError
from ._loop import now, wall_time
from ._schedule import Schedule
from ._session import BoundClaim


class Group:
    """It has the checks of a `Claim`. Only the runtime's thread may create it or change its deadlines."""

    # The first claim that has ended, and the first that was lost.
    _ended: Claim | None = None
    _lost: Claim | None = None

    def __init__(self, claims: Sequence[Claim]) -> None:
        self.listeners: set[Callable[[], None]] = set()
        self._claims = claims
        self._session = claims[0].session if isinstance(claims[0], BoundClaim) else None
        # The deadlines that the claims don't share with their session, by `now()` and by the wall clock.
        self._deadlines, self._wall_deadlines = Schedule(), Schedule()
        # The first of each. It is one attribute, so that other threads read a matching pair.
        self._first = (math.inf, math.inf)
        for claim in claims:
            claim.join(self)

    def set_deadline(self, claim: Claim, deadline: tuple[float, float] | None) -> None:
        if deadline is None:
            self._deadlines.remove(claim.token)
            self._wall_deadlines.remove(claim.token)
        else:
            self._deadlines.set(claim.token, deadline[0])
            self._wall_deadlines.set(claim.token, sum(deadline))
        self._first = (self._deadlines.first()[0], self._wall_deadlines.first()[0])

    def ended(self, claim: Claim) -> None:
        self._ended = self._ended or claim
        if self._lost is None and claim.is_lost():
            self._lost = claim
        if self._lost is claim:
            call_all(self.listeners)

    def awaits_loss(self) -> bool:
        return self._lost is None and bool(self.listeners)

    def remaining(self) -> float:
        left = self._time_left()
        if self._ended is not None:
            return 0.0
        return left if left > 0 else min(claim.remaining() for claim in self._claims)

    def is_lost(self) -> bool:
        if self._lost is None and self._time_left() <= 0:
            # A claim notices its end when it is asked.
            return any(claim.is_lost() for claim in self._claims)
        return self._lost is not None

    def error(self) -> LockLostError | None:
        if self.is_lost():
            return (self._lost or next(claim for claim in self._claims if claim.is_lost())).error()
        return self._ended.error() if self._ended else None

    def _time_left(self) -> float:
        if self._claims[0].runtime.is_inherited:
            return 0.0
        deadline, wall_deadline = self._first
        shared = self._session.remaining() if self._session else math.inf
        return min(shared, deadline - now(), wall_deadline - wall_time())
