"""Tells when a server that responds to pings holds calls for too long, so that another should be tried."""

from __future__ import annotations

import math
from collections.abc import Collection, Container, Mapping
from operator import attrgetter

from . import _limits as limits
from ._call import Call
from ._loop import now
from ._values import Message

RENEWALS = ("renew", "session.keepalive")
# Renewals have their own rule. A listing is slow on any server, and a forced release can't be sent again.
_NEVER_DELAYED = (*RENEWALS, "list", "force")


class LateRenewals:
    """The renewals that a replaced link has yet to respond to. On a slow service they succeed there first."""

    def __init__(self, open_calls: Mapping[int, Call]) -> None:
        """Call this before the next link sends the open calls."""
        self._open = open_calls
        self._give_up_at = now() + limits.LATE_RENEWAL
        self._copies = {
            call.id: (call, call.sent_at, call.wall_offset)
            for call in open_calls.values()
            if call.op in RENEWALS and call.silent_for is not None
        }

    def are_awaited(self) -> bool:
        return now() < self._give_up_at and any(call.id in self._open for call, _, _ in self._copies.values())

    def succeeded(self, message: Message) -> tuple[Call, float, float] | None:
        """Returns the open renewal whose success this is, and that copy's `sent_at` and `wall_offset`."""
        copy = self._copies.get(message.get("id", 0))
        return copy if copy and copy[0].id in self._open and message.get("status") == 200 else None


class Delays:
    """Finds the calls that a server delays.

    A move discards most responses that are on their way. So a slow renewal that succeeds raises the client's
    patience, and each move for another call doubles it. A service that is slow everywhere can then still
    respond.
    """

    def __init__(self, open_ids: Container[int]) -> None:
        self._open_ids = open_ids
        self._factor = 1
        self._left_at = -math.inf
        self._overloaded_until = -math.inf
        # The longest time that a recent successful renewal took, and until when that counts.
        self._slowest = 0.0
        self._slow_until = -math.inf
        # The most urgent renewal that must finish on this server. A tick may not visit it again.
        self._finishing: Call | None = None

    def renewed(self, renewal: Call, moment: float) -> None:
        took = moment - renewal.sent_at
        if took >= limits.OVERDUE_MIN:
            self._slowest = max(self._slowest, took) if moment < self._slow_until else took
            # Until the lock's next renewal has had its response.
            memory = min(limits.DELAY_MEMORY, renewal.give_up_at - renewal.first_sent_at)
            self._slow_until = max(self._slow_until, moment + memory)

    def overdue_renewal(self, calls: Collection[Call], tried_since: float, moment: float) -> Call | None:
        """`tried_since` is when the client last changed its server, or tried to."""
        renewals = [call for call in calls if call.op in RENEWALS and call.sends > 0]
        if self._finishing is not None and self._finishing.id in self._open_ids:
            renewals.append(self._finishing)
        finishing = (call for call in renewals if _must_finish_here(call, moment))
        self._finishing = min(finishing, key=attrgetter("give_up_at"), default=None)
        # A move for one lock must not cost a lock that has less time left.
        before = math.inf if self._finishing is None else self._finishing.give_up_at
        for call in renewals:
            is_late = moment - max(call.first_sent_at, tried_since) >= _overdue_after(call)
            if is_late and call.give_up_at < before and not self._is_expected(call, moment):
                return call
        return None

    def overloaded(self, moment: float) -> None:
        self._overloaded_until = moment + limits.OVERLOAD_MEMORY

    def reason_to_leave(self, calls: Collection[Call], moment: float) -> Call | None:
        """Returns another call for which the client must leave now. It follows `overdue_renewal`."""
        if moment < self._overloaded_until:
            return None
        if moment - self._left_at > limits.DELAY_MEMORY:
            self._factor = 1
        delayed = next((call for call in calls if self._is_delayed(call, moment)), None)
        if delayed is None or self._finishing is not None:
            return None
        self._factor *= 2
        self._left_at = moment
        return delayed

    def _is_delayed(self, call: Call, moment: float) -> bool:
        if call.silent_for is None or call.op in _NEVER_DELAYED or _must_finish_here(call, moment):
            return False
        is_late = call.silent_for >= self._factor * min(limits.DELAY, _overdue_after(call))
        return is_late and not self._is_expected(call, moment)

    def _is_expected(self, call: Call, moment: float) -> bool:
        """Whether a response may still come, given how slow the renewals have been."""
        until = min(call.sent_at + limits.SLOW_FACTOR * self._slowest, self._slow_until)
        return call.silent_for is not None and moment < until


def _overdue_after(call: Call) -> float:
    return max(limits.OVERDUE_MIN, limits.OVERDUE * (call.give_up_at - call.first_sent_at))


def _must_finish_here(call: Call, moment: float) -> bool:
    """The second half of a call's time is left to one server, unless that server has rejected it."""
    return call.silent_for is not None and call.give_up_at - moment < moment - call.first_sent_at
