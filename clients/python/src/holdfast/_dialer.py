"""Finds a server. Each round tries all URLs at once, and one of the first to respond is chosen.

While none responds, the pause between rounds grows. Attempts of earlier rounds stay open, because a
slow network may still complete them.
"""

from __future__ import annotations

import asyncio
import ssl
from collections import Counter
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial

from . import _limits as limits
from ._choice import Candidate, choice_at, choose, least_loaded
from ._cluster import Cluster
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
    cluster_id: str | None
    early_release: bool = True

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
        started_over: Callable[[], None],
        restored: Callable[[], None],
    ) -> None:
        self.cluster = Cluster(settings.urls, settings.cluster_id, runtime.log.warning, restored)
        self._runtime = runtime
        self._settings = settings
        self._pause_max = pause_max
        self._report = report
        self._started_over = started_over
        self._was_accepted = False
        # By URL: when the client last left the server because it could not serve.
        self._left_at: dict[str, float] = {}
        # By URL: how many addresses of its host name an attempt passes over at first.
        self._turns: Counter[str] = Counter()
        # The last choice of one search only, so that a rolling restart crowds no server.
        self.draining_url = ""
        # Whether the current round has found a process that may belong to the cluster.
        self._found_busy_server = False
        # Rounds since a server last worked. The first one begins at once.
        self.tries = 0

    def avoid(self, url: str) -> None:
        """Makes a server that can't serve the last choice for a while."""
        self._left_at[url] = now()
        self._turns[url] += 1
        self.tries = 0

    def end_avoidance(self) -> bool:
        """Returns whether a server has been avoided for long enough, and is an ordinary choice again."""
        over = [url for url, left_at in self._left_at.items() if now() - left_at >= limits.AVOID_FOR]
        for url in over:
            del self._left_at[url]
        return bool(over)

    async def find(self, preferred_url: str) -> Link:
        """Tries until it has a link. Raises if every server rejects this client for good."""
        # Each open attempt with its URL, the oldest first.
        attempts: dict[asyncio.Task[Link], str] = {}
        # By URL: the links that wait for the choice.
        opened: dict[str, Link] = {}
        key_rejected_at = None
        self.end_avoidance()
        try:
            while not opened:
                pause = min(backoff(self.tries - 1), self._pause_max()) if self.tries else 0
                self.tries += 1
                await self._collect(attempts, opened, pause, [])
                rejection = None if opened else await self._run_round(attempts, opened)
                if rejection is not None:
                    if not self._may_get_new_key(rejection, key_rejected_at):
                        raise rejection
                    key_rejected_at = key_rejected_at or now()
            self._was_accepted = True
            return opened.pop(choose(self._candidates(opened), preferred_url).url)
        finally:
            self.cluster.pause()
            self.draining_url = ""
            _discard_all(attempts, opened)

    async def find_less_loaded(self, current: Link, below: float) -> Link | None:
        """Runs one round. Its failures are no news, because the current link works."""
        attempts: dict[asyncio.Task[Link], str] = {}
        opened: dict[str, Link] = {}
        self.end_avoidance()
        self._turns[current.url] += 1
        try:
            await self._collect(attempts, opened, limits.SILENCE, self._begin_all(attempts), is_quiet=True)
            self.cluster.found()
            link = least_loaded(self._candidates(opened), current.region, below)
            return link and opened.pop(link.url)
        finally:
            _discard_all(attempts, opened)

    async def _run_round(
        self, attempts: dict[asyncio.Task[Link], str], opened: dict[str, Link]
    ) -> HoldfastError | None:
        """Returns an error if no attempt of the round leaves hope."""
        self._found_busy_server = False
        begun = self._begin_all(attempts)
        await self._collect(attempts, opened, min(limits.SILENCE, self._pause_max()), begun)
        if opened:
            return None
        if not self._found_busy_server and self.cluster.missed():
            self.tries = 0
            self._started_over()
        return self._rejection_of(begun)

    def _begin_all(self, attempts: dict[asyncio.Task[Link], str]) -> list[asyncio.Task[Link]]:
        # The attempts that begin first tend to open first, so the clients must not all begin with the same.
        urls = jitter.sample(self._settings.urls, len(self._settings.urls))
        return [self._begin(attempts, url) for url in urls]

    def _begin(self, attempts: dict[asyncio.Task[Link], str], url: str) -> asyncio.Task[Link]:
        earlier = [attempt for attempt, its_url in attempts.items() if its_url == url]
        if len(earlier) >= limits.ATTEMPTS_MAX:
            # The oldest attempt gets all the time there is, so the second oldest is given up.
            _discard(earlier[1])
            del attempts[earlier[1]]
        attempt = asyncio.create_task(self._open(url))
        attempts[attempt] = url
        timer = attempt.get_loop().call_later(self._settings.patience, attempt.cancel)
        attempt.add_done_callback(lambda _attempt: timer.cancel())
        return attempt

    async def _open(self, url: str) -> Link:
        key = self._settings.key
        token = await key.current(self._runtime)
        open_link = partial(Link.open, self._runtime, url, token, self._settings.tls)
        try:
            link = await _race(url, self._turns[url], open_link)
        except HoldfastError as error:
            if error.code == "unauthenticated":
                key.rejected(error)
            # A process that is starting, stopping or not ready may belong to the client's cluster.
            if error.retryable and error.code != "unavailable":
                self._found_busy_server = True
                self.cluster.found()
            raise
        key.accepted = token
        if mismatch := self.cluster.mismatch(link):
            link.close()
            self._turns[url] += 1
            raise mismatch
        return link

    async def _collect(
        self,
        attempts: dict[asyncio.Task[Link], str],
        opened: dict[str, Link],
        seconds: float,
        begun: list[asyncio.Task[Link]],
        is_quiet: bool = False,
    ) -> None:
        """Waits until it is time to choose, the time is over, or all attempts in `begun` have failed."""
        until = now() + seconds
        has_choice = False
        while now() < until and (has_choice or not begun or any(attempt in attempts for attempt in begun)):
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
                    # An address that fails is no news while another one works.
                    if not opened and not is_quiet:
                        self._report(error)
                else:
                    if opened.setdefault(link.url, link) is not link:
                        link.close()
            if has_choice := bool(opened) and self.cluster.accepts_any(opened.values()):
                voters = 0 if self.cluster.id else len(self._settings.urls)
                is_complete = all(url in opened for url in attempts.values())
                until = 0 if is_complete else choice_at(self._candidates(opened), voters)
        self._close_unfit(opened, has_choice)

    def _close_unfit(self, opened: dict[str, Link], has_choice: bool) -> None:
        """Leaves only the links to the newest copy of the client's cluster."""
        if has_choice:
            self.cluster.decide(self._links_of(opened))
        elif opened and self.cluster.doubt:
            self._report(self.cluster.doubt)
        for link in list(opened.values()):
            if not has_choice or self.cluster.mismatch(link):
                opened.pop(link.url).close()

    def _links_of(self, opened: dict[str, Link]) -> list[Link]:
        return [opened[url] for url in self._settings.urls if url in opened]

    def _candidates(self, opened: dict[str, Link]) -> list[Candidate]:
        left_at = self._left_at | {self.draining_url: now()}
        return [Candidate(link, left_at.get(link.url)) for link in self._links_of(opened)]

    def _rejection_of(self, begun: list[asyncio.Task[Link]]) -> HoldfastError | None:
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


async def _race(url: str, turn: int, open_link: Callable[[Address], Coroutine[None, None, Link]]) -> Link:
    """Races whole handshakes, because the kernel also accepts connections for a frozen server."""
    addresses = await addresses_of(url)
    first = turn % len(addresses)
    untried = addresses[first:] + addresses[:first]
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


def _discard_all(attempts: dict[asyncio.Task[Link], str], opened: dict[str, Link]) -> None:
    for attempt in attempts:
        _discard(attempt)
    for link in opened.values():
        link.close()


def _discard(attempt: asyncio.Task[Link]) -> None:
    if not attempt.cancel() and not attempt.cancelled() and attempt.exception() is None:
        attempt.result().close()
