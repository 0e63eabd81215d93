"""Acquires several locks or none, with the algorithm that docs/internals/clients.md describes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial

from . import _limits as limits
from ._acquires import Acquires
from ._blocks import Entry
from ._call import CUT_OFF, THROTTLED
from ._claim import Claim
from ._errors import HoldfastError, LockHeldError, UnavailableError
from ._job import Work, run_all
from ._loop import now
from ._options import Params
from ._runtime import jitter
from ._session import SessionClaim


class GroupAcquiring:
    """Locks are identified by their index among the sorted names."""

    def __init__(
        self,
        acquires: Acquires,
        names: list[str],
        params: Params,
        session: SessionClaim | None,
        entry: Entry | None,
    ) -> None:
        self._acquires = acquires
        self._given = names
        # All clients use JavaScript's order of strings, so no two callers wait for each other.
        self._names = sorted(names, key=lambda name: name.encode("utf-16-be"))
        self._params = params
        self._session = session
        self._entry = entry
        self._wait_until = now() + params.wait
        self._claims: dict[int, Claim] = {}

    async def run(self) -> list[Claim]:
        try:
            await (self._with_wait() if self._params.wait > 0 else self._without_wait())
            # One lock may have been lost during the wait for another.
            for claim in self._claims.values():
                if error := claim.error():
                    raise error
        except BaseException as failure:
            # During an outage, waiting for the releases would cost a second timeout.
            if isinstance(failure, HoldfastError) and failure.code not in CUT_OFF:
                with suppress(HoldfastError):
                    await self._release(list(self._claims))
            elif isinstance(failure, Exception | asyncio.CancelledError):
                for claim in self._claims.values():
                    claim.discard()
            raise
        by_name = {claim.name: claim for claim in self._claims.values()}
        for claim in by_name.values():
            claim.keep_ms = self._params.keep_ms
        return [by_name[name] for name in self._given]

    async def _with_wait(self) -> None:
        """It waits for a lock only while it holds exactly those that sort before it."""
        count = width = len(self._names)
        await self._acquire(0)
        while batch := range(len(self._claims), min(count, len(self._claims) + width)):
            width *= 2
            if len(batch) == 1:
                await self._acquire(batch[0])
            elif rejected := await self._request(batch):
                lead, error = rejected
                is_throttled = error.code in THROTTLED
                may_pass = self._waits_out(error) or (error.retry_after > 0 and now() < self._wait_until)
                if not (is_throttled or may_pass or isinstance(error, LockHeldError)):
                    raise error
                try:
                    await self._release(range(lead, batch.stop))
                except HoldfastError as failure:
                    # The releases go on in the background.
                    if not self._waits_out(failure):
                        raise
                await self._acquire(lead)
                # Larger batches would use up the capacity that the program's other calls need.
                width = 2 if is_throttled else limits.GROUP_WIDTH_AFTER_CONFLICT

    def _waits_out(self, error: HoldfastError) -> bool:
        """Whether the error is an outage that may end during the wait."""
        return error.code in CUT_OFF and now() < self._wait_until

    async def _without_wait(self) -> None:
        """It gives up on a rejection that it gets while it holds nothing, so one of two callers succeeds."""
        give_up_at = now() + self._acquires.connection.timeout
        conflicts = 0
        await self._acquire(0)
        while rejected := await self._request_missing():
            lead, error = rejected
            conflicts += 1
            is_over = conflicts == limits.GROUP_CONFLICTS_MAX or now() >= give_up_at
            if is_over or not isinstance(error, LockHeldError):
                raise error
            await self._release(list(self._claims))
            if conflicts > 1:
                longest = min(limits.GROUP_PAUSE * 2 ** (conflicts - 2), limits.GROUP_PAUSE_MAX)
                await self._acquires.pause(longest * jitter.random(), self._session)
            await self._acquire(lead)

    async def _request_missing(self) -> tuple[int, HoldfastError] | None:
        """After a throttled batch, one acquire alone is retried, and the batches grow again."""
        start = 0
        count = width = len(self._names)
        while batch := range(start, min(count, start + width)):
            rejected = await self._request(batch)
            if rejected is None:
                start, width = batch.stop, 2 * width
            elif rejected[1].code in THROTTLED and len(batch) > 1:
                start, width = rejected[0], 1
            else:
                return rejected
        return None

    async def _request(self, batch: range) -> tuple[int, HoldfastError] | None:
        """Requests the missing locks of the batch at once. Returns the first that was rejected."""
        errors: dict[int, HoldfastError] = {}

        async def request(index: int) -> None:
            try:
                await self._acquire(index, is_pipelined=len(batch) > 1)
            except HoldfastError as error:
                errors[index] = error

        def requests() -> Iterator[Work[None]]:
            for index in batch:
                if errors:
                    return
                if index not in self._claims:
                    yield partial(request, index)

        await run_all(requests(), is_cancellable=True)
        for error in errors.values():
            if isinstance(error, UnavailableError) and not self._waits_out(error):
                raise error
        return min(errors.items(), default=None)

    async def _acquire(self, index: int, is_pipelined: bool = False) -> None:
        wait = max(0.001, self._wait_until - now()) if self._params.wait > 0 and not is_pipelined else 0
        # Only a complete group is kept after its release.
        params = self._params._replace(wait=wait, keep_ms=0)
        self._claims[index] = await self._acquires.acquire(
            self._names[index], params, self._session, self._entry, is_pipelined
        )

    async def _release(self, indexes: Iterable[int]) -> None:
        claims = [self._claims.pop(index) for index in indexes if index in self._claims]
        for claim in claims:
            claim.leave()
        await release_all(claims)


async def release_all(claims: Sequence[Claim]) -> None:
    """The claims have been left, so after a cancellation the ticks release the rest."""
    await run_all(claim.release for claim in claims)
