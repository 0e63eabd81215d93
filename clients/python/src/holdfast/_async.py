"""The asyncio interface."""

from __future__ import annotations

import asyncio
import inspect
import math
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping
from contextvars import ContextVar
from functools import cached_property, partial, wraps
from typing import TYPE_CHECKING, Any, Literal, Self, Unpack, overload

from . import _limits as limits
from ._base import Acquirer, BaseClient, check_not_decorated, for_election, inherited_watch, nothing_to_undo
from ._blocks import Blocks, Entry, Exit
from ._claim import Claim
from ._core import Core
from ._errors import HoldfastError, LockHeldError, LockLostError
from ._held import BaseSession, EndFlag, Held, LossFlag, OneLock
from ._loop import settle
from ._mailbox import callers_mailbox
from ._naming import Naming, namer_of
from ._once import Firing, OnceResult, is_cancellation
from ._options import LockOptions, Seconds, name_of, names_of
from ._stop import Stop, StoppedError, is_stopped, with_stop
from ._telemetry import WorkSpan, ending
from ._values import Handle, LockState, state_of
from ._watch import Watch
from ._work import Returned, check_decorated, check_work

_LOSS = "The lock was lost"


def _cancel_requests() -> int:
    """How often the current task was cancelled."""
    task = asyncio.current_task()
    return task.cancelling() if task else 0


class _WorkEnd(asyncio.Future[None]):
    """Passes the cancellation of the task that awaits it on to the work, within the call of `cancel`.

    `asyncio.run` cancels both tasks at its end. The work sees these as one only if it doesn't run in between.
    """

    def __init__(self, work: asyncio.Future[None], cancelled: asyncio.Event) -> None:
        super().__init__()
        self._work = work
        self._was_cancelled = cancelled
        work.add_done_callback(lambda _work: settle(self, None))

    def cancel(self, msg: Any | None = None) -> bool:
        if not self.done():
            self._was_cancelled.set()
            self._work.cancel(msg)
        return super().cancel(msg)


async def _in_own_task(work: Awaitable[None], cancelled: asyncio.Event) -> None:
    """Passes the first cancellation on to the work, awaits its end, and raises it even if the work caught it.

    Timeouts and task groups inside the work also use cancellations, but those stay in its task.
    """
    task, cancellation = asyncio.ensure_future(work), None
    while not task.done():
        try:
            await (_WorkEnd(task, cancelled) if cancellation is None else asyncio.wait([task]))
        except asyncio.CancelledError as caught:
            # anyio cancels in every turn of the loop, so only the first and the last are kept.
            caught.__context__ = cancellation and (cancellation.__context__ or cancellation)
            cancellation = caught
    if cancellation is None and not task.cancelled():
        return task.result()
    # Threads of the work may outlast its task.
    cancelled.set()
    failure = None if task.cancelled() else task.exception()
    if cancellation is not None and (failure is None or is_cancellation(failure)):
        raise cancellation
    return task.result()


class _LostEvent(LossFlag, asyncio.Event):
    async def wait(self) -> Literal[True]:
        """Unlike a plain event, it is not bound to one loop."""
        mailbox = callers_mailbox()
        woken: asyncio.Future[None] = mailbox.loop.create_future()
        with self._waking(partial(mailbox.post, partial(settle, woken, None))):
            while True:
                seconds = self._time_to_next_check()
                if self.is_set() or woken.done():
                    return True
                await asyncio.wait([woken], timeout=seconds)


class _EndedEvent(EndFlag, _LostEvent):
    pass


class _RunningTask:
    """The blocks of a task share one callback, because removing a callback scans all the others."""

    def __init__(self) -> None:
        self.task = asyncio.current_task()
        if self.task is not None:
            self.task.add_done_callback(self._forget)

    def _forget(self, _task: object) -> None:
        """If an interrupt skipped an exit, the task's traceback must not keep the lock reachable."""
        self.task = None


