"""The errors of the client. Only the message is a required argument, so that they can be pickled."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress

from ._values import Holder, Message, holder_of


class HoldfastError(Exception):
    """The base class of all errors of this client."""

    code: str = "internal"
    """The service's code, such as `forbidden`, or the client's: `lock_lost`, `unavailable`, `closed`."""
    retryable: bool = False
    """Whether the same call may succeed later."""
    retry_after: float = 0.0
    """Seconds after which another try makes sense. 0 if the service gave no advice."""
    request_id: str = ""
    """If the service itself failed: the id of the request in its log."""
    holder: Holder | None = None
    """The oldest holder of a lock that is held, or in use in another mode. None during a lock delay."""


class BadRequestError(HoldfastError, ValueError):
    """An argument is invalid."""

    code = "bad_request"


class LockHeldError(HoldfastError):
    """Another client holds the lock."""

    code = "lock_held"
    retryable = True
    name: str = ""
    queue_length: int = 0


class WaitTimeoutError(LockHeldError):
    """The lock did not become free within `wait`."""

    code = "wait_timeout"


class LockLostError(HoldfastError):
    """The lock can't be trusted any more. If renewals failed, `__cause__` says why."""

    code = "lock_lost"
    name: str = ""
    reason: str = ""
    """`expired`, `forced`, `not_held`, `session_ended`, `closed`, `forked`, `released` or `detached`.

    The lock of a cancelled firing reports `cancelled`.
    """
    work_returned: bool = False
    """Whether a block, a decorated function or the work of `once` has returned. Its effects may stand."""
    value: object = None
    """What that work has returned."""


class UnavailableError(HoldfastError):
    """No server responded in time."""

    code = "unavailable"
    retryable = True


class ClosedError(HoldfastError):
    """The client was closed."""

    code = "closed"

    def __init__(self, message: str = "The client was closed") -> None:
        super().__init__(message)


def contexts_of(error: BaseException | None) -> Iterator[BaseException]:
    """Yields the error, the one that was being handled when it was raised, and so on."""
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__context__


def subject_of(name: str) -> str:
    return f"The lock {name!r}" if name else "The session"


def lost_error(name: str, reason: str, cause: BaseException | None = None) -> LockLostError:
    message = f"{subject_of(name)} is not held any more: {reason.replace('_', ' ')}"
    if reason == "forked":
        message += (
            ". It belongs to the parent process: acquire it after the fork, or use detach() and adopt()"
        )
    error = LockLostError(message)
    error.name = name
    error.reason = reason
    error.__cause__ = cause
    return error


def session_bound(action: str) -> HoldfastError:
    return error_of({"code": "session_bound", "detail": f"A lock in a session can't be {action}"})


def ttl_pending(name: str, pending_ms: float) -> HoldfastError:
    detail = f"A late copy of an earlier renewal may still give {name!r} a TTL of {pending_ms / 1000:g} s"
    return error_of({"code": "ttl_pending", "detail": f"{detail}, so it can't be extended beyond that"})


def too_old(url: str) -> HoldfastError:
    error = HoldfastError(f"The server is too old for this client: upgrade {url} to 0.13.0 or later")
    error.code = "server_too_old"
    return error


def unknown_outcome(cause: HoldfastError) -> HoldfastError:
    error = HoldfastError(f"The request may have taken effect: read the lock before you retry ({cause})")
    error.code = "outcome_unknown"
    error.request_id = cause.request_id
    return error


def unavailable_error(message: str, cause: BaseException | None) -> UnavailableError:
    error = UnavailableError(message)
    error.__cause__ = cause
    return error


def held_error(response: Message, name: str, has_waited: bool) -> LockHeldError:
    holder = holder_of(response["holder"]) if "holder" in response else None
    state = f"held by {holder.owner!r}" if holder and holder.owner else "held"
    if holder is None and "delayEndsInMs" in response:
        state = f"delayed for {response['delayEndsInMs']} ms"
    message = f"The lock {name!r} is {state}"
    error = WaitTimeoutError(f"{message}, and the wait is over") if has_waited else LockHeldError(message)
    error.name = name
    error.holder = holder
    error.queue_length = response.get("queueLength", 0)
    error.retry_after = response.get("retryAfterMs", 0) / 1000
    return error


def error_of(response: Message) -> HoldfastError:
    """Converts a response that has a code, or a problem document, to an error."""
    code = response["code"]
    if any(one["pointer"] == "/op" for one in response.get("errors", ())):
        detail = "The server is too old for this call: upgrade it to the version of this client"
        return error_of({"code": "server_too_old", "detail": detail})
    problems = "; ".join(f"{one['pointer']} {one['detail']}" for one in response.get("errors", ()))
    message = ": ".join(part for part in (code, response.get("detail"), problems) if part)
    error = BadRequestError(message) if code == "bad_request" else HoldfastError(message)
    error.code = code
    error.retryable = response.get("retryable", False)
    error.retry_after = response.get("retryAfterMs", 0) / 1000
    error.request_id = response.get("requestId", "")
    error.holder = holder_of(response["holder"]) if "holder" in response else None
    return error


def problem_of(url: str, status: int, body: bytes | bytearray | None, location: str) -> HoldfastError:
    """Only Holdfast's own response can be final. Whatever a proxy says may change."""
    with suppress(ValueError, TypeError, KeyError):
        problem = json.loads(body or b"")
        if problem["type"] == f"urn:holdfast:error:{problem['code']}":
            return error_of(problem)
    # The query of a login page may have secrets.
    target = json.dumps(location.partition("?")[0].partition("#")[0])
    what = f"it redirects to {target}" if location else "that is not Holdfast's response"
    return UnavailableError(f"{url} responded with status {status}: {what}")
