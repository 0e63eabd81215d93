"""Closes a client without handing on a lock whose work still runs. It runs on the runtime's thread.

    elections and standbys end -> the running firings finish -> calls fail, and locks signal their loss
      -> holders release -> unused locks are released -> the last lock in use is released -> disconnected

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

    async def close(self, release: bool, grace: float | None, blocked_thread: int | None) -> None:
        """For an asyncio task. A firing on `blocked_thread` can't end before this call has."""
        if self._steps is None:
            self._give_up_at = now() + ((limits.GRACE if release else 0.0) if grace is None else grace)
            self._waits_for_firings = release
            self._keeper.is_closing = True
            self._steps = asyncio.create_task(self._close(release, awaits_all=grace is not None))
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

    async def _close(self, release: bool, awaits_all: bool) -> None:
        keeper = self._keeper
        if self.is_deferred():
            await keeper.has_no_firings.wait()
        self._connection.begin_closing()
        self._acquires.close()
        keeper.release_left()
        # A session comes after its locks.
        claims = sorted(keeper.held.values(), key=lambda claim: isinstance(claim, SessionClaim))
        for claim in claims:
            claim.is_in_grace = claim.is_in_grace or claim.end("closed")
        awaited = [claim for claim in claims if awaits_all or claim.is_in_use()]
        while (awaited or keeper.finishing) and now() < self._give_up_at:
            if not awaited or awaited[-1].is_in_grace:
                await asyncio.sleep(limits.POLL)
            else:
                awaited.pop()
        keeper.release_left()
        needed = {claim for claim in claims if release and claim.is_in_grace and claim.is_in_use()}
        # These sessions last only for as long as one of their locks is in use.
        sessions = {claim.session for claim in needed if isinstance(claim, BoundClaim)} - needed
        for claim in claims:
            if claim in needed or claim in sessions:
                continue
            # The end of a session releases all its locks with one request, but starts their lock delays.
            is_covered = (
                isinstance(claim, BoundClaim) and not claim.has_lock_delay and claim.session not in sessions
            )
            if release and not claim.is_left and not is_covered:
                claim.discard()
            claim.stop()
        if needed or self._keeper.finishing:
            self._lingering = self._runtime.spawn(self._linger(sessions))
            await self._connection.flush()
        else:
            await self._connection.close()

    async def _linger(self, sessions: set[SessionClaim]) -> None:
        """Stays connected until the holders of the locks in use have released or lost them."""
        while self._keeper.held or self._keeper.finishing:
            await asyncio.sleep(limits.TICK)
            for session in [session for session in sessions if not session.claims]:
                sessions.remove(session)
                session.discard()
        await self._connection.close()
