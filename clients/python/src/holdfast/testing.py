"""A real Holdfast server for tests. With pytest, use the fixture `holdfast_service`."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Self

from ._async import AsyncHoldfast
from ._base import BaseClient
from ._loop import ignore_wall_clock, now
from ._sync import Holdfast
from ._test_server import HoldfastServiceError, shared_server
from ._values import Message

__all__ = ["HoldfastService", "HoldfastServiceError"]

_POLL_SECONDS = 0.01


class HoldfastService:
    """An empty lock service, which shares nothing with other instances. Any thread may use it.

    The first one starts `holdfast test-server`, which ends with this process. `url` and `api_key` are for
    applications that build their own client. From then on, no client of this process loses a lock to a jump
    of the wall clock, so tests can freeze and move it.
    """

    def __init__(self) -> None:
        ignore_wall_clock()
        self._server = shared_server()
        opened = self._server.send({"command": "open"})
        self._number: int = opened["service"]
        self.url: str = opened["url"]
        self.api_key: str = opened["apiKey"]
        self._clients: list[BaseClient] = []
        self._is_closed = False

    def client(self, **options: Any) -> Holdfast:
        """Returns a new client with these options of `Holdfast`. It is closed with the service."""
        client = Holdfast(self.url, api_key=self.api_key, **options)
        self._clients.append(client)
        return client

    def async_client(self, **options: Any) -> AsyncHoldfast:
        """Like `client`, for asyncio."""
        client = AsyncHoldfast(self.url, api_key=self.api_key, **options)
        self._clients.append(client)
        return client

    def wait_for(self, name: str, *, holders: int = 1, waiters: int = 0, timeout: float = 10) -> None:
        """Waits until the lock has exactly these numbers. Raises `HoldfastServiceError` at the timeout."""
        give_up_at = now() + timeout
        while True:
            found = self._send("count", name=name)
            if (found["holders"], found["waiters"]) == (holders, waiters):
                return
            if now() > give_up_at:
                raise HoldfastServiceError(
                    f"after {timeout} s, {name!r} has {found['holders']} holders and {found['waiters']} "
                    f"waiters, not {holders} and {waiters}"
                )
            time.sleep(_POLL_SECONDS)

    async def async_wait_for(
        self,
        name: str,
        *,
        holders: int = 1,
        waiters: int = 0,
        timeout: float = 10,  # noqa: ASYNC109 - its error has the numbers that were found
    ) -> None:
        """Like `wait_for`, but other tasks run meanwhile."""
        await asyncio.to_thread(self.wait_for, name, holders=holders, waiters=waiters, timeout=timeout)

    def expire(self, name: str) -> None:
        """Ends all claims on the lock as if their TTLs had passed. Their holders learn of it a moment later.

        Raises `HoldfastServiceError` if nobody holds the lock within two seconds.
        """
        self._send("expire", name=name)

    @contextmanager
    def outage(self) -> Iterator[None]:
        """Cuts all connections to this service, and lets no new one through until the block ends."""
        self._send("startOutage")
        try:
            yield
        finally:
            self._send("endOutage")

    def reset(self) -> None:
        """Empties the service, ends an outage, and closes the clients that it has made.

        `url` and `api_key` stay, so an application's own client can outlive a test. Its connection is cut,
        and it learns a moment later that its locks are lost.
        """
        self._close_clients()
        self._send("reset")

    def close(self) -> None:
        """Closes the service and the clients that it has made, without waiting for holders."""
        if not self._is_closed:
            self._is_closed = True
            self._close_clients()
            self._send("close")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_details: object) -> None:
        self.close()

    def _send(self, command: str, **fields: str) -> Message:
        return self._server.send({"command": command, "service": self._number, **fields})

    def _close_clients(self) -> None:
        # `AsyncHoldfast.close` would need the test's event loop, which may have ended.
        while self._clients:
            client = self._clients.pop()
            for operation in client._close(release=False, release_locks=False, grace=0, blocked_thread=None):
                operation.run()
