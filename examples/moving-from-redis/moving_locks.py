"""Holds locks in Redis, with redis-py, in Holdfast, or in both.

docs/guides/moving-from-redis.md explains when and why.
"""

import asyncio
import logging
import threading
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager

from holdfast import AsyncHoldfast, AsyncLockGroup, Holdfast, HoldfastError, LockGroup, LockLostError
from redis import Redis
from redis.asyncio import Redis as AsyncRedis
from redis.exceptions import LockError, LockNotOwnedError, RedisError

ROUNDS = ("redis", "both", "holdfast")
# The rest of the TTL is a margin for clocks that run at different speeds.
TRUSTED_SHARE = 0.9
CHECK_SECONDS = 0.02

type Check = Callable[[], None]

log = logging.getLogger(__name__)


class _Settings[R, H]:
    def __init__(
        self, *, round: str, key_prefix: str, redis: R | None = None, holdfast: H | None = None
    ) -> None:
        """
        round: "redis", "both" or "holdfast". A client that the round doesn't use may be left out.
        key_prefix: all that Redis stores before a name, such as ":1:" with django-redis.
        """
        if round not in ROUNDS:
            raise ValueError(f"round must be one of {ROUNDS}, not {round!r}")
        if round != "holdfast" and redis is None:
            raise ValueError(f"the round {round!r} needs redis")
        if round != "redis" and holdfast is None:
            raise ValueError(f"the round {round!r} needs holdfast")
        self._key_prefix = key_prefix
        self._redis = None if round == "holdfast" else redis
        self._holdfast = None if round == "redis" else holdfast

    def _keys(self, names: Sequence[str]) -> list[str]:
        if isinstance(names, str):
            raise TypeError("names must be a list, not a string")
        return [self._key_prefix + name for name in dict.fromkeys(names)]


class MovingLocks(_Settings[Redis, Holdfast]):
    @contextmanager
    def lock(
        self, names: Sequence[str], *, ttl: float, wait: float
    ) -> Iterator[tuple[Check, LockGroup | None]]:
        """Yields a check that raises once any of the locks is lost, and Holdfast's locks, if any.

        After a loss the block raises `LockLostError`, with `work_returned` if it has run to its end.

        names: all locks that the work needs, without the prefix, in the order in which your other programs
            take them in Redis.
        wait: for each lock in Redis, and then for those in Holdfast.
        """
        keys, locks = self._keys(names), None
        with _Block() as block, ExitStack() as stack:
            if self._redis is not None:
                for key in keys:
                    stack.enter_context(_in_redis(block, self._redis, key, ttl, wait))
            if self._holdfast is not None:
                locks = stack.enter_context(self._holdfast.lock_all(keys, ttl=ttl, wait=wait))
                block.checks.append(locks.assert_held)
            with block.working():
                yield block.assert_held, locks


class AsyncMovingLocks(_Settings[AsyncRedis, AsyncHoldfast]):
    @asynccontextmanager
    async def lock(
        self, names: Sequence[str], *, ttl: float, wait: float
    ) -> AsyncIterator[tuple[Check, AsyncLockGroup | None]]:
        """Like `MovingLocks.lock`, but a loss also cancels the block."""
        keys, locks = self._keys(names), None
        with _Block() as block:
            async with AsyncExitStack() as stack:
                if self._redis is not None:
                    for key in keys:
                        await stack.enter_async_context(_in_async_redis(block, self._redis, key, ttl, wait))
                if self._holdfast is not None:
                    # With `lock_all`, losing both locks would cancel the block again during its cleanup.
                    locks = await self._holdfast.acquire_all(keys, ttl=ttl, wait=wait)
                    stack.push_async_callback(_release, block, locks)
                    block.checks.append(locks.assert_held)
                async with _cancel_at_loss(block):
                    with block.working():
                        yield block.assert_held, locks


