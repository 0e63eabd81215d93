"""The early releases of a connection. Everything here runs on the runtime's thread.

    marked -> unconfirmed -> ended      the interim response lets the caller go on, before the commit
       `-------------------> ended      the server sends none

An unconfirmed release stays an open call, and is retried, because a failover may undo it.
"""

from __future__ import annotations

from collections.abc import Callable

from . import _limits as limits
from ._call import Call, Outcome
from ._loop import now
from ._values import Message

_BLOCKED = ("lock_held", "wait_timeout", "mode_conflict")
_READS = ("get", "verify")


class EarlyReleases:
    def __init__(self) -> None:
        # The marked and the unconfirmed calls, with the function that gets the outcome after an interim.
        self._open: dict[Call, Callable[[Outcome], None]] = {}
        # Some of those, with the end of their callers' timeouts. Until then, a close or an exit waits.
        self._unconfirmed: dict[Call, float] = {}
        # Copies with a lower id were sent before the end of an unconfirmed release that needed a retry.
        self._first_trusted_id = 0

    def mark(self, call: Call, confirmed: Callable[[Outcome], None]) -> None:
        if len(self._open) < limits.EARLY_RELEASES_MAX:
            self._open[call] = confirmed
            call.is_early = True

    def return_early(self, call: Call) -> None:
        """The interim response has come. Later copies are ordinary releases, which commit at once."""
        call.is_early = False
        self._unconfirmed[call] = call.give_up_at
        call.give_up_at = now() + limits.RELEASE_RETRY
        call.resolve({"status": 204})
        call.done = self._open[call]

    def ended(self, call: Call, last_id: int) -> None:
        self._open.pop(call, None)
        if self._unconfirmed.pop(call, None) is not None and call.sends > 1:
            self._first_trusted_id = last_id + 1

    def is_doubtful(self, call: Call, response: Message) -> bool:
        """Whether the response may show a claim that this client had released before the call."""
        code = response.get("code")
        if not (code in _BLOCKED if call.op == "acquire" else call.op in _READS and code is None):
            return False
        return call.id < self._first_trusted_id or any(
            release.name == call.name and release.first_id < call.first_id for release in self._unconfirmed
        )

    def names(self) -> list[str]:
        return [release.name for release in self._unconfirmed]

    def are_awaited(self) -> bool:
        return max(self._unconfirmed.values(), default=0.0) > now()