_running: ContextVar[_RunningTask | None] = ContextVar("holdfast_task", default=None)


class _Block:
    """The task inside an `async with` block. A loss cancels it, as `asyncio.timeout` would."""

    def __init__(self) -> None:
        self._running = _running.get()
        # A task inherits the context of its creator.
        if self._running is None or self._running.task is not asyncio.current_task():
            self._running = _RunningTask()
            _running.set(self._running)
        self._has_cancelled = False
        self._earlier_requests = _cancel_requests()

    def cancel(self) -> None:
        if self._running and self._running.task and not self._has_cancelled:
            self._has_cancelled = self._running.task.cancel(_LOSS)

    def leave(self) -> bool:
        """Returns whether the loss, and nothing else, has cancelled the task."""
        task, self._running = self._running.task if self._running else None, None
        if task is None or not self._has_cancelled:
            return False
        return task.uncancel() <= self._earlier_requests


class _Awaiting(Held):
    _block: _Block

    @cached_property
    def lost(self) -> asyncio.Event:
        """Set, and true, when the lock can't be trusted any more. A release does not set it.

        The cancellation of `once` sets it too.
        """
        return _LostEvent(self._state, self._cancellation())

    @cached_property
    def ended(self) -> asyncio.Event:
        """Like `lost`, but also set just before a release, and by the `stop` of a campaign."""
        return _EndedEvent(self._state, self._claims, self._stop)

    async def release(self, *, keep: Seconds | None = None) -> None:
        """Raises `LockLostError` if the lock was lost before. If it is cancelled, the release goes on.

        keep: leaves the lock held for this long from now. Default: the option of its acquire.
        """
        if keep is not None:
            self._set_keep(keep)
        self._entry.is_released_by_call |= not self._entry.is_left
        self._entry.is_left = True
        self._polled.update(self._claims)
        try:
            for operation in self._release():
                await operation.run_async()
        except HoldfastError:
            if not self._is_lost():
                raise
        finally:
            self._report_ends()
        if loss := self._loss():
            raise loss

    async def __aenter__(self) -> Self:
        try:
            self._enter()
            self._block = _Block()
            cancel = partial(callers_mailbox().post, self._block.cancel)
            self._state.listeners.add(cancel)
            if self._is_lost():
                cancel()
        except BaseException:
            self._entry.has_failed = True
            self._abandon()
            raise
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        self._entry.has_failed = error is not None
        self._entry.is_left = True
        if self._block.leave() and isinstance(error, asyncio.CancelledError):
            error = None
        failure = None
        try:
            await self.release()
        except HoldfastError as caught:
            failure = caught
        self._leave(failure, error)


class AsyncLock(OneLock, _Awaiting):
    """A held lock, which renews itself. In `async with`, losing it cancels the block."""

    async def renew(self, *, ttl: Seconds | None = None, metadata: Mapping[str, Any] | None = None) -> None:
        """Renews the lock now. A `ttl` also applies to later renewals, and `metadata` replaces the old."""
        await self._renew(ttl, metadata).run_async()

    async def extend(self, additional_time: Seconds, replace_ttl: bool = False) -> None:
        """Renews with `additional_time` as the TTL, plus the remaining time unless `replace_ttl` is set.

        Fails with the code `ttl_pending` if the lock could not be trusted for that long.
        """
        await self._extend(additional_time, replace_ttl).run_async()

    async def downgrade(self) -> None:
        """Makes an exclusive lock shared. Stop writing first: readers may come in even if the call fails."""
        await self._downgrade().run_async()


class AsyncLockGroup(_Awaiting):
    """Several held locks, in the order in which they were named. It is lost if one of them is."""

    def __init__(self, claims: list[Claim]) -> None:
        super().__init__(claims)
        self._locks = [AsyncLock(claim) for claim in claims]

    def __getitem__(self, index: int) -> AsyncLock:
        return self._locks[index]

    def __iter__(self) -> Iterator[AsyncLock]:
        return iter(self._locks)

    def __len__(self) -> int:
        return len(self._locks)

    def __repr__(self) -> str:
        return f"<AsyncLockGroup {self._locks}>"


