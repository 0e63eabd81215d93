"""Runs one firing of a job once. The acquire names the firing, and the release carries its outcome."""

from __future__ import annotations

import inspect
import math
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from . import _limits as limits
from ._base import BaseClient, Operation, Reported, Wrap, holding, reported
from ._blocks import Entry
from ._call import Call
from ._claim import Claim
from ._errors import BadRequestError, HoldfastError, LockLostError, error_of
from ._held import OneLock
from ._job import Work
from ._loop import now
from ._options import LockOptions, name_of, params_of, seconds_of, string_of
from ._stop import Stop, StoppedError, checked_stop, is_stopped, until_stopped
from ._telemetry import WorkSpan, ending
from ._work import Returned, check_work, is_generator


@dataclass(frozen=True)
class OnceResult[R]:
    """The result of `once`. It is true if this caller has run the work."""

    ran: bool
    """False if another caller has run the firing successfully."""
    value: R | None = None
    """What the work has returned."""

    def __bool__(self) -> bool:
        return self.ran


class _DoneError(HoldfastError):
    """Skips the block of a firing that another caller has run."""

    code = "already_succeeded"


class _Latch:
    """Stays set, because work that has seen the event has stopped, even if the program clears it again."""

    def __init__(self, stop: Stop) -> None:
        self._stop = checked_stop(stop)
        self._was_set = False

    def is_set(self) -> bool:
        if self._stop.is_set():
            self._was_set = True
        return self._was_set


class Firing[R]:
    """The steps around the work, for both interfaces. Its coroutines run on the runtime's thread."""

    def __init__(
        self, client: BaseClient, name: str, key: str, work: object, options: LockOptions, stop: Stop | None
    ) -> None:
        check_work("work", work)
        self._name = name_of(name)
        keep = options.pop("keep", None)
        options.setdefault("wait", math.inf)
        self._params = params_of(client._defaults, options)
        fields = self._params.fields
        if "mode" in fields:
            raise BadRequestError("once needs an exclusive lock, not a shared one or a semaphore")
        fields["firing"] = _key_of(key)
        if keep is not None:
            fields["keepMs"] = round(seconds_of("keep", keep, limits.TTL_MIN, limits.TTL_MAX) * 1000)
        self._stop = None if stop is None else _Latch(stop)
        self._check_stop()
        self._core = client._core()
        self._thread = threading.get_ident()
        self.returned: Returned[R] = Returned()
        self.result: OnceResult[R] = OnceResult(ran=False)
        self._failure: HoldfastError | None = None
        self._span: WorkSpan | None = None

    def turn(self, wrap: Wrap, entry: Entry) -> Operation | Reported:
        """Its result is the job's lock. If the firing is done, it raises an error that `attempt` catches."""
        work: Work[Claim] = partial(self._await_turn, entry)
        if self._stop is not None:
            work = partial(until_stopped, work, self._stop, self._core.runtime.loop)
        operation = holding(self._core, work, wrap, entry=entry, names=[self._name])
        return reported(operation, "firing", [self._name], self._params.fields)

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """Encloses the block of the job's lock, and raises unless the firing is done afterwards."""
        self._span = WorkSpan.start("firing", [self._name], self._params.fields["firing"])
        with ending(self._span):
            yield from self._attempt()

    def _attempt(self) -> Iterator[None]:
        try:
            with self.returned:
                yield
        except _DoneError:
            return
        except StoppedError:
            raise self._cancelled() from None
        except LockLostError as error:
            if is_cancellation(error) and is_stopped(self._stop):
                raise self._cancelled() from error
            # Once the record was tried, a later loss of the job's lock changes nothing.
            if not self.result.ran and self._failure is None:
                raise
        if self._failure is not None:
            if self._span is not None:
                self._span.is_unrecorded = True
            raise self._failure

    def begin(self, lock: OneLock) -> None:
        lock._stop = self._stop
        self._check_stop()

    def succeed(self, lock: OneLock) -> None:
        """Makes the release record a success, or raises if the work was told to stop or has not run."""
        value = self.returned.value
        if inspect.iscoroutine(value):
            value.close()
            raise TypeError("work has returned a coroutine, which has not run: await it, with AsyncHoldfast")
        if is_generator(value):
            raise TypeError("work has returned a generator, which has not run: iterate over it in work")
        lock._check()
        self._check_stop()
        claim = lock._claims[0]
        claim.instead_of_release = partial(self._record_success, claim, value)

    def _check_stop(self) -> None:
        if is_stopped(self._stop):
            raise self._cancelled()

    def _cancelled(self) -> HoldfastError:
        return error_of({"code": "cancelled", "detail": f"The stop event of the job {self._name!r} was set"})

    async def _await_turn(self, entry: Entry) -> Claim:
        try:
            claim = await self._core.acquire(self._name, self._params, None, entry)
        except HoldfastError as error:
            if error.code == "already_succeeded":
                raise _DoneError from None
            raise
        claim.outcome = "failed"
        if self._span is not None:
            self._span.claims = [claim]
        claim.keeper.add_firing(claim, self._thread)
        return claim

    async def _record_success(self, claim: Claim, value: R) -> None:
        """It tries for as long as the job's lock would outlast an outage, also on a client that is closed."""
        connection, claim.outcome = self._core.connection, "succeeded"
        call = Call(claim.release_request(), now() + max(connection.timeout, claim.ttl_ms / 1000))
        try:
            response = await connection.ask(call)
            if "code" in response:
                raise error_of(response)
            self.result = OnceResult(ran=True, value=value)
        except HoldfastError as error:
            message = f"The work of {self._name!r} has succeeded, but may run again"
            self._failure = HoldfastError(f"{message}, because that was not recorded: {error}")
            self._failure.code, self._failure.__cause__ = "not_recorded", error
            if error.retryable:
                connection.abandon(call.request, limits.RELEASE_RETRY)


def is_cancellation(error: BaseException | None) -> bool:
    """Whether a check of a cancelled firing has raised the error."""
    return isinstance(error, LockLostError) and error.reason == "cancelled"


def _key_of(key: object) -> str:
    key = string_of("the key of a firing", key, limits.NAME_BYTES_MAX)
    if not key or re.search("[\x00-\x1f\x7f-\x9f]", key):
        raise BadRequestError("the key of a firing must not be empty or have control characters")
    return key
