"""The API key of a client, or the function that returns its current access token."""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Awaitable, Callable
from functools import partial

from . import _limits as limits
from ._errors import BadRequestError, HoldfastError, UnavailableError, unavailable_error
from ._loop import off_loop
from ._options import key_of
from ._runtime import Runtime

KeyFunction = Callable[[], str | Awaitable[str]]


class EnvironmentKey(str):
    """The value of HOLDFAST_API_KEY, which is empty if it is not set."""


class Key:
    def __init__(self, given: str | KeyFunction | None) -> None:
        is_checked = callable(given) or isinstance(given, EnvironmentKey)
        self.given = "" if given is None else given if is_checked else key_of("api_key", given)
        self.can_change = callable(given)
        # The token with which a server last accepted this client, or a newer one, until one rejects it.
        self.accepted: str | None = None
        # An async function runs on the loop from which the client was last called.
        self.loop: asyncio.AbstractEventLoop | None = None

    def rejected(self, error: HoldfastError) -> None:
        """The server only asks for a header, so the error also gets the name of the variable."""
        self.accepted = None
        if isinstance(self.given, EnvironmentKey):
            hint = "The key in HOLDFAST_API_KEY was rejected" if self.given else "HOLDFAST_API_KEY is not set"
            error.args = (f"{error} {hint}.",)

    async def current(self, runtime: Runtime) -> str:
        """A function that is slow or fails must not delay renewals while its last token is still good."""
        if not callable(self.given):
            return self.given
        asking = asyncio.create_task(off_loop(runtime.start_user_code, partial(self._ask, self.given)))
        # asyncio would log an error that nobody reads.
        asking.add_done_callback(lambda task: task.cancelled() or task.exception())
        try:
            await asyncio.wait([asking], timeout=limits.KEY_WAIT)
            if self.accepted is None or (
                asking.done() and not isinstance(asking.exception(), UnavailableError)
            ):
                return await asking
            cause = asking.exception() if asking.done() else "The api_key function is slow"
            runtime.log.routine(logging.WARNING, f"{cause}. Holdfast tries the previous token")
            return self.accepted
        finally:
            asking.cancel()

    def _ask(self, function: KeyFunction) -> str:
        try:
            key = function()
            if inspect.isawaitable(key) and self.loop is not None:
                key = _result_of(key, self.loop)
        except BaseException as error:
            # `SystemExit`, a cancellation or gevent's `Timeout` would end this thread without a trace.
            raise unavailable_error(f"The api_key function failed: {error!r}", error) from error
        if inspect.iscoroutine(key):
            key.close()
            raise BadRequestError("an async api_key function needs AsyncHoldfast")
        token = key_of("the result of the api_key function", key)
        # A late result serves the next attempt. A gateway's rejection of the old token is not recognized.
        if self.accepted is not None:
            self.accepted = token
        return token


def _result_of(key: Awaitable[str], loop: asyncio.AbstractEventLoop) -> str:
    async def awaited() -> str:
        return await key

    # A lock can outlive the loop that acquired it.
    if loop.is_closed():
        return asyncio.run(awaited())
    future = asyncio.run_coroutine_threadsafe(awaited(), loop)
    try:
        return future.result(limits.KEY_FUNCTION_MAX)
    finally:
        future.cancel()
