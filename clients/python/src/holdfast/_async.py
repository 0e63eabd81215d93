"""The asyncio interface."""

from __future__ import annotations

import asyncio
import inspect
import math
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Iterable, Iterator
from functools import cached_property, partial, wraps
from typing import TYPE_CHECKING, Any, Generic, Literal, ParamSpec, TypeVar

from ._base import BaseClient, Entries, Held, OneLock, nothing_to_undo
from ._claim import Claim
from ._core import Core, Watch
from ._errors import HoldfastError, LockHeldError
from ._options import LockOptions, name_of, names_of
from ._runtime import callers_mailbox
from ._values import Handle, LockState, state_of

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")
R = TypeVar("R")
H = TypeVar("H", bound="_Awaiting")


class _LostEvent(asyncio.Event):
    """Reads the clock, because the loop may have been blocked since the loss."""

    def __init__(self, is_lost: Callable[[], bool]) -> None:
        super().__init__()
        self._is_lost = is_lost

    def is_set(self) -> bool:
        return self._is_lost() or super().is_set()

    async def wait(self) -> Literal[True]:
        return True if self.is_set() else await super().wait()


class _Block:
    """The task inside an `async with` block. A loss cancels it, as `asyncio.timeout` would."""

    def __init__(self) -> None:
        self._task = asyncio.current_task()
        self._has_cancelled = False
        self._earlier_requests = 0
        if sys.version_info >= (3, 11) and self._task is not None:
            self._earlier_requests = self._task.cancelling()

    def cancel(self) -> None:
        if self._task is not None and not self._has_cancelled:
            self._has_cancelled = self._task.cancel()

    def leave(self) -> bool:
        """Returns whether the loss, and nothing else, has cancelled the task."""
        task, self._task = self._task, None
        if task is None or not self._has_cancelled:
            return False
        if sys.version_info >= (3, 11):
            return task.uncancel() <= self._earlier_requests
        # Python 3.10 does not count cancellations.
        return True


class _Awaiting(Held):
    _block: _Block

    @cached_property
    def lost(self) -> asyncio.Event:
        """Set when the lock can't be trusted any more. A release does not set it."""
        event = _LostEvent(self._is_lost)
        self._on_loss(partial(self._post, event.set))
        return event

    @cached_property
    def _post(self) -> Callable[[Callable[[], object]], None]:
        return callers_mailbox().post

    async def release(self) -> None:
        """Raises `LockLostError` if the lock was lost before. If it is cancelled, the release goes on."""
        try:
            for operation in self._release():
                await operation.run_async()
        except HoldfastError:
            if not self._is_lost():
                raise
        if loss := self._loss():
            raise loss

    async def __aenter__(self) -> Self:
        self._block = _Block()
        self._on_loss(partial(self._post, self._block.cancel))
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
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


class AsyncLockContext(Generic[H]):
    """Holds a lock during an `async with` block, or during each call of the function that it decorates.

    Losing the lock cancels the block, which then raises `LockLostError`.
    """

    def __init__(self, acquire: Callable[[], Awaitable[H]]) -> None:
        self._acquire = acquire
        self._entries: Entries[H] = Entries()

    async def __aenter__(self) -> H:
        held = await self._acquire()
        self._entries.add(asyncio.current_task(), held)
        return await held.__aenter__()

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._entries.take(asyncio.current_task()).__aexit__(kind, error, traceback)

    def __call__(self, function: Callable[P, Awaitable[R]]) -> Callable[P, Coroutine[Any, Any, R]]:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("a generator can't be decorated with a lock: use a with block inside it")

        @wraps(function)
        async def locked(*args: P.args, **kwargs: P.kwargs) -> R:
            async with await self._acquire():
                return await function(*args, **kwargs)

        return locked


class AsyncHoldfast(BaseClient):
    """A client for asyncio, with the calls of `Holdfast`. It is not bound to one event loop."""

    def _core(self) -> Core:
        self._settings.key.loop = asyncio.get_running_loop()
        return super()._core()

    def lock(self, name: str, **options: Unpack[LockOptions]) -> AsyncLockContext[AsyncLock]:
        """Returns an async context manager and decorator that acquires the lock and releases it."""
        return AsyncLockContext(partial(self.acquire, name, **options))

    def lock_all(
        self, names: Iterable[str], **options: Unpack[LockOptions]
    ) -> AsyncLockContext[AsyncLockGroup]:
        """Like `lock`, with `acquire_all`."""
        return AsyncLockContext(partial(self.acquire_all, names_of(names), **options))

    def elect(self, name: str, **options: Unpack[LockOptions]) -> AsyncLockContext[AsyncLock]:
        """Like `lock`, but waits without a limit by default. The block is one term as the leader."""
        options.setdefault("wait", math.inf)
        return self.lock(name, **options)

    async def acquire(self, name: str, **options: Unpack[LockOptions]) -> AsyncLock:
        """Raises `LockHeldError` if the lock is held, or `WaitTimeoutError` if it still is after `wait`.

        A call that fails or is cancelled leaves nothing held.
        """
        return AsyncLock(await self._acquire(name, options).run_async())

    async def try_acquire(self, name: str, **options: Unpack[LockOptions]) -> AsyncLock | None:
        """Like `acquire`, but returns None if the lock is held."""
        try:
            return await self.acquire(name, **options)
        except LockHeldError:
            return None

    async def acquire_all(self, names: Iterable[str], **options: Unpack[LockOptions]) -> AsyncLockGroup:
        """Acquires all locks or none, in an order that prevents deadlocks. `wait` is the total time."""
        return AsyncLockGroup(await self._acquire_all(names, options).run_async())

    async def adopt(self, handle: Handle) -> AsyncLock:
        """Takes over a detached lock. Raises `LockLostError` if it has ended meanwhile."""
        return AsyncLock(await self._adopt(handle).run_async())

    async def get(self, name: str) -> LockState:
        """Reads the current state of a lock."""
        return state_of(await self._query("get", name, {}).run_async())

    async def verify(self, name: str, fencing_token: int) -> bool:
        """Whether the fencing token holds the lock at this moment."""
        return bool((await self._verify(name, fencing_token).run_async())["current"])

    async def watch(self, name: str) -> AsyncGenerator[LockState, None]:
        """Yields the state of a lock now and after each change. A slow reader gets only the newest."""
        watch, core = Watch(name_of(name)), self._core()
        try:
            core.runtime.post(partial(core.start_watch, watch))
            while not core.runtime.is_inherited:
                yield await core.runtime.run_async(watch.next, nothing_to_undo)
        finally:
            core.runtime.post(partial(core.stop_watch, watch))

    async def close(self) -> None:
        """Fails open calls, ends and releases held locks, and disconnects, within half a second."""
        for operation in self._close():
            await operation.run_async()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_details: object) -> None:
        await self.close()
