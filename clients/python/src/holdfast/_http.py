"""Listing and forced release, which the JSON protocol lacks.

A request goes to the address of the client's WebSocket. So the connection alone chooses among URLs
and addresses, and fails over.

A forced release has the lock's name in its path, which a proxy may change. So a GET of the same path
comes first. It has no effect, and its response names the lock that the server has understood.
"""

from __future__ import annotations

import asyncio
import http.client
import json
import re
import socket
from contextlib import closing, suppress
from functools import partial
from urllib.parse import quote, urlsplit

from . import _limits as limits
from ._connection import Connection
from ._dialer import Settings, backoff
from ._errors import (
    BadRequestError,
    ClosedError,
    HoldfastError,
    UnavailableError,
    problem_of,
    unavailable_error,
)
from ._link import Link
from ._loop import now, off_loop
from ._values import Message

# The server itself rejects a name with one of these.
_CONTROL = re.compile("[\x00-\x1f\x7f-\x9f]")
# No normalization of a path changes such a name.
_PLAIN = re.compile("[a-z0-9_-]+")


class HttpCall:
    """Releases the lock `forced`, or lists locks if that is None. `query` is percent-encoded."""

    def __init__(self, connection: Connection, settings: Settings, forced: str | None, query: str) -> None:
        self._connection = connection
        self._settings = settings
        self._forced = forced
        self._query = query
        # The link at whose address the path is known to arrive unchanged.
        self._probed: Link | None = None
        self._read_patience: float = limits.SILENCE
        self._give_up_at = now() + settings.timeout
        self._is_over = False
        # Whether the forced release may have reached the service, without a response.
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
                    if self._is_sent:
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
        """Blocks, like the methods below."""
        if self._forced is None:
            return self._result(link, "locks", *self._request(link, key, "GET", f"locks?{self._query}"))
        path = f"locks/{quote(self._forced, safe='')}"
        if link is not self._probed:
            self._probe(link, key, path)
            self._probed = link
        return self._result(link, "released", *self._request(link, key, "DELETE", f"{path}?{self._query}"))

    def _probe(self, link: Link, key: str, path: str) -> None:
        status, body = self._request(link, key, "GET", path)
        server = urlsplit(link.url).netloc
        if _may_concern_path(status) and not _is_from_service(status, body):
            # A proxy without a backend responds like this for any path. So the name is the cause only if
            # a plain one gets through, and this one still doesn't.
            is_plain = _PLAIN.fullmatch(self._forced or "")
            if is_plain or not _is_from_service(*self._request(link, key, "GET", "locks/path-check")):
                raise problem_of(server, status, body)
            status, body = self._request(link, key, "GET", path)
        if status == 200 and _object_of(body).get("name") == self._forced:
            return
        problem = problem_of(server, status, body)
        is_invalid = problem.code == "bad_request" and _CONTROL.search(self._forced or "")
        if is_invalid or not _may_concern_path(status):
            raise problem
        raise BadRequestError(
            f"A proxy at {server} changes the path of the lock {self._forced!r} (status {status}). "
            "Nothing was done. Make it pass paths on unchanged, as deploy/nginx/nginx.conf does"
        )

    def _result(self, link: Link, field: str, status: int, body: bytes) -> Message:
        if status == 200 and field in (result := _object_of(body)):
            return result
        problem = problem_of(urlsplit(link.url).netloc, status, body)
        self._is_sent &= problem.code in ("unavailable", "outcome_unknown")
        raise problem

    def _patience_for(self, method: str) -> float:
        """A silent read is sent again, but the second half of the time is left to one attempt."""
        timeout = self._settings.timeout
        has_time = self._give_up_at - now() - self._read_patience >= timeout / 2
        return self._read_patience if method == "GET" and has_time else timeout

    def _request(self, link: Link, key: str, method: str, path: str) -> tuple[int, bytes]:
        """`http.client` uses no proxy and follows no redirect."""
        url, tls = urlsplit(link.url), self._settings.tls
        headers = {"Host": url.netloc} | ({"Authorization": f"Bearer {key}"} if key else {})
        # Behind a load balancer, the request may reach another process than the link has.
        if cluster_id := self._connection.cluster.id:
            headers["Holdfast-Cluster"] = cluster_id
        if restore := self._connection.cluster.restore:
            headers["Holdfast-Restore"] = str(restore)
        try:
            with closing(http.client.HTTPConnection(url.netloc)) as server:
                server.sock = socket.create_connection(link.address, limits.SILENCE)
                server.sock.settimeout(self._patience_for(method))
                if tls is not None and url.scheme == "wss":
                    server.sock = tls.wrap_socket(server.sock, server_hostname=url.hostname)
                self._is_sent = method != "GET"
                if self._is_over:
                    raise ClosedError
                server.request(method, url.path.removesuffix("ws") + path, headers=headers)
                with server.getresponse() as response:
                    return response.status, response.read(limits.RECEIVED_BYTES_MAX)
        except (OSError, ValueError, http.client.HTTPException) as error:
            if isinstance(error, TimeoutError):
                self._read_patience *= 2
            raise unavailable_error(f"No HTTP response from {url.netloc}: {error!r}", error) from error


def _may_concern_path(status: int) -> bool:
    return status <= 400 or status in (404, 405)


def _is_from_service(status: int, body: bytes) -> bool:
    if status == 200:
        return "name" in _object_of(body)
    return not isinstance(problem_of("", status, body), UnavailableError)


def _object_of(body: bytes) -> Message:
    with suppress(ValueError):
        if isinstance(result := json.loads(body), dict):
            return result
    return {}


def _unknown_outcome(cause: HoldfastError) -> HoldfastError:
    error = HoldfastError(f"The request may have taken effect: read the lock before you retry ({cause})")
    error.code = "outcome_unknown"
    error.request_id = cause.request_id
    return error