async def _leave[H: _Awaiting](
    entry: Entry, context: Blocks[H], kind: object, error: BaseException | None, traceback: object
) -> None:
    entry.has_failed = error is not None
    entry.is_left = True
    for held in context._take(entry):
        with ending(held._span, error):
            await held.__aexit__(kind, error, traceback)


class AsyncLockContext[H: _Awaiting](Blocks[H]):
    """Holds a lock during an `async with` block, or during each call of the function that it decorates.

    Losing the lock cancels the block, which then raises `LockLostError`.
    """

    async def __aenter__(self) -> H:
        looked_up = self._looked_up(inspect.currentframe())
        entry = looked_up or Entry()
        span = WorkSpan.start(self._kind, self._names)
        try:
            held: H = await self._acquire_for(entry)
            if span is not None:
                held._span, span.claims = span, held._claims
            entry.held = await held.__aenter__()
            if looked_up is None:
                self._direct.enter(entry)
        except BaseException as error:
            entry.has_failed = entry.is_left = True
            if span is not None:
                span.end(error)
            raise
        return held

    if TYPE_CHECKING:

        async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None: ...

    else:
        __aexit__ = Exit(_leave)

    def __call__[**P, R](self, function: Callable[P, Awaitable[R]]) -> Callable[P, Coroutine[Any, Any, R]]:
        return _decorated(function, lambda *_args, **_kwargs: self)


def _decorated[**P, R, H: _Awaiting](
    function: Callable[P, Awaitable[R]], context_for: Callable[..., AsyncLockContext[H]]
) -> Callable[P, Coroutine[Any, Any, R]]:
    check_decorated(function)

    @wraps(function)
    async def locked(*args: P.args, **kwargs: P.kwargs) -> R:
        returned: Returned[R] = Returned()
        with returned:
            async with context_for(*args, **kwargs):
                returned.value = await function(*args, **kwargs)
        return returned.value

    return locked


