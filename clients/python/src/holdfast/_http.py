"""Listing and forced release, which the JSON protocol lacks.

A request goes to the address of the client's WebSocket. So the connection alone chooses among URLs
and addresses, and fails over.
"""

from __future__ import annotations

import asyncio
import http.client
import json
import socket
from contextlib import closing, suppress
from functools import partial
from urllib.parse import urlsplit

from . import _limits as limits
from ._connection import Connection
from ._dialer import Settings, backoff
from ._errors import ClosedError, HoldfastError, UnavailableError, problem_of, unavailable_error
from ._link import Link
from ._loop import now, off_loop
from ._values import Message


class HttpCall:
    """One request, with its retries. `path` follows `/v1/`, and is percent-encoded."""

    def __init__(self, connection: Connection, settings: Settings, method: str, path: str) -> None:
        self._connection = connection
        self._settings = settings
        self._method = method
        self._path = path
        self._give_up_at = now() + settings.timeout
        self._is_over = False
        # Whether the current attempt may have reached the service, without a response.
        self._is_sent = False

    async def run(self) -> Message:
        tries = 0
        try:
            while True:
                link = await self._connection.working_link(self._give_up_at)
                try:
                    return await self._attempt(link)
                except HoldfastError as error:
                    # A second copy of a forced release could end the claim of the next holder.
                    if self._is_sent and self._method != "GET":
                        raise _unknown_outcome(error) from error
                    if error.code == "unauthenticated" and self._settings.key.accepted is not None:
                        # The previous token may have stood in for a slow function.
                        self._settings.key.accepted = None
                        continue
                    pause = error.retry_after / 2 + min(backoff(tries), limits.BACKOFF_WAITING_MAX)
                    if not error.retryable or now() + pause + limits.TICK >= self._give_up_at:
                        raise
                    self._connection.reconsider(link, error.code)
                tries += 1
                await asyncio.sleep(pause)
        finally:
            self._is_over = True

    async def _attempt(self, link: Link) -> Message:
        async def exchange() -> Message:
            runtime = self._connection.runtime
            key = await self._settings.key.current(runtime)
            return await off_loop(runtime.start_user_code, partial(self._exchange, link, key))

        self._is_sent = False
        exchanging = asyncio.create_task(exchange())
        try:
            while not self._connection.is_closing and now() < self._give_up_at:
                await asyncio.wait([exchanging], timeout=limits.TICK)
                if exchanging.done():
                    return exchanging.result()
        finally:
            exchanging.cancel()
        self._is_over = True
        if self._connection.is_closing:
            raise ClosedError
        raise UnavailableError(f"No HTTP response came in time from {urlsplit(link.url).netloc}")

    def _exchange(self, link: Link, key: str) -> Message:
        """Blocks. `http.client` uses no proxy and follows no redirect."""
        url, tls = urlsplit(link.url), self._settings.tls
        headers = {"Host": url.netloc} | ({"Authorization": f"Bearer {key}"} if key else {})
        # Behind a load balancer, the request may reach another process than the link has.
        if cluster_id := self._connection.cluster.id:
            headers["Holdfast-Cluster"] = cluster_id
        try:
            with closing(http.client.HTTPConnection(url.netloc)) as server:
                server.sock = socket.create_connection(link.address, limits.SILENCE)
                server.sock.settimeout(self._settings.timeout)
                if tls is not None and url.scheme == "wss":
                    server.sock = tls.wrap_socket(server.sock, server_hostname=url.hostname)
                self._is_sent = True
                if self._is_over:
                    raise ClosedError
                server.request(self._method, url.path.removesuffix("ws") + self._path, headers=headers)
                with server.getresponse() as response:
                    status, body = response.status, response.read(limits.RECEIVED_BYTES_MAX)
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise unavailable_error(f"No HTTP response from {url.netloc}: {error!r}", error) from error
        with suppress(ValueError):
            result = json.loads(body)
            if status == 200 and isinstance(result, dict) and result.keys() & {"locks", "released"}:
                return result
        problem = problem_of(url.netloc, status, body)
        self._is_sent = problem.code in ("unavailable", "outcome_unknown")
        raise problem


def _unknown_outcome(cause: HoldfastError) -> HoldfastError:
    error = HoldfastError(f"The request may have taken effect: read the lock before you retry ({cause})")
    error.code = "outcome_unknown"
    error.request_id = cause.request_id
    return error
