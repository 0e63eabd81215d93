"""Client for the Holdfast lock service.

`Holdfast` blocks, and `AsyncHoldfast` is for asyncio. All durations are seconds or a `timedelta`.

    with Holdfast("http://127.0.0.1:7420").lock("order-1", ttl=10, wait=5) as lock:
        save(order, fence=lock.fencing_token)
"""

from ._async import AsyncHoldfast, AsyncLock, AsyncLockContext, AsyncLockGroup, AsyncSession
from ._errors import (
    BadRequestError,
    ClosedError,
    HoldfastError,
    LockHeldError,
    LockLostError,
    UnavailableError,
    WaitTimeoutError,
)
from ._once import OnceResult
from ._options import LockOptions
from ._sync import Holdfast, Lock, LockContext, LockGroup, Session
from ._values import Handle, Holder, LockState

__all__ = [
    "AsyncHoldfast",
    "AsyncLock",
    "AsyncLockContext",
    "AsyncLockGroup",
    "AsyncSession",
    "BadRequestError",
    "ClosedError",
    "Handle",
    "Holder",
    "Holdfast",
    "HoldfastError",
    "Lock",
    "LockContext",
    "LockGroup",
    "LockHeldError",
    "LockLostError",
    "LockOptions",
    "LockState",
    "OnceResult",
    "Session",
    "UnavailableError",
    "WaitTimeoutError",
]
