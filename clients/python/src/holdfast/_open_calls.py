"""The open calls of a connection, indexed so that a tick has little to do however many there are."""

from __future__ import annotations

import math
from collections import OrderedDict
from itertools import islice, takewhile

from . import _limits as limits
from ._call import Call
from ._leaving import RENEWALS
from ._schedule import Schedule


class OpenCalls:
    """Most calls end before their first tick, so a call is indexed only then."""

    def __init__(self) -> None:
        # In the order of their ids. Unlike a dict, it finds its ends without passing deleted items.
        self.by_id: OrderedDict[int, Call] = OrderedDict()
        self.waits: set[Call] = set()
        # The waits and watches whose last copy the server has not accepted.
        self.unconfirmed: OrderedDict[Call, None] = OrderedDict()
        self._last_indexed_id = 0
        # When each call times out or is sent again.
        self._times = Schedule()
        self._renewals: OrderedDict[int, Call] = OrderedDict()
        # The other calls whose last copy has had no response, the oldest first.
        self._silent: OrderedDict[int, Call] = OrderedDict()

    def add(self, call: Call) -> None:
        self.by_id[call.id] = call
        if call.wait_until:
            self.waits.add(call)
        if call.wait_until or call.op == "watch":
            self.unconfirmed[call] = None

    def remove(self, call: Call) -> None:
        self.waits.discard(call)
        self.unconfirmed.pop(call, None)
        if call.id <= self._last_indexed_id:
            self._times.remove(str(call.id))
            self._renewals.pop(call.id, None)
            self._silent.pop(call.id, None)
        self.by_id.pop(call.id, None)

    def responded(self, call: Call) -> None:
        call.silent_for = None
        self._silent.pop(call.id, None)

    def resend_at(self, call: Call, at: float) -> None:
        call.resend_at = at
        if call.id in self.by_id and call.id <= self._last_indexed_id:
            self._schedule(call)

    def index(self) -> None:
        """Indexes the calls that were added since the last tick."""
        fresh = list(takewhile(lambda call: call.id > self._last_indexed_id, reversed(self.by_id.values())))
        for call in reversed(fresh):
            self._schedule(call)
            self._last_indexed_id = call.id
            if call.op in RENEWALS:
                self._renewals[call.id] = call
            elif call.silent_for is not None:
                self._silent[call.id] = call

    def first_due(self, moment: float) -> Call | None:
        """The call stays due until it is removed or sent again."""
        at, key = self._times.first()
        return self.by_id[int(key)] if at <= moment else None

    def watched(self) -> list[Call]:
        """Returns calls that can show a slow server: renewals in rotation, and the longest silent others."""
        renewals = list(islice(self._renewals.values(), limits.CALLS_PER_TICK))
        for call in renewals:
            self._renewals.move_to_end(call.id)
        return [*renewals, *islice(self._silent.values(), limits.CALLS_PER_TICK)]

    def _schedule(self, call: Call) -> None:
        if (at := min(call.give_up_at, call.resend_at)) < math.inf:
            self._times.set(str(call.id), at)
