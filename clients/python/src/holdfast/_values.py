"""The values that calls return."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, TypedDict

# A request, response or event of the JSON protocol.
Message = dict[str, Any]


@dataclass(frozen=True)
class Holder:
    """A claim on a lock, as others see it."""

    owner: str
    fencing_token: int
    mode: str
    """`exclusive`, `shared` or `semaphore`."""
    permits: int
    expires_in: float
    """Seconds until the claim ends, unless it is renewed."""
    metadata: dict[str, Any] | None


@dataclass(frozen=True)
class LockState:
    """The state of a lock at one moment."""

    name: str
    held: bool
    mode: str | None
    """None while the lock is free."""
    limit: int | None
    """Only for a semaphore."""
    holders: tuple[Holder, ...]
    queue_length: int
    revision: int


class _OptionalHandleFields(TypedDict, total=False):
    pendingTtlMs: int
    """The shortest TTL that a delayed renewal of an earlier holder may still set."""


class Handle(_OptionalHandleFields):
    """A detached lock. As JSON it is the same in every client. It is a secret: don't log it."""

    name: str
    lockToken: str
    fencingToken: int
    ttlMs: int


def holder_of(message: Message) -> Holder:
    return Holder(
        owner=message.get("owner", ""),
        fencing_token=message["fencingToken"],
        mode=message["mode"],
        permits=message.get("permits", 1),
        expires_in=message["expiresInMs"] / 1000,
        metadata=message.get("metadata"),
    )


def state_of(message: Message) -> LockState:
    return LockState(
        name=message["name"],
        held=message["held"],
        mode=message.get("mode"),
        limit=message.get("limit"),
        holders=tuple(map(holder_of, message["holders"])),
        queue_length=message["queueLength"],
        revision=message["revision"],
    )
