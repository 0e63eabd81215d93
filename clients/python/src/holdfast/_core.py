"""The operations of a client, for both interfaces. Everything here runs on the runtime's thread."""

from __future__ import annotations

import asyncio
import logging
from functools import partial

from . import _limits as limits
from ._acquires import Acquires
from ._blocks import Entry
from ._call import Call
from ._claim import Claim, Grant
from ._closing import Closing
from ._connection import Connection
from ._dialer import Settings
from ._errors import ClosedError, HoldfastError, UnavailableError, error_of, lost_error
from ._group_acquire import GroupAcquiring
from ._keeper import Keeper
from ._loop import now
from ._options import Adoption, Params
from ._runtime import Runtime
from ._session import SessionClaim
from ._tokens import Tokens
from ._values import Message
from ._watch import Watches


class Core:
    def __init__(self, runtime: Runtime, settings: Settings) -> None:
        self.runtime = runtime
        self.connection = Connection(runtime, settings, self)
        self._tokens = Tokens(runtime.defer)
        self._keeper: Keeper[Claim] = Keeper(self.connection)
        self._acquires = Acquires(self._keeper, self._tokens)
        self.closing = Closing(self._keeper, self._acquires)
        self.watches = Watches(self.connection)

    # ---- acquiring

    async def acquire(
        self, name: str, params: Params, session: SessionClaim | None, entry: Entry | None
    ) -> Claim:
        if "standby" not in params.fields and "firing" not in params.fields:
            return await self._acquires.acquire(name, params, session, entry)
        claim = await self.closing.unless_closed(
            partial(self._acquires.acquire, name, params, session, entry)
        )
        claim.is_leadership = "standby" in params.fields
        return claim

    async def acquire_all(
        self, names: list[str], params: Params, session: SessionClaim | None, entry: Entry | None
    ) -> list[Claim]:
        return await GroupAcquiring(self._acquires, names, params, session, entry).run()

    async def open_session(self, fields: Message) -> SessionClaim:
        """A session that the caller never gets has no locks, so it can be left to expire."""
        request = {"op": "session.open", "sessionId": next(self._tokens), **fields}
        give_up_at = now() + self.connection.timeout
        while now() < give_up_at:
            call = Call(request, give_up_at)
            response = await self.connection.ask(call)
            if "code" not in response:
                session = SessionClaim(self._keeper, Grant(call, response))
                if session.remaining() >= limits.USABLE_MIN and not self.connection.is_closing:
                    session.start()
                    return session
            elif response["code"] != "session_ended":
                raise error_of(response)
            request = request | {"sessionId": next(self._tokens)}
        raise UnavailableError("The session was opened, but its TTL had passed when the response came")

    async def adopt(self, handle: Adoption, max_hold: float, fields: Message) -> Claim:
        """Exchanges the handle's token for a new one, so that only one adopter wins."""
        token, give_up_at = next(self._tokens), now() + self.connection.timeout
        request: Message = {
            "op": "adopt",
            "name": handle.name,
            "lockToken": handle.token,
            "newLockToken": token,
            **fields,
        }
        if handle.ttl_ms is not None:
            request["ttlMs"] = handle.ttl_ms
        may_hold = False
        try:
            while now() < give_up_at:
                call, response = Call(request, give_up_at), None
                try:
                    response = await self.connection.ask(call)
                finally:
                    may_hold |= call.may_arrive_late(response)
                if response.get("code") == "not_held":
                    raise lost_error(handle.name, "not_held")
                if "code" in response:
                    raise error_of(response)
                may_hold = True
                claim = Claim(self._keeper, Grant(call, response, max_hold))
                if self.connection.is_closing:
                    raise ClosedError
                if claim.remaining() >= limits.USABLE_MIN:
                    claim.start()
                    return claim
            raise UnavailableError("The lock was adopted, but its TTL had passed when the response came")
        except HoldfastError, asyncio.CancelledError:
            # Nobody else knows the new token. If the exchange has not happened, the handle stays valid.
            if may_hold:
                release = {"op": "release", "name": handle.name, "lockToken": token}
                self.connection.abandon(release, (handle.ttl_ms or 0) / 1000)
            raise

    # ---- other calls

    async def query(self, request: Message) -> Message:
        response = await self.connection.ask(Call(request, now() + self.connection.timeout))
        if "code" in response:
            raise error_of(response)
        return response

    # ---- called by the connection

    def linked(self) -> None:
        for claim in self._keeper.held.values():
            claim.linked()

    def started_over(self) -> None:
        # A session comes after its locks, so that all have the same reason.
        for claim in sorted(self._keeper.held.values(), key=lambda claim: isinstance(claim, SessionClaim)):
            claim.lose("not_held")
        self.watches.start_over()

    def release_left(self) -> bool:
        return self._keeper.release_left()

    def tick(self) -> float:
        return self._keeper.tick()

    def late_event(self, message: Message) -> None:
        if message.get("event") == "lost":
            self.event(message)
        elif message.get("event") == "changed":
            self.watches.change(message, is_late=True)

    def event(self, message: Message) -> None:
        event = message.get("event")
        if event == "lost":
            if claim := self._keeper.held.get(message["lockToken"]):
                claim.lose(message["reason"])
        elif event == "changed":
            self.watches.change(message)
        elif event is None and "name" in message:
            self.watches.fail(message)
        elif event is None:
            # A watch that was in place has failed, and the service does not say which.
            self.runtime.log.routine(
                logging.WARNING, f"The service reported an error without a request: {message.get('code')}"
            )
            self.watches.resend_all()