class _Block:
    """Collects the checks of a block's locks. At its end it raises their loss, if there was one."""

    def __init__(self) -> None:
        self.checks: list[Check] = []
        self._loss: LockLostError | None = None
        self._has_returned = False

    def find_loss(self) -> LockLostError | None:
        try:
            for check in self.checks:
                check()
        except LockLostError as loss:
            self._loss = self._loss or loss
        return self._loss

    def assert_held(self) -> None:
        if loss := self.find_loss():
            raise loss

    @contextmanager
    def working(self) -> Iterator[None]:
        self.assert_held()  # A lock in Redis may have been lost during the wait.
        try:
            yield
            self._has_returned = True
        finally:
            self.find_loss()

    @contextmanager
    def releasing(self) -> Iterator[None]:
        """Records a loss that the release reveals. Any other failure only delays the next holder."""
        try:
            yield
        except LockNotOwnedError as error:
            self._loss = self._loss or _redis_loss(str(error.lock_name), error)
        except LockLostError as loss:
            self._loss = self._loss or loss
        except (RedisError, HoldfastError) as error:
            log.warning("Could not release a lock: %s", error)

    def __enter__(self) -> _Block:
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        # The error may be a nested block's, whose work has returned although this one has not.
        loss = self._loss or error
        # KeyboardInterrupt, SystemExit and the caller's cancellations go on.
        if isinstance(loss, LockLostError) and isinstance(error, Exception | None):
            sequel = ". Its work has returned, so its effects may stand" if self._has_returned else ""
            told = LockLostError(f"The lock {loss.name!r} is not held any more: {loss.reason}{sequel}")
            told.name, told.reason, told.work_returned = loss.name, loss.reason, self._has_returned
            raise told from error or loss


def _redis_loss(key: str, cause: Exception | None) -> LockLostError:
    loss = LockLostError("The lock in Redis was lost")
    loss.name, loss.reason, loss.__cause__ = key, "expired", cause
    return loss


class _Lease:
    """What is known of one lock in Redis. The deadline covers a Redis that doesn't respond at all."""

    def __init__(self, key: str, ttl: float) -> None:
        self._key, self._ttl = key, ttl
        self._deadline = 0.0
        self._failure: RedisError | None = None

    def is_held(self) -> bool:
        return self._failure is None and time.monotonic() < self._deadline

    def check(self) -> None:
        if not self.is_held():
            raise _redis_loss(self._key, self._failure)

    @contextmanager
    def extending(self) -> Iterator[None]:
        sent_at = time.monotonic()
        try:
            yield
            self._deadline = sent_at + self._ttl * TRUSTED_SHARE
        except RedisError as error:
            self._failure = error


@contextmanager
def _in_redis(block: _Block, redis: Redis, key: str, ttl: float, wait: float) -> Iterator[None]:
    """Holds one lock, and extends it on a thread."""
    lock = redis.lock(key, timeout=ttl, blocking_timeout=wait, thread_local=False)
    lease, released = _Lease(key, ttl), threading.Event()

    def keep_extending() -> None:
        while not released.wait(ttl / 3) and lease.is_held():
            with lease.extending():
                lock.reacquire()

    if not lock.acquire():
        raise LockError("The lock is held in Redis", lock_name=key)
    try:
        with lease.extending():  # An acquire that has waited doesn't say when its TTL began.
            lock.reacquire()
        block.checks.append(lease.check)
        threading.Thread(target=keep_extending, daemon=True).start()
        yield
    finally:
        released.set()
        with block.releasing():
            lock.release()


@asynccontextmanager
async def _in_async_redis(
    block: _Block, redis: AsyncRedis, key: str, ttl: float, wait: float
) -> AsyncIterator[None]:
    """Holds one lock, and extends it in a task."""
    lock = redis.lock(key, timeout=ttl, blocking_timeout=wait, thread_local=False)
    lease = _Lease(key, ttl)

    async def keep_extending() -> None:
        while lease.is_held():
            await asyncio.sleep(ttl / 3)
            with lease.extending():
                await lock.reacquire()

    if not await lock.acquire():
        raise LockError("The lock is held in Redis", lock_name=key)
    try:
        with lease.extending():
            await lock.reacquire()
        block.checks.append(lease.check)
        with _running(keep_extending()):
            yield
    finally:
        with block.releasing():
            await lock.release()


async def _release(block: _Block, locks: AsyncLockGroup) -> None:
    with block.releasing():
        await locks.release()


@asynccontextmanager
async def _cancel_at_loss(block: _Block) -> AsyncIterator[None]:
    """Cancels through a timeout, which tells its own cancellation from the caller's."""
    timeout = asyncio.timeout(None)

    async def watch() -> None:
        while not block.find_loss():  # noqa: ASYNC110 (the checks read the clock)
            await asyncio.sleep(CHECK_SECONDS)
        timeout.reschedule(asyncio.get_running_loop().time())

    try:
        async with timeout:
            with _running(watch()):
                yield
    except TimeoutError:
        block.assert_held()
        raise


@contextmanager
def _running(coroutine: Coroutine[object, object, None]) -> Iterator[None]:
    task = asyncio.create_task(coroutine)
    try:
        yield
    finally:
        task.cancel()
