"""One held lock: how long the client may trust it, and when it renews itself.

    held -> released, detached                  by the program
      `---> expired, forced, not_held, closed   lost: the listeners are called
      `---> forked                              lost in a child process, and still held by the parent

The deadline is `send time + waitedMs + expiresInMs - margin`. The service starts the TTL between the
request and its response, and the client counts from the request, so it never stops later.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable

from . import _limits as limits
from ._connection import Call, Connection, Outcome
from ._errors import HoldfastError, LockLostError, error_of, lost_error
from ._runtime import jitter, now
from ._values import Message

_VOLUNTARY = ("released", "detached")


class Claim:
    # Why the claim is over. It is set once, except that a release may find the claim gone.
    _ended: str | None = None
    # Why the last renewal failed.
    _cause: HoldfastError | None = None
    _renewal: Call | None = None
    _is_release_sent = False
    _listeners: tuple[Callable[[], None], ...] = ()

    def __init__(self, connection: Connection, held: dict[str, Claim], call: Call, response: Message) -> None:
        self.name: str = call.request["name"]
        self.token: str = call.request["lockToken"]
        self.fencing_token: int = response["fencingToken"]
        self.ttl_ms: int = response["ttlMs"]
        self.runtime = connection.runtime
        self._connection = connection
        self._held = held
        self._prolong(call, response)

    # ---- for any thread

    def remaining(self) -> float:
        """Returns 0 if the claim is over. It reads the clock, so it is right even after a pause."""
        if self._ended is None and self.runtime.is_inherited:
            self._ended = "forked"
        if self._ended is not None:
            return 0.0
        left = self._time_left()
        if left > 0:
            return left
        self._end("expired")
        return 0.0

    def end(self, reason: str) -> bool:
        """Returns False if the claim was over already."""
        return self.remaining() > 0 and self._end(reason)

    def error(self) -> LockLostError | None:
        """Why the claim is not held."""
        self.remaining()
        return None if self._ended is None else lost_error(self.name, self._ended, self._cause)

    def is_lost(self) -> bool:
        return self.remaining() == 0 and self._ended not in _VOLUNTARY

    def on_loss(self, listener: Callable[[], None]) -> None:
        """Calls the listener on the thread that notices the loss, or now if the claim is lost."""
        if self.remaining() > 0:
            with self.runtime.mutex:
                if self._ended is None:
                    self._listeners += (listener,)
                    return
        if self.is_lost():
            listener()

    def _time_left(self) -> float:
        deadline, wall_offset = self._deadline
        # If a virtual machine was paused, only the wall clock may show it.
        return deadline - max(now(), time.time() - wall_offset)

    def _end(self, reason: str) -> bool:
        with self.runtime.mutex:
            if self._ended is not None:
                return False
            renewal = self._renewal
            if reason != "expired":
                self._cause = None
            elif self._cause is None and renewal is not None:
                self._cause = self._connection.timeout_of(renewal)
            self._ended = reason
            listeners, self._listeners = self._listeners, ()
        if reason not in _VOLUNTARY:
            for listener in listeners:
                listener()
        return True

    # ---- for the runtime's thread

    def tick(self, moment: float) -> float:
        """Returns the time that the claim has left, or infinity once it is over."""
        left = self.remaining()
        if left == 0:
            self._stop()
            return math.inf
        if moment >= self.renew_at and self._renewal is None:
            request = {"op": "renew", "name": self.name, "lockToken": self.token}
            call = self._renewal = Call(request, moment + left)
            call.done = lambda outcome: self._renewed(call, outcome)
            self._connection.submit(call)
        return left

    async def release(self) -> None:
        """Tells the service about a claim that is over."""
        if self._ended != "released" or self._is_release_sent:
            self.discard()
            return
        self._is_release_sent = True
        self._stop()
        request = {"op": "release", "name": self.name, "lockToken": self.token}
        call = Call(request, now() + self._connection.timeout)
        try:
            response = await self._connection.ask(call)
            if response.get("code") not in (None, "not_held"):
                raise error_of(response)
        except HoldfastError as error:
            if error.retryable:
                self._connection.abandon(self.name, self.token, self.ttl_ms / 1000)
            raise
        # Otherwise an earlier copy, or the TTL, may have ended the claim after the work was done.
        if "code" in response and call.sends == 1 and self._time_left() > 0:
            self._ended = "not_held"

    def discard(self) -> None:
        """Releases in the background. The service may keep a claim for longer than it was trusted."""
        self.end("released")
        self._stop()
        if not self._is_release_sent and self._ended != "detached":
            self._is_release_sent = True
            self._connection.abandon(self.name, self.token, self.ttl_ms / 1000)

    def _stop(self) -> None:
        if self._held.get(self.token) is self:
            del self._held[self.token]
        if self._renewal is not None:
            self._connection.forget(self._renewal)
            self._renewal = None

    def _prolong(self, call: Call, response: Message) -> None:
        waited, left = response["waitedMs"] / 1000, response["expiresInMs"] / 1000
        deadline = call.sent_at + (waited + left) * (1 - limits.MARGIN_RATE) - limits.MARGIN
        # One attribute, so that other threads read both values of the same response.
        self._deadline: tuple[float, float] = (deadline, call.wall_offset)
        self.renew_at: float = (
            call.sent_at + waited + left / 3 * (1 - limits.RENEWAL_JITTER * jitter.random())
        )

    def _renewed(self, call: Call, outcome: Outcome) -> None:
        # A response after the deadline does not revive the claim.
        left = self.remaining()
        self._renewal = None
        if left == 0:
            return
        if isinstance(outcome, HoldfastError) or outcome.get("code") not in (None, "not_held"):
            # The claim may still hold, so it is tried again until the deadline.
            self._cause = outcome if isinstance(outcome, HoldfastError) else error_of(outcome)
            self.renew_at = now() + max(limits.RETRY_MIN, left / 3)
        elif "code" in outcome:
            self._end("not_held")
        else:
            self._cause = None
            self._prolong(call, outcome)