class _Locks(Acquirer):
    """The calls that acquire locks."""

    def lock(self, name: str, **options: Unpack[LockOptions]) -> AsyncLockContext[AsyncLock]:
        """Returns an async context manager and decorator that acquires the lock and releases it."""
        check_not_decorated(name)
        kind = "" if "_standby" in options else "lock"
        return AsyncLockContext(
            partial(self.acquire, name, **options), takes_entry=True, kind=kind, names=(name,)
        )

    def locked[**P, R](
        self, name: Naming, **options: Unpack[LockOptions]
    ) -> Callable[[Callable[P, Awaitable[R]]], Callable[P, Coroutine[Any, Any, R]]]:
        """Returns a decorator that derives the name of the lock from the arguments of each call.

        name: a template such as "order/{order.id}", or a function that gets the arguments.

        `Holdfast.locked` lists the values that a template rejects.
        """

        def decorate(function: Callable[P, Awaitable[R]]) -> Callable[P, Coroutine[Any, Any, R]]:
            name_for = namer_of(name, function)
            return _decorated(
                function, lambda *args, **kwargs: self.lock(name_for(*args, **kwargs), **options)
            )

        return decorate

    def lock_all(
        self, names: Iterable[str], **options: Unpack[LockOptions]
    ) -> AsyncLockContext[AsyncLockGroup]:
        """Like `lock`, with `acquire_all`."""
        names = names_of(names)
        return AsyncLockContext(
            partial(self.acquire_all, names, **options), takes_entry=True, kind="group", names=names
        )

    def elect(self, name: str, **options: Unpack[LockOptions]) -> AsyncLockContext[AsyncLock]:
        """Like `lock`, but waits without a limit by default. The block is one leadership."""
        return self.lock(name, **for_election(options))

    @overload
    async def campaign[R](
        self,
        name: str,
        lead: Callable[[AsyncLock], Awaitable[R]],
        *,
        stop: None = None,
        **options: Unpack[LockOptions],
    ) -> R: ...

    @overload
    async def campaign[R](
        self,
        name: str,
        lead: Callable[[AsyncLock], Awaitable[R]],
        *,
        stop: Stop,
        **options: Unpack[LockOptions],
    ) -> R | None: ...

    async def campaign[R](
        self,
        name: str,
        lead: Callable[[AsyncLock], Awaitable[R]],
        *,
        stop: Stop | None = None,
        **options: Unpack[LockOptions],
    ) -> R | None:
        """Calls `lead` for each leadership, and campaigns again whenever one is lost.

        A loss cancels `lead`. If it ends without a loss, this call resigns and ends in the same way.

        stop: an event that cancels the campaign. It sets the leader's `ended`, and the lock stays held until
            `lead` has returned. If there is no result of `lead`, the call returns None.

        Cancelling the task ends the campaign too, even if the lock is lost meanwhile.
        """
        check_work("lead", lead)
        options = with_stop(options, stop)
        earlier_requests = _cancel_requests()
        while not is_stopped(stop):
            leadership = None
            try:
                async with self.elect(name, **options) as leadership:
                    leadership._stop = stop
                    return await lead(leadership)
            except StoppedError:
                break
            except LockLostError as error:
                if leadership is None or not leadership._campaigns_again(error):
                    raise
                # `lead` may have caught the cancellation, or its cleanup may have noticed the loss.
                if _cancel_requests() > earlier_requests:
                    raise asyncio.CancelledError from error
        return None

    async def acquire(self, name: str, **options: Unpack[LockOptions]) -> AsyncLock:
        """Raises `LockHeldError` if the lock is held, or `WaitTimeoutError` if it still is after `wait`.

        A call that fails or is cancelled leaves nothing held.
        """
        lock: AsyncLock = await self._acquire(AsyncLock, name, options).run_async()
        return lock

    async def try_acquire(self, name: str, **options: Unpack[LockOptions]) -> AsyncLock | None:
        """Like `acquire`, but returns None if the lock is held."""
        try:
            return await self.acquire(name, **options)
        except LockHeldError:
            return None

    async def acquire_all(self, names: Iterable[str], **options: Unpack[LockOptions]) -> AsyncLockGroup:
        """Acquires all locks or none, in an order that prevents deadlocks. `wait` is the total time."""
        group: AsyncLockGroup = await self._acquire_all(AsyncLockGroup, names, options).run_async()
        return group


class AsyncSession(BaseSession, _Locks, _Awaiting):
    """Renews all its locks with one request. As a context manager it ends with the block."""

    async def end(self) -> None:
        """Releases all its locks. Raises `LockLostError` if the session was lost before."""
        await self.release()


