"""Runs one firing of a job once, with two ordinary locks: the job's lock, and the firing's marker.

Only a success acquires the marker, and nothing releases it. So a marker that is held proves a success,
whoever checks or dies. It is acquired before the job's lock is released, so the next holder sees it.
"""

from __future__ import annotations

import hashlib
import math
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any, Generic, Literal, TypeVar

from . import _limits as limits
from ._base import BaseClient, Operation, Wrap, holding
from ._blocks import Entry
from ._call import Call
from ._claim import Claim
from ._errors import BadRequestError, HoldfastError, LockHeldError, LockLostError, error_of
from ._held import OneLock
from ._job import Job, Pending
from ._loop import now
from ._options import LockOptions, name_of, params_of, seconds_of, string_of
from ._watch import Watch

R = TypeVar("R")

_SEPARATOR = "#once"


@dataclass(frozen=True)
class OnceResult(Generic[R]):
    """The result of `once`. It is true if this caller has run the work."""

    ran: bool
    """False if another caller has run the firing successfully."""
    value: R | None = None
    """What the work has returned."""

    def __bool__(self) -> bool:
        return self.ran


def marker_of(name: str, key: object) -> str:
    """It must give the same name as the other clients: see "Once per firing" in docs/internals/clients.md."""
    if _SEPARATOR in name:
        raise BadRequestError(f"the name of a job must not contain {_SEPARATOR!r}")
    key = string_of("the key of a firing", key, limits.NAME_BYTES_MAX)
    if not key or re.search("[\x00-\x1f\x7f-\x9f]", key):
        raise BadRequestError("the key of a firing must not be empty or have control characters")
    usual = f"{name}{_SEPARATOR}={key}"
    # A colon in the key would turn such a name into that of a place.
    may_change_place = name.startswith("@") and ":" not in name
    if len(usual.encode()) <= limits.NAME_BYTES_MAX and not may_change_place:
        return usual
    tail = f"{_SEPARATOR}~{hashlib.sha256(usual.encode()).hexdigest()}"
    return name.encode()[: limits.NAME_BYTES_MAX - len(tail)].decode(errors="ignore") + tail


class _DoneError(Exception):
    """Skips the block of a firing that another caller has run."""


class Firing(Generic[R]):
    """The steps around the work, for both interfaces. Its coroutines run on the runtime's thread."""

    def __init__(self, client: BaseClient, name: str, key: str, work: object, options: LockOptions) -> None:
        if not callable(work):
            raise TypeError(f"work must be a function that takes the lock, not of type {type(work).__name__}")
        self._name = name_of(name)
        self._marker = marker_of(self._name, key)
        self._keep = seconds_of("keep", options.pop("keep", limits.TTL_MAX), limits.TTL_MIN, limits.TTL_MAX)
        options.setdefault("wait", math.inf)
        self._params = params_of(client._defaults, options)
        if "mode" in self._params.fields:
            raise BadRequestError("once needs an exclusive lock, not a shared one or a semaphore")
        self._core = client._core()
        self._wait_until = now() + self._params.wait
        self.result: OnceResult[R] = OnceResult(ran=False)
        self._failure: HoldfastError | None = None

    def turn(self, wrap: Wrap, entry: Entry) -> Operation:
        """Its result is the job's lock. If the firing is done, it raises an error that `attempt` catches."""
        return holding(self._core, partial(self._await_turn, entry), wrap, entry=entry, names=[self._name])

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """Encloses the block of the job's lock, and raises unless the firing is done afterwards."""
        try:
            yield
        except _DoneError:
            return
        except LockLostError:
            # Once the record was tried, a later loss of the job's lock changes nothing.
            if not self.result.ran and self._failure is None:
                raise
        if self._failure is not None:
            raise self._failure

    def succeeded(self, lock: OneLock, value: R) -> None:
        """Makes the record a part of the release, so that no interrupt or cancellation can separate them."""
        claim = lock._claims[0]
        claim.before_release = partial(self._record_success, claim.ttl_ms / 1000, value)
        if claim.ended in ("released", "detached"):
            lock.assert_held()

    async def _await_turn(self, entry: Entry) -> Claim:
        while await self._read() != "done":
            if (claim := await self._acquire_unless_done(entry)) is None:
                continue
            try:
                state = await self._read()
            except BaseException:
                claim.discard()
                raise
            if state == "open" and claim.remaining() > 0:
                return claim
            claim.discard()
            if state == "done":
                break
        raise _DoneError

    def _wait_left(self) -> float:
        return max(0.0, self._wait_until - now())

    async def _read(self) -> Literal["done", "open", "unknown"]:
        """An outage is no error while the wait lasts."""
        try:
            marker = await self._core.query({"op": "get", "name": self._marker})
        except HoldfastError as error:
            if error.retryable and self._wait_left() > 0:
                return "unknown"
            raise
        return "done" if marker["held"] else "open"

    async def _acquire_unless_done(self, entry: Entry) -> Claim | None:
        """Leaves the queue when the marker appears, because another firing may be ahead in it."""
        params, watch = self._params._replace(wait=self._wait_left()), Watch(self._marker)
        ended: list[Job[Any]] = []
        woken: Pending[None] = Pending()

        def end(job: Job[Any]) -> None:
            ended.append(job)
            # Not at once, because the connection is in the middle of a response.
            self._core.runtime.loop.call_soon(woken.resolve, None)

        async def until_done() -> None:
            while not (await watch.next()).held:
                pass

        acquire = partial(self._core.acquire, self._name, params, None, entry)
        acquiring: Job[Claim] = Job(acquire, Claim.discard, lambda: end(acquiring))
        # The watch only shortens the wait. If it fails, the caller finds the marker when its turn comes.
        watching: Job[None] = Job(
            until_done, lambda _: None, lambda: None if watching.error else end(watching)
        )
        try:
            acquiring.start()
            if params.wait > 0:
                self._core.watches.start(watch)
                watching.start()
            await woken
        except BaseException:
            acquiring.abandon()
            raise
        finally:
            watching.abandon()
            self._core.watches.stop(watch)
        if acquiring not in ended:
            acquiring.abandon()
            return None
        if isinstance(acquiring.error, LockHeldError) and await self._read() == "done":
            return None
        return acquiring.result()

    async def _record_success(self, ttl: float, value: R) -> None:
        """Acquires the marker, also on a client that is closing.

        It tries for as long as the job's lock would outlast an outage. Unlike other acquires it is never
        withdrawn, because a late copy is still true.
        """
        connection = self._core.connection
        request = {"op": "acquire", "name": self._marker, "lockToken": os.urandom(16).hex()}
        owner = {"owner": self._params.fields["owner"]} if "owner" in self._params.fields else {}
        call = Call(
            request | owner | {"ttlMs": round(self._keep * 1000)}, now() + max(connection.timeout, ttl)
        )
        call.is_final = True
        try:
            response = await connection.ask(call)
            # With `lock_held`, another caller has recorded a success. With `not_held`, an earlier copy has.
            if response.get("code") not in (None, "lock_held", "not_held"):
                raise error_of(response)
            self.result = OnceResult(ran=True, value=value)
        except HoldfastError as error:
            message = f"The work of {self._name!r} has succeeded, but may run again"
            self._failure = HoldfastError(f"{message}, because that was not recorded: {error}")
            self._failure.code, self._failure.__cause__ = "not_recorded", error
