"""Bounds the open acquires of new sessions, which cost the service three commits each instead of one.

An acquire passes three gates: that of its name, which keeps the acquires of one lock in order, that of its
session, and that of the client.
"""

from __future__ import annotations

import asyncio
import math

from . import _limits as limits
from ._call import Call
from ._errors import UnavailableError
from ._session import SessionClaim
from ._values import Message
from ._waiting import Caller, Gate


class NewSessions:
    def __init__(self) -> None:
        self._gate = Gate(limits.NEW_SESSIONS_OPEN_MAX)
        # Only for the names that have an acquire at one of the gates.
        self._names: dict[str, Gate] = {}

    def concerns(self, name: str, session: SessionClaim | None) -> bool:
        return name in self._names or (session is not None and (session.is_new() or bool(session.gate.queue)))

    async def admit(self, caller: Caller, call: Call, session: SessionClaim | None) -> None:
        """The call must be sent as soon as this returns."""
        gate = self._names.get(call.name) or self._names.setdefault(call.name, Gate(1))
        try:
            await _enter(gate, caller, call)
            try:
                if session is not None:
                    await self._admit_to(session, caller, call)
            finally:
                gate.leave()
        finally:
            if gate.free > 0 and not gate.queue:
                del self._names[call.name]

    async def _admit_to(self, session: SessionClaim, caller: Caller, call: Call) -> None:
        await _enter(session.gate, caller, call)
        if not session.is_new():
            return
        entered = [session.gate]
        timer: asyncio.TimerHandle | None = None

        def leave() -> None:
            while entered:
                entered.pop().leave()

        def settled(response: Message | None) -> None:
            if timer is not None:
                timer.cancel()
            leave()
            session.responses += response is not None
            if not session.is_new():
                session.gate.free = math.inf
                session.gate.leave()

        call.on_settled += (settled,)
        await _enter(self._gate, caller, call)
        entered.append(self._gate)
        timer = asyncio.get_running_loop().call_later(limits.NEW_SESSION_PATIENCE, leave)


async def _enter(gate: Gate, caller: Caller, call: Call) -> None:
    if not await gate.enter(caller, call.give_up_at):
        raise UnavailableError("No response came in time to the earlier acquires of new sessions")