class AsyncHoldfast(_Locks, BaseClient):
    """A client for asyncio, with the calls of `Holdfast`. It is not bound to one event loop."""

    def _core(self) -> Core:
        self._settings.key.loop = asyncio.get_running_loop()
        return super()._core()

    async def session(self, *, ttl: Seconds | None = None, owner: str | None = None) -> AsyncSession:
        """Opens a session, whose locks are renewed and released together. The defaults are the client's.

        Use it as `async with await client.session()`.
        """
        session: AsyncSession = await self._open_session(AsyncSession, ttl, owner).run_async()
        return session

    async def adopt(self, handle: Handle, *, max_hold: Seconds = math.inf) -> AsyncLock:
        """Takes over a detached lock. Raises `LockLostError` if it has ended, or was adopted before."""
        lock: AsyncLock = await self._adopt(AsyncLock, handle, max_hold).run_async()
        return lock

    async def once[R](
        self, name: str, key: str, work: Callable[[AsyncLock], Awaitable[R]], **options: Unpack[LockOptions]
    ) -> OnceResult[R]:
        """Calls `work` for the firing of a job that `key` names, unless a caller has done so successfully.

        The first caller runs `work` under the lock `name`. The others wait, by default without a limit, and
        return as soon as it has succeeded. If it raises, loses the lock or dies, the next caller runs it.
        `work` runs in a task of its own. A loss or the cancellation of this call cancels it once, and it has
        then failed whatever it returns. Its threads see that in the lock's checks. `close` lets it finish.
        If the success can't be recorded, the error has the code `not_recorded`.

        keep: how long a success is remembered. By default 24 hours, and while it is among the job's last 100.
        """
        firing: Firing[R] = Firing(self, name, key, work, options, None)
        turn: AsyncLockContext[AsyncLock] = AsyncLockContext(
            lambda _entry: firing.turn(AsyncLock, _entry).run_async(), takes_entry=True
        )

        async def run(lock: AsyncLock) -> None:
            firing.returned.value = await work(lock)

        with firing.attempt():
            async with turn as lock:
                lock._stop = cancelled = asyncio.Event()
                await _in_own_task(run(lock), cancelled)
                firing.succeed(lock)
        return firing.result

    async def get(self, name: str) -> LockState:
        """Reads the current state of a lock."""
        return state_of(await self._query("get", name, {}).run_async())

    async def verify(self, name: str, fencing_token: int) -> bool:
        """Whether the fencing token holds the lock at this moment."""
        return bool((await self._verify(name, fencing_token).run_async())["current"])

    async def watch(self, name: str, *, timeout: Seconds | None = None) -> AsyncGenerator[LockState]:  # noqa: ASYNC109
        """Yields the state of a lock now and after each change. A slow reader gets only the newest.

        It outlasts any outage, unless it has a `timeout`: it then raises `UnavailableError` once the
        service has not confirmed the state for that long.
        """
        watch, core = Watch(name_of(name), timeout), self._core()
        try:
            core.runtime.post(partial(core.watches.start, watch))
            while not core.runtime.is_inherited:
                yield await core.runtime.run_async(watch.next, nothing_to_undo)
            raise inherited_watch()
        finally:
            core.runtime.post(partial(core.watches.stop, watch))

    async def list(
        self, prefix: str = "", *, owner: str | None = None, page_size: int = limits.PAGE_SIZE
    ) -> AsyncGenerator[LockState]:
        """Yields the held locks, and reads them page by page. The list is neither sorted nor a snapshot."""
        cursor = None
        while True:
            page = await self._list(prefix, owner, page_size, cursor).run_async()
            for lock in page["locks"]:
                yield state_of(lock)
            if not (cursor := page.get("nextCursor")):
                return

    async def force_release(self, name: str, *, reason: str, fencing_token: int | None = None) -> int:
        """Ends all claims on a lock, or only one, and returns their number. It needs the `admin` right."""
        return int((await self._force_release(name, reason, fencing_token).run_async())["released"])

    async def close(
        self, *, grace: Seconds | None = None, release_locks: bool = False, release: bool = True
    ) -> None:
        """Fails open calls, signals the loss of all locks, waits for their holders, and disconnects.

        It never shortens a lock. That of a `with` block or a decorator is renewed until its work ends. Any
        other that is still held is logged and left to expire with a full TTL, unless its holder releases it.
        Only the options of the first call count.

        All that begins when the last running firing of `once` has ended. Until then, it only ends elections,
        leaderships and other calls of `once`. If the wait ends first, the client finishes closing after the
        firing.

        grace: the longest wait. By default 2 seconds, or 0 without `release`.
        release_locks: releases the locks and sessions that would be left to expire, even if their holders
            are still working. Use it for a lock that is held for the life of the process, or in a test.
            Unless you set `grace`, the wait is then only for blocks and firings.
        release: if False, the client disconnects after the wait, so that even the locks of blocks expire.
            Running firings are lost at once.
        """
        for operation in self._close(release, release_locks, grace, None):
            await operation.run_async()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_details: object) -> None:
        await self.close()
