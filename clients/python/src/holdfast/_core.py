"""The operations of a client, for both interfaces. Everything here runs on the runtime's thread."""

from __future__ import annotations

import asyncio
import math
import os
from collections.abc import Iterator, Sequence

from . import _limits as limits
from ._claim import Claim
from ._connection import Call, Connection, Outcome, log
from ._dialer import Settings
from ._errors import ClosedError, HoldfastError, UnavailableError, error_of, held_error, lost_error
from ._options import Terms
from ._runtime import Runtime, now
from ._values import LockState, Message, state_of


def _new_tokens() -> Iterator[str]:
    """128 random bits each. They are read in blocks, because each system call gives up the GIL."""
    while True:
        block = os.urandom(1024).hex()
        yield from (block[at : at + 32] for at in range(0, len(block), 32))


class Watch:
    """Keeps only the newest state, so a slow reader needs no memory."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.call = Call({"op": "watch", "name": name}, math.inf)
        self.call.done = self.fail
        self._newest: Message | None = None
        self._revision = -1
        self._error: HoldfastError | None = None
        self._has_news = asyncio.Event()

    def change(self, event: Message) -> None:
        # After a reconnect the state arrives again, perhaps from a server that is slightly behind.
        if event["revision"] >= self._revision:
            self._newest, self._revision = event, event["revision"]
            self._has_news.set()

    def fail(self, outcome: Outcome) -> None:
        self._error = outcome if isinstance(outcome, HoldfastError) else error_of(outcome)
        self._has_news.set()

    async def next(self) -> LockState:
        while self._error is None and self._newest is None:
            self._has_news.clear()
            await self._has_news.wait()
        if self._error is not None:
            raise self._error
        event, self._newest = self._newest, None
        assert event is not None
        return state_of(event)


class Core:
    def __init__(self, runtime: Runtime, settings: Settings) -> None:
        self.runtime = runtime
        self.connection = Connection(runtime, settings, self)
        self._tokens = _new_tokens()
        # By lock token.
        self._held: dict[str, Claim] = {}
        # By name. The service keeps one watch per name and socket, and its events serve them all.
        self._watches: dict[str, list[Watch]] = {}

    # ---- acquiring

    async def acquire(self, name: str, terms: Terms) -> Claim:
        """Whether it fails or is cancelled, it releases whatever its token may hold."""
        connection = self.connection
        wait_until = now() + terms.wait if terms.wait > 0 else 0.0
        give_up_at = now() + terms.wait + connection.timeout
        ttl = terms.fields["ttlMs"] / 1000
        pause = 0.0
        while True:
            token = next(self._tokens)
            call = Call(
                {"op": "acquire", "name": name, "lockToken": token, **terms.fields}, give_up_at, wait_until
            )
            try:
                response = await connection.ask(call, pause)
            except (HoldfastError, asyncio.CancelledError):
                if call.sends > 0:
                    connection.abandon(name, token, ttl)
                raise
            if "code" in response:
                # This request, or an earlier copy that is still on its way, may get the lock.
                if call.sends > 1 or response["status"] >= 500:
                    connection.abandon(name, token, ttl)
                pause = _pause_after(call, response)
                continue
            claim = Claim(connection, self._held, call, response)
            if claim.remaining() >= limits.USABLE_MIN and not connection.is_closing:
                self._held[token] = claim
                return claim
            # This process or the response was delayed, and another client may hold the lock by now.
            claim.discard()
            if now() >= give_up_at:
                raise UnavailableError("The lock was granted, but its TTL had passed when the response came")
            pause = 0.0

    async def acquire_all(self, names: list[str], terms: Terms) -> list[Claim]:
        wait_until = now() + terms.wait
        claims: dict[str, Claim] = {}
        try:
            # All clients use JavaScript's order of strings, so no two callers wait for each other.
            for name in sorted(names, key=lambda name: name.encode("utf-16-be")):
                wait = max(0.001, wait_until - now()) if terms.wait > 0 else 0
                claims[name] = await self.acquire(name, terms._replace(wait=wait))
            # One lock may have been lost during the wait for another.
            for claim in claims.values():
                if error := claim.error():
                    raise error
        except (UnavailableError, asyncio.CancelledError):
            discard_all(list(claims.values()))
            raise
        except HoldfastError:
            for claim in claims.values():
                claim.end("released")
            releases = asyncio.gather(*(claim.release() for claim in claims.values()), return_exceptions=True)
            await asyncio.shield(releases)
            raise
        return [claims[name] for name in names]

    async def adopt(self, renewal: Message) -> Claim:
        """If it fails or is cancelled, the handle stays valid."""
        name, token = renewal["name"], renewal["lockToken"]
        give_up_at = now() + self.connection.timeout
        while True:
            call = Call(renewal, give_up_at)
            response = await self.connection.ask(call)
            if "code" in response:
                raise lost_error(name, "not_held") if response["code"] == "not_held" else error_of(response)
            if self.connection.is_closing:
                raise ClosedError
            claim = Claim(self.connection, self._held, call, response)
            if claim.remaining() >= limits.USABLE_MIN:
                break
            if now() >= give_up_at:
                raise UnavailableError("The lock was renewed, but its TTL had passed when the response came")
        # Only the newer of two locks with one token is renewed, so the older one must not be trusted.
        if earlier := self._held.get(token):
            earlier.end("not_held")
            earlier.tick(now())
        self._held[token] = claim
        return claim

    # ---- reading

    async def query(self, request: Message) -> Message:
        response = await self.connection.ask(Call(request, now() + self.connection.timeout))
        if "code" in response:
            raise error_of(response)
        return response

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

    async def close(self) -> None:
        self.connection.begin_closing()
        for claim in list(self._held.values()):
            claim.end("closed")
            claim.discard()
        await self.connection.close()

    # ---- called by the connection

    def linked(self) -> None:
        # The service reports a loss to the socket that last renewed the claim.
        for claim in self._held.values():
            claim.renew_at = 0.0

    def tick(self) -> float:
        moment = now()
        return min((claim.tick(moment) for claim in list(self._held.values())), default=math.inf)

    def event(self, message: Message) -> None:
        event = message.get("event")
        watches = self._watches.get(message.get("name", ""), [])
        if event == "lost":
            if claim := self._held.get(message["lockToken"]):
                claim.end(message["reason"])
        elif event == "changed":
            for watch in watches:
                watch.change(message)
        elif event is None and "name" in message:
            for watch in watches:
                watch.fail(message)
        elif event is None:
            # A watch that was in place has failed, and the service does not say which.
            log.warning("The service reported an error without a request: %s", message.get("code"))
            for watches in self._watches.values():
                watches[-1].call.resend_at = now() + limits.RETRY_MIN


def _pause_after(call: Call, response: Message) -> float:
    """Returns the pause before a rejected acquire starts again with a new token, or raises its error."""
    code = response["code"]
    # An earlier copy was granted, and that claim ended before the client heard of it.
    if code == "not_held" and now() < call.give_up_at:
        return limits.BACKOFF
    is_held = code in ("lock_held", "wait_timeout")
    error = held_error(response, call.request["name"], call.wait_until > 0) if is_held else error_of(response)
    # The service ends a long wait that was not continued in time. A full queue may have room later.
    pause = limits.BACKOFF if is_held else min(error.retry_after, limits.BACKOFF_MAX)
    if pause > 0 and now() + pause < call.wait_until:
        return pause
    raise error


async def release_all(claims: Sequence[Claim]) -> None:
    if len(claims) == 1:
        await claims[0].release()
        return
    for result in await asyncio.gather(*(claim.release() for claim in claims), return_exceptions=True):
        if result is not None:
            raise result


def discard_all(claims: Sequence[Claim]) -> None:
    for claim in claims:
        claim.discard()
