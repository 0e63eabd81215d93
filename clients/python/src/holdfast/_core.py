"""The operations of a client, for both interfaces. Everything here runs on the runtime's thread."""

from __future__ import annotations

import asyncio
import logging
import math
import os
from collections.abc import Iterator, Sequence
from itertools import chain

from . import _limits as limits
from ._blocks import Entry
from ._call import Call
from ._claim import Claim, Grant
from ._connection import Connection
from ._dialer import Settings
from ._errors import ClosedError, HoldfastError, UnavailableError, error_of, held_error, lost_error
from ._http import HttpCall
from ._job import in_task, run_all
from ._keeper import Keeper
from ._loop import now
from ._options import Adoption, Terms
from ._runtime import Runtime
from ._session import BoundClaim, SessionClaim, session_ended
from ._values import Message
from ._watch import Watch


def _new_tokens() -> Iterator[str]:
    """128 random bits each. They are read in blocks, because each system call gives up the GIL."""
    while True:
        block = os.urandom(1024).hex()
        yield from (block[at : at + 32] for at in range(0, len(block), 32))


class Core:
    def __init__(self, runtime: Runtime, settings: Settings) -> None:
        self.runtime = runtime
        self.connection = Connection(runtime, settings, self)
        self._settings = settings
        self._tokens = _new_tokens()
        self._closing: asyncio.Task[None] | None = None
        self._keeper: Keeper[Claim] = Keeper(self.connection)
        # By name. The service keeps one watch per name and socket, and its events serve them all.
        self._watches: dict[str, list[Watch]] = {}

    # ---- acquiring

    async def acquire(
        self, name: str, terms: Terms, session: SessionClaim | None, entry: Entry | None
    ) -> Claim:
        """Whether it fails or is cancelled, it releases whatever its token may hold."""
        connection = self.connection
        wait_until = now() + terms.wait if terms.wait > 0 else 0.0
        give_up_at = now() + terms.wait + connection.timeout
        pause = 0.0
        while True:
            request = {"op": "acquire", "name": name, "lockToken": next(self._tokens), **terms.fields}
            call = Call(request, give_up_at, wait_until)
            response = await self._ask_for_grant(call, pause, session)
            if "code" in response:
                pause = _pause_after(call, response)
                continue
            grant = Grant(call, response, max_hold=terms.max_hold)
            claim = Claim(self._keeper, grant) if session is None else BoundClaim(session, grant)
            if claim.remaining() >= limits.USABLE_MIN and not connection.is_closing:
                claim.entry, claim.keep_ms = entry, terms.keep_ms
                claim.start()
                return claim
            # This process or the response was delayed, and another client may hold the lock by now.
            claim.discard()
            if now() >= give_up_at:
                raise UnavailableError("The lock was granted, but its TTL had passed when the response came")
            pause = 0.0

    async def _ask_for_grant(self, call: Call, pause: float, session: SessionClaim | None) -> Message:
        if session is not None:
            if session.remaining() == 0:
                raise ClosedError if self.connection.is_closing else session_ended()
            session.acquires.add(call)
        try:
            response = await self.connection.ask(call, pause)
        except (HoldfastError, asyncio.CancelledError):
            if call.sends > 0:
                self._abandon(call, session)
            raise
        finally:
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

    async def acquire_all(
        self, names: list[str], terms: Terms, session: SessionClaim | None, entry: Entry | None
    ) -> list[Claim]:
        wait_until = now() + terms.wait
        claims: dict[str, Claim] = {}
        try:
            # All clients use JavaScript's order of strings, so no two callers wait for each other.
            for name in sorted(names, key=lambda name: name.encode("utf-16-be")):
                wait = max(0.001, wait_until - now()) if terms.wait > 0 else 0
                claims[name] = await self.acquire(name, terms._replace(wait=wait), session, entry)
            # One lock may have been lost during the wait for another.
            for claim in claims.values():
                if error := claim.error():
                    raise error
        except (UnavailableError, asyncio.CancelledError):
            discard_all(list(claims.values()))
            raise
        except HoldfastError:
            for claim in claims.values():
                claim.keep_ms = 0
                claim.leave()
            await run_all(claim.release for claim in claims.values())
            raise
        return [claims[name] for name in names]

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

    async def adopt(self, handle: Adoption, max_hold: float) -> Claim:
        """If it fails or is cancelled, the handle stays valid."""
        give_up_at = now() + self.connection.timeout
        while True:
            # A late copy of a renewal with a TTL could shorten the lock, so one is sent only if needed.
            grant = await self._renew_adopted(handle, {}, give_up_at)
            # Only the newer of two locks with one token is renewed, so the older one must not be trusted.
            self._supersede(handle.token)
            if handle.ttl_ms not in (None, grant.response["ttlMs"]):
                grant = await self._renew_adopted(handle, {"ttlMs": handle.ttl_ms}, give_up_at)
                self._supersede(handle.token)
            pending_ms = min(handle.pending_ttl_ms, self._keeper.pending_ttls.get(handle.token, math.inf))
            claim = Claim(self._keeper, Grant(grant.call, grant.response, pending_ms, max_hold))
            if claim.remaining() >= limits.USABLE_MIN:
                claim.start()
                return claim
            if now() >= give_up_at:
                raise UnavailableError("The lock was renewed, but its TTL had passed when the response came")

    def _supersede(self, token: str) -> None:
        if earlier := self._keeper.held.get(token):
            earlier.end("not_held")
            earlier.stop()

    async def _renew_adopted(self, handle: Adoption, change: Message, give_up_at: float) -> Grant:
        name, token = handle.name, handle.token
        call = Call({"op": "renew", "name": name, "lockToken": token, **change}, give_up_at)
        call.is_explicit = True
        response = None
        try:
            response = await self.connection.ask(call)
        finally:
            if change and call.may_arrive_late(response):
                self._keeper.add_pending_ttl(token, change["ttlMs"])
        if "code" in response:
            raise lost_error(name, "not_held") if response["code"] == "not_held" else error_of(response)
        if self.connection.is_closing:
            raise ClosedError
        return Grant(call, response)

    # ---- other calls

    async def query(self, request: Message) -> Message:
        response = await self.connection.ask(Call(request, now() + self.connection.timeout))
        if "code" in response:
            raise error_of(response)
        return response

    async def http(self, forced: str | None, query: str) -> Message:
        return await in_task(HttpCall(self.connection, self._settings, forced, query).run)

    def start_watch(self, watch: Watch) -> None:
        self._watches.setdefault(watch.name, []).append(watch)
        self.connection.submit(watch.call)

    def stop_watch(self, watch: Watch) -> None:
        self.connection.forget(watch.call)
        others = [other for other in self._watches.pop(watch.name, []) if other is not watch]
        if not others:
            self.connection.notify({"op": "unwatch", "name": watch.name})
            return
        self._watches[watch.name] = others
        # The request of this watch may have replaced theirs without taking effect.
        self.connection.submit(others[-1].call)

    # ---- closing

    async def close(self, release: bool, grace: float | None) -> None:
        """For an asyncio task."""
        self._closing = self._closing or asyncio.create_task(self._close(release, grace))
        await self._closing

    async def _close(self, release: bool, grace: float | None) -> None:
        give_up_at = now() + ((limits.GRACE if release else 0.0) if grace is None else grace)
        self.connection.begin_closing()
        self.release_left()
        # A session comes after its locks.
        claims = sorted(self._keeper.held.values(), key=lambda claim: isinstance(claim, SessionClaim))
        for claim in claims:
            claim.is_in_grace = claim.end("closed")
        awaited = [claim for claim in claims if grace is not None or claim.is_in_use()]
        while awaited and now() < give_up_at:
            if awaited[-1].is_in_grace:
                await asyncio.sleep(limits.POLL)
            else:
                awaited.pop()
        self.release_left()
        for claim in claims:
            # The end of a session releases all its locks with one request.
            if release and not claim.is_left and not isinstance(claim, BoundClaim):
                claim.discard()
            claim.stop()
        await self.connection.close()

    # ---- called by the connection

    def linked(self) -> None:
        for claim in self._keeper.held.values():
            claim.linked()

    def started_over(self) -> None:
        # A session comes after its locks, so that all have the same reason.
        for claim in sorted(self._keeper.held.values(), key=lambda claim: isinstance(claim, SessionClaim)):
            claim.lose("not_held")
        for watch in chain.from_iterable(self._watches.values()):
            watch.revision = -1

    def release_left(self) -> bool:
        return self._keeper.release_left()

    def tick(self) -> float:
        return self._keeper.tick()

    def late_event(self, message: Message) -> None:
        if message.get("event") == "lost":
            self.event(message)
        elif message.get("event") == "changed":
            for watch in self._watches.get(message["name"], []):
                # Otherwise the new link reports the same change.
                if watch.call.silent_for is not None or watch.call.rejection is not None:
                    watch.change(message)

    def event(self, message: Message) -> None:
        event = message.get("event")
        watches = self._watches.get(message.get("name", ""), [])
        if event == "lost":
            if claim := self._keeper.held.get(message["lockToken"]):
                claim.lose(message["reason"])
        elif event == "changed":
            for watch in watches:
                watch.change(message)
        elif event is None and "name" in message:
            for watch in watches:
                watch.fail(message)
        elif event is None:
            # A watch that was in place has failed, and the service does not say which.
            self.runtime.log.routine(
                logging.WARNING, f"The service reported an error without a request: {message.get('code')}"
            )
            for watches in self._watches.values():
                self.connection.resend_after(watches[-1].call, limits.RETRY_MIN)


def _pause_after(call: Call, response: Message) -> float:
    """Returns the pause before a rejected acquire starts again with a new token, or raises its error."""
    code = response["code"]
    # An earlier copy was granted, and that claim ended before the client heard of it.
    if code == "not_held" and now() < call.give_up_at:
        return limits.BACKOFF
    is_held = code in ("lock_held", "wait_timeout")
    error = held_error(response, call.name, call.wait_until > 0) if is_held else error_of(response)
    # The service ends a long wait that was not continued in time. A full queue may have room later.
    pause = limits.BACKOFF if is_held else min(error.retry_after, limits.BACKOFF_MAX)
    if pause > 0 and now() + pause < call.wait_until:
        return pause
    raise error


async def release_all(claims: Sequence[Claim]) -> None:
    if errors := await run_all(claim.release for claim in claims):
        raise errors[0]


def discard_all(claims: Sequence[Claim]) -> None:
    for claim in claims:
        claim.discard()
