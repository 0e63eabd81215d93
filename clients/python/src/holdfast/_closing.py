"""Closes a client. It signals the loss of a lock, but never shortens it. It runs on the runtime's thread.

    elections and standbys end -> the running firings finish -> calls fail, and locks signal their loss
      -> holders release -> locks outside blocks get a last renewal -> the last lock ends -> disconnected

One grace period covers the waits for firings and for holders. When it ends, `close` returns, and the
remaining steps follow in the background.
"""

from __future__ import annotations

import asyncio

from . import _limits as limits
from ._acquires import Acquires
from ._claim import Claim
from ._errors import ClosedError
from ._job import Job, Work
from ._keeper import Keeper
from ._loop import now
from ._session import BoundClaim, SessionClaim


class Closing:
    def __init__(self, keeper: Keeper[Claim], acquires: Acquires) -> None:
        self._keeper = keeper
        self._acquires = acquires
        self._connection = keeper.connection
        self._runtime = keeper.connection.runtime
        # The acquires of leaderships and firings.
        self._standbys: set[Job[Claim]] = set()
        # The sessions that end with their last lock. One without locks may be used by another process.
        self._sessions: list[SessionClaim] = []
        self._give_up_at = 0.0
        self._waits_for_firings = True
        self._steps: asyncio.Task[None] | None = None
        self._lingering: asyncio.Task[None] | None = None

    def is_deferred(self) -> bool:
        """Whether a running firing keeps the client open. Any thread may call it."""
        return self._waits_for_firings and bool(self._keeper.firings)

    async def unless_closed(self, acquire: Work[Claim]) -> Claim:
        """For a job. Lets a close end the acquire of a leadership or firing before the other calls."""
        if self._steps is not None:
            raise ClosedError
        job = Job(acquire, undo=lambda _result: None)
        try:
            self._standbys.add(job)
            return await job.run(if_abandoned=ClosedError)
        finally:
            self._standbys.discard(job)

    async def close(
        self, release: bool, release_locks: bool, grace: float | None, blocked_thread: int | None
    ) -> None:
        """For an asyncio task. A firing on `blocked_thread` can't end before this call has."""
        if self._steps is None:
            self._give_up_at = now() + ((limits.GRACE if release else 0.0) if grace is None else grace)
            self._waits_for_firings = release
            awaits_all = not release_locks or grace is not None
            self._steps = asyncio.create_task(self._close(release, release_locks, awaits_all))
            self._end_elections()
        firings = self._keeper.firings
        while self.is_deferred() and now() < self._give_up_at:
            if all(thread == blocked_thread for thread in firings.values()):
                break
            await asyncio.sleep(limits.POLL)
        if self.is_deferred():
            await self._connection.flush()
        if not self.is_deferred():
            await self._steps
            return
        for claim in firings:
            self._runtime.log.warning(
                f"The client has closed while the job {claim.name!r} is still running. "
                "If the process exits first, its firing can run again"
            )

    def _end_elections(self) -> None:
        for job in list(self._standbys):
            job.abandon()
        self._keeper.release_left()
        for claim in [claim for claim in self._keeper.held.values() if claim.is_leadership]:
            claim.is_in_grace = claim.end("closed")

    async def _close(self, release: bool, release_locks: bool, awaits_all: bool) -> None:
        keeper = self._keeper
        if self.is_deferred():
            await keeper.has_no_firings.wait()
        self._connection.begin_closing()
        self._acquires.close()
        keeper.release_left()
        # A session comes after its locks.
        claims = sorted(keeper.held.values(), key=lambda claim: isinstance(claim, SessionClaim))
        if release:
            sessions = [claim for claim in claims if isinstance(claim, SessionClaim)]
            self._sessions = [session for session in sessions if session.claims and not session.is_in_block()]
        for claim in claims:
            claim.is_in_grace = claim.is_in_grace or claim.end("closed")
        await self._await_holders([claim for claim in claims if awaits_all or claim.is_in_block()])
        claims = [claim for claim in claims if claim.is_in_grace]
        if not release:
            for claim in claims:
                claim.stop()
        elif release_locks:
            _release_left_over(claims)
        if not keeper.finishing and not any(claim.is_in_grace for claim in claims):
            await self._connection.close()
            return
        renewed = _leave_to_expire([claim for claim in claims if not isinstance(claim, BoundClaim)])
        self._lingering = self._runtime.spawn(self._linger(renewed))
        await self._connection.flush()
        self._warn_of_left_over(claims)

    async def _await_holders(self, awaited: list[Claim]) -> None:
        while (awaited or self._keeper.finishing) and now() < self._give_up_at:
            if not awaited or awaited[-1].is_in_grace:
                await asyncio.sleep(limits.POLL)
                self._end_empty_sessions()
            else:
                awaited.pop()
        self._keeper.release_left()
        self._end_empty_sessions()

    async def _linger(self, renewed: list[Claim]) -> None:
        """Stays connected until the last lock is released or has expired."""
        while self._keeper.held or self._keeper.finishing:
            await asyncio.sleep(limits.TICK)
            self._end_empty_sessions()
            renewed = _leave_to_expire(renewed)
        await self._connection.close()

    def _end_empty_sessions(self) -> None:
        self._sessions = [session for session in self._sessions if session.is_in_grace]
        for session in self._sessions:
            if not session.claims and session.time_to_keep() > 0:
                session.discard()

    def _warn_of_left_over(self, claims: list[Claim]) -> None:
        names = [
            repr(claim.name) if claim.name else "a session"
            for claim in claims
            if claim.is_in_grace
            and not claim.is_in_block()
            and not (isinstance(claim, SessionClaim) and claim.claims)
        ]
        if names:
            more = len(names) - limits.LOGGED_NAMES_MAX
            shown = ", ".join(names[: limits.LOGGED_NAMES_MAX]) + (f" and {more} more" if more > 0 else "")
            self._runtime.log.warning(
                f"The client has closed, and these locks are left to expire: {shown}. "
                "Release them first, or close with release_locks=True"
            )


def _has_block(claim: Claim) -> bool:
    """Whether the client runs work under the claim, or under one in this session."""
    members = claim.claims if isinstance(claim, SessionClaim) else ()
    return claim.is_in_block() or any(member.is_in_block() for member in members)


def _leave_to_expire(renewers: list[Claim]) -> list[Claim]:
    """Renews these for the last time. Returns those that a block still needs."""
    needed = []
    for claim in renewers:
        if claim.is_in_grace and _has_block(claim):
            needed.append(claim)
        elif claim.is_in_grace:
            claim.renew_last()
    return needed


def _release_left_over(claims: list[Claim]) -> None:
    """Each session must come after its locks."""
    needed = {claim for claim in claims if _has_block(claim)}
    for claim in claims:
        if claim in needed:
            continue
        # The end of a session releases all its locks with one request, but starts their lock delays.
        if isinstance(claim, BoundClaim) and not claim.has_lock_delay and claim.session not in needed:
            claim.stop()
        else:
            claim.discard()
