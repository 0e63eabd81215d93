"""The blocking interface."""

from __future__ import annotations

import inspect
import math
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from functools import cached_property, partial, wraps
from typing import TYPE_CHECKING, Generic, ParamSpec, TypeVar

from ._base import BaseClient, Entries, Held, OneLock, nothing_to_undo
from ._claim import Claim
from ._core import Watch
from ._errors import HoldfastError, LockHeldError
from ._options import LockOptions, name_of, names_of
from ._values import Handle, LockState, state_of

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")
R = TypeVar("R")
H = TypeVar("H", bound="_Blocking")


class _LostEvent(threading.Event):
    """Reads the clock, because after a pause the caller may run before the client's thread."""

    def __init__(self, is_lost: Callable[[], bool]) -> None:
        super().__init__()
        self._is_lost = is_lost

    def is_set(self) -> bool:
        return self._is_lost() or super().is_set()

    def wait(self, timeout: float | None = None) -> bool:
        return self.is_set() or super().wait(timeout) or self.is_set()


class _Blocking(Held):
    @cached_property
    def lost(self) -> threading.Event:
        """Set when the lock can't be trusted any more. A release does not set it."""
        event = _LostEvent(self._is_lost)
        self._on_loss(event.set)
        return event

    def release(self) -> None:
        """Raises `LockLostError` if the lock was lost before. A second release does nothing."""
        try:
            for operation in self._release():
                operation.run()
        except HoldfastError:
            if not self._is_lost():
                raise
        if loss := self._loss():
            raise loss

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        failure = None
        try:
            self.release()
        except HoldfastError as caught:
            failure = caught
        self._leave(failure, error)


class Lock(OneLock, _Blocking):
    """A held lock, which renews itself. As a context manager it is released at the end of the block."""


class LockGroup(_Blocking):
    """Several held locks, in the order in which they were named. It is lost if one of them is."""

    def __init__(self, claims: list[Claim]) -> None:
        super().__init__(claims)
        self._locks = [Lock(claim) for claim in claims]

    def __getitem__(self, index: int) -> Lock:
        return self._locks[index]

    def __iter__(self) -> Iterator[Lock]:
        return iter(self._locks)

    def __len__(self) -> int:
        return len(self._locks)

    def __repr__(self) -> str:
        return f"<LockGroup {self._locks}>"


class LockContext(Generic[H]):
    """Holds a lock during a `with` block, or during each call of the function that it decorates.

    Leaving the block raises `LockLostError` if the lock was lost meanwhile.
    """

    def __init__(self, acquire: Callable[[], H]) -> None:
        self._acquire = acquire
        self._entries: Entries[H] = Entries()

    def __enter__(self) -> H:
        held = self._acquire()
        self._entries.add(threading.get_ident(), held)
        return held

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._entries.take(threading.get_ident()).__exit__(kind, error, traceback)

    def __call__(self, function: Callable[P, R]) -> Callable[P, R]:
        # The body of such a function would run after the release.
        if inspect.iscoroutinefunction(function):
            raise TypeError("use AsyncHoldfast to decorate an async function")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("a generator can't be decorated with a lock: use a with block inside it")

        @wraps(function)
        def locked(*args: P.args, **kwargs: P.kwargs) -> R:
            with self._acquire():
                return function(*args, **kwargs)

        return locked


class Holdfast(BaseClient):
    """A blocking client. Threads can share it, and a child process can go on using it after a fork."""

    def lock(self, name: str, **options: Unpack[LockOptions]) -> LockContext[Lock]:
        """Returns a context manager and decorator that acquires the lock and releases it."""
        return LockContext(partial(self.acquire, name, **options))

    def lock_all(self, names: Iterable[str], **options: Unpack[LockOptions]) -> LockContext[LockGroup]:
        """Like `lock`, with `acquire_all`."""
        return LockContext(partial(self.acquire_all, names_of(names), **options))

    def elect(self, name: str, **options: Unpack[LockOptions]) -> LockContext[Lock]:
        """Like `lock`, but waits without a limit by default. The block is one term as the leader."""
        options.setdefault("wait", math.inf)
        return self.lock(name, **options)

    def acquire(self, name: str, **options: Unpack[LockOptions]) -> Lock:
        """Raises `LockHeldError` if the lock is held, or `WaitTimeoutError` if it still is after `wait`.

        A call that fails or is interrupted leaves nothing held.
        """
        return Lock(self._acquire(name, options).run())

    def try_acquire(self, name: str, **options: Unpack[LockOptions]) -> Lock | None:
        """Like `acquire`, but returns None if the lock is held."""
        try:
            return self.acquire(name, **options)
        except LockHeldError:
            return None

    def acquire_all(self, names: Iterable[str], **options: Unpack[LockOptions]) -> LockGroup:
        """Acquires all locks or none, in an order that prevents deadlocks. `wait` is the total time."""
        return LockGroup(self._acquire_all(names, options).run())

    def adopt(self, handle: Handle) -> Lock:
        """Takes over a detached lock. Raises `LockLostError` if it has ended meanwhile."""
        return Lock(self._adopt(handle).run())

    def get(self, name: str) -> LockState:
        """Reads the current state of a lock."""
        return state_of(self._query("get", name, {}).run())

    def verify(self, name: str, fencing_token: int) -> bool:
        """Whether the fencing token holds the lock at this moment."""
        return bool(self._verify(name, fencing_token).run()["current"])

    def watch(self, name: str) -> Generator[LockState, None, None]:
        """Yields the state of a lock now and after each change. A slow reader gets only the newest."""
        watch, core = Watch(name_of(name)), self._core()
        try:
            core.runtime.post(partial(core.start_watch, watch))
            while not core.runtime.is_inherited:
                yield core.runtime.run(watch.next, nothing_to_undo)
        finally:
            core.runtime.post(partial(core.stop_watch, watch))

    def close(self) -> None:
        """Fails open calls, ends and releases held locks, and disconnects, within half a second."""
        for operation in self._close():
            operation.run()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_details: object) -> None:
        self.close()
