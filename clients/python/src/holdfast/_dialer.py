"""Finds a server. Each round tries all URLs at once, and the first server that responds is used.

While none responds, the pause between rounds grows. Attempts of earlier rounds stay open, because a
slow network may still complete them.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial

from . import _limits as limits
from ._errors import HoldfastError, UnavailableError
from ._key import Key
from ._link import Address, Link, addresses_of
from ._loop import now
from ._runtime import Runtime, jitter


def backoff(tries: int) -> float:
    """A random pause, so that clients that lost their server together don't return together."""
    return jitter.random() * min(limits.BACKOFF_MAX, limits.BACKOFF * (1 << min(tries, 16)))


@dataclass(frozen=True)
class Settings:
    urls: list[str]
    key: Key
    tls: ssl.SSLContext | None
    timeout: float

    @property
    def patience(self) -> float:
        return max(self.timeout, limits.PATIENCE)


class Dialer:
    def __init__(
        self,
        runtime: Runtime,
        settings: Settings,
        pause_max: Callable[[], float],
        report: Callable[[HoldfastError], None],
    ) -> None:
        self._runtime = runtime
        self._settings = settings
        self._pause_max = pause_max
        self._report = report
        self._was_accepted = False
        # Rounds since a server last worked. The first one begins at once.
        self.tries = 0

    async def find(self, avoided: str) -> Link:
        """Tries until it has a link. Raises if every server rejects this client for good."""
        # Each open attempt with its URL, the oldest first.
        attempts: dict[asyncio.Task[Link], str] = {}
        key_rejected_at = None
        try:
            while True:
                pause = min(backoff(self.tries - 1), self._pause_max()) if self.tries else 0
                self.tries += 1
                link = await self._first(attempts, pause, [])
                if link is not None:
                    return link
                begun = [self._begin(attempts, url, url == avoided) for url in self._settings.urls]
                link = await self._first(attempts, min(limits.SILENCE, self._pause_max()), begun)
                if link is not None:
                    return link
                rejection = self._rejection_of(begun)
                if rejection is None:
                    continue
                if not self._may_get_new_key(rejection, key_rejected_at):
                    raise rejection
                key_rejected_at = key_rejected_at or now()
        finally:
            for attempt in attempts:
                _discard(attempt)

    def _begin(
        self, attempts: dict[asyncio.Task[Link], str], url: str, is_avoided: bool
    ) -> asyncio.Task[Link]:
        earlier = [attempt for attempt, its_url in attempts.items() if its_url == url]
        if len(earlier) >= limits.ATTEMPTS_MAX:
            # The oldest attempt gets all the time there is, so the second oldest is given up.
            _discard(earlier[1])
            del attempts[earlier[1]]
        attempt = asyncio.create_task(self._open(url, limits.AVOID if is_avoided else 0))
        attempts[attempt] = url
        timer = attempt.get_loop().call_later(self._settings.patience, attempt.cancel)
        attempt.add_done_callback(lambda _attempt: timer.cancel())
        return attempt

    async def _open(self, url: str, delay: float) -> Link:
        await asyncio.sleep(delay)
        key = self._settings.key
        token = await key.current(self._runtime)
        try:
            link = await _race(
                url, partial(Link.open, url, token, self._settings.tls, self._runtime.log.for_websockets)
            )
        except HoldfastError as error:
            if error.code == "unauthenticated":
                key.accepted = None
            raise
        key.accepted = token
        return link

    async def _first(
        self, attempts: dict[asyncio.Task[Link], str], seconds: float, begun: list[asyncio.Task[Link]]
    ) -> Link | None:
        """Waits for a link until the time is over, or until all attempts in `begun` have failed."""
        until = now() + seconds
        while now() < until and not (begun and all(attempt not in attempts for attempt in begun)):
            if not attempts:
                await asyncio.sleep(until - now())
                break
            done, _ = await asyncio.wait(attempts, timeout=until - now(), return_when=asyncio.FIRST_COMPLETED)
            for attempt in done:
                del attempts[attempt]
                if attempt.cancelled():
                    continue
                try:
                    link = attempt.result()
                except HoldfastError as error:
                    self._report(error)
                else:
                    self._was_accepted = True
                    return link
        return None

    def _rejection_of(self, begun: list[asyncio.Task[Link]]) -> HoldfastError | None:
        """Returns an error if no attempt of the round leaves hope."""
        errors = [attempt.exception() for attempt in begun if attempt.done() and not attempt.cancelled()]
        if not errors:
            self._report(UnavailableError(f"No response from {', '.join(self._settings.urls)}"))
        final = [error for error in errors if isinstance(error, HoldfastError) and not error.retryable]
        return final[0] if len(final) == len(begun) else None

    def _may_get_new_key(self, rejection: HoldfastError, rejected_at: float | None) -> bool:
        if rejection.code != "unauthenticated" or not self._settings.key.can_change:
            return False
        # Even the first token may have expired on its way.
        return rejected_at is None or (self._was_accepted and now() - rejected_at < limits.NEW_KEY)


async def _race(url: str, open_link: Callable[[Address], Coroutine[None, None, Link]]) -> Link:
    """Races whole handshakes, because the kernel also accepts connections for a frozen server."""
    untried = await addresses_of(url)
    attempts: set[asyncio.Task[Link]] = set()
    try:
        while True:
            if untried:
                attempts.add(asyncio.create_task(open_link(untried.pop(0))))
            done, _ = await asyncio.wait(
                attempts, timeout=limits.NEXT_ADDRESS, return_when=asyncio.FIRST_COMPLETED
            )
            for attempt in done:
                attempts.remove(attempt)
                error = attempt.exception()
                cause = error and error.__cause__
                # An address that refuses the connection must not hide the response of another.
                is_unreachable = isinstance(cause, OSError) and not isinstance(cause, ssl.SSLError)
                if not is_unreachable or not (attempts or untried):
                    return attempt.result()
    finally:
        for attempt in attempts:
            _discard(attempt)


def _discard(attempt: asyncio.Task[Link]) -> None:
    if not attempt.cancel() and not attempt.cancelled() and attempt.exception() is None:
        attempt.result().close()
