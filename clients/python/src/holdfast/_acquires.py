"""Acquires one lock, with all its attempts. Everything here runs on the runtime's thread."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Iterator
from functools import partial

from . import _limits as limits
from ._blocks import Entry
from ._call import Call
from ._claim import Claim, Grant
from ._errors import ClosedError, HoldfastError, UnavailableError, error_of, held_error
from ._keeper import Keeper
from ._long_queue import LongQueue
from ._loop import now
from ._options import Params
from ._session import BoundClaim, SessionClaim, session_ended
from ._values import Message
from ._waiting import Caller


class Acquires:
    def __init__(self, keeper: Keeper[Claim], tokens: Iterator[str]) -> None:
        self.connection = keeper.connection
        self._keeper = keeper
        self._tokens = tokens
        self._orders = itertools.count()
        self._sleepers: set[Caller] = set()
        self._long_queues: dict[str, LongQueue] = {}

    async def acquire(
        self,
        name: str,
        params: Params,
        session: SessionClaim | None,
        entry: Entry | None,
        is_pipelined: bool = False,
    ) -> Claim:
        """Whether it fails or is cancelled, it releases whatever its token may hold."""
        connection, order = self.connection, next(self._orders)
        wait_until = now() + params.wait if params.wait > 0 else 0.0
        give_up_at = now() + params.wait + connection.timeout
        while True:
            request = {"op": "acquire", "name": name, "lockToken": next(self._tokens), **params.fields}
            call = Call(request, give_up_at, wait_until)
            call.is_pipelined = is_pipelined
            response = await self._ask_for_grant(call, order, session)
            if "code" in response:
                if response["code"] != "queue_full" or now() >= wait_until:
                    await self.pause(_pause_after(call, response), session)
                elif name not in self._long_queues:
                    self._long_queues[name] = LongQueue(response, partial(self._long_queues.pop, name))
                continue
            grant = Grant(call, response, max_hold=params.max_hold)
            claim = Claim(self._keeper, grant) if session is None else BoundClaim(session, grant)
            if claim.remaining() >= limits.USABLE_MIN and not connection.is_closing:
                claim.entry, claim.keep_ms = entry, params.keep_ms
                claim.start()
                return claim
            # This process or the response was delayed, and another client may hold the lock by now.
            claim.discard()
            if now() >= give_up_at:
                raise UnavailableError("The lock was granted, but its TTL had passed when the response came")

    async def pause(self, seconds: float, session: SessionClaim | None) -> None:
        await self._caller(0, session).sleep(now() + seconds)

    def close(self) -> None:
        for caller in list(self._sleepers):
            caller.resolve(ClosedError())

    def _check_open(self, session: SessionClaim | None) -> None:
        if self.connection.is_closing:
            raise ClosedError
        if session is not None and session.remaining() == 0:
            raise session_ended()

    def _caller(self, order: int, session: SessionClaim | None) -> Caller:
        self._check_open(session)
        return Caller(order, self._sleepers, *([session.sleepers] if session else []))

    async def _ask_for_grant(self, call: Call, order: int, session: SessionClaim | None) -> Message:
        response = None
        try:
            if call.wait_until and (queue := self._long_queues.get(call.name)):
                if not await queue.callers.wait(self._caller(order, session), call.wait_until):
                    raise error_of(queue.rejection)
                call.on_settled = queue.settle
            if session is not None:
                self._check_open(session)
                session.acquires.add(call)
            response = await self.connection.ask(call)
        except HoldfastError, asyncio.CancelledError:
            if call.sends > 0:
                self._abandon(call, session)
            raise
        finally:
            if call.on_settled:
                call.settle(response)
            if session is not None:
                session.acquires.discard(call)
        # This request, or an earlier copy that is still on its way, may get the lock.
        if "code" in response and call.may_arrive_late(response):
            self._abandon(call, session)
        if session is not None and response.get("code") == "session_ended":
            session.lose("session_ended")
        return response

    def _abandon(self, acquire: Call, session: SessionClaim | None) -> None:
        release = {"op": "release", "name": acquire.name, "lockToken": acquire.request["lockToken"]}
        if session is None:
            self.connection.abandon(release, acquire.request["ttlMs"] / 1000)
        else:
            session.abandon(release)


def _pause_after(call: Call, response: Message) -> float:
    """Returns the pause before a rejected acquire starts again with a new token, or raises its error."""
    code = response["code"]
    # An earlier copy was granted, and that claim ended before the client heard of it.
    if code == "not_held" and now() < call.give_up_at:
        return limits.BACKOFF
    is_held = code in ("lock_held", "wait_timeout")
    error = held_error(response, call.name, call.wait_until > 0) if is_held else error_of(response)
    # The service ends a long wait that was not continued in time. A quota may be free later.
    pause = limits.BACKOFF if is_held else min(error.retry_after, limits.BACKOFF_MAX)
    if pause > 0 and now() + pause < call.wait_until:
        return pause
    raise error
