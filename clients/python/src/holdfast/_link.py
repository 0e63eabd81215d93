"""One WebSocket to one server. A closed link is never opened again."""

from __future__ import annotations

import asyncio
import json
import logging
import ssl
from collections.abc import Callable
from contextlib import ExitStack, suppress
from ipaddress import ip_address
from socket import SOCK_STREAM
from typing import Any

from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.typing import Subprotocol
from websockets.uri import parse_uri

from . import _limits as limits
from ._errors import HoldfastError, problem_of, unavailable_error
from ._loop import now
from ._values import Message

Address = tuple[str, int]

# The ids of calls begin at 1.
PING: Message = {"id": 0, "op": "ping"}

_encode = json.JSONEncoder(separators=(",", ":")).encode
# v1.1 adds the option `sentOnce` of a release, and in v1.2 the response to a ping names the cluster.
_PROTOCOLS = [Subprotocol(f"holdfast.{version}.json") for version in ("v1.2", "v1.1", "v1")]
# A client never starts over with a cluster of a lower rank: a server with embedded shards at the address
# of a cluster on etcd has only lost its settings. An older server, which does not tell, has the rank 0.
_RANKS = {"embedded": -1, "etcd": 1}


class _ConnectWithoutRedirects(connect):
    def process_redirect(self, exc: Exception) -> Exception:
        """A proxy's redirect, such as to a login page, must not get the key."""
        return exc


class Link:
    # These are set by the response to the first ping. An older server names no cluster.
    cluster: str | None = None
    rank = 0
    opened_at = 0.0

    def __init__(self, url: str, socket: ClientConnection) -> None:
        self.url = url
        self.address: Address = socket.remote_address[:2]
        self.has_sent_once = socket.subprotocol in _PROTOCOLS[:-1]
        self._socket = socket
        self._unsent: list[Message] = []
        self._has_unsent = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []

    @classmethod
    async def open(
        cls, url: str, key: str, tls: ssl.SSLContext | None, logger: logging.Logger, address: Address
    ) -> Link:
        """Returns once the server has responded to a ping. Raises only `HoldfastError`."""
        link = None
        try:
            socket = await _ConnectWithoutRedirects(
                url,
                subprotocols=_PROTOCOLS,
                additional_headers={"Authorization": f"Bearer {key}"} if key else None,
                ssl=tls if url.startswith("wss:") else None,
                proxy=None,
                compression=None,
                open_timeout=None,
                ping_interval=None,
                max_size=limits.RECEIVED_BYTES_MAX,
                logger=logger,
                host=address[0],
                port=address[1],
            )
            link = cls(url, socket)
            await socket.send(_encode(PING))
            response = json.loads(await socket.recv())
            if "status" not in response:
                raise ValueError("it does not speak Holdfast's protocol")
            link.cluster, link.opened_at = response.get("cluster"), now()
            link.rank = _RANKS.get(response.get("storage"), 0)
        except InvalidStatus as error:
            raise problem_of(url, error.response.status_code, error.response.body) from None
        except BaseException as error:
            if link is not None:
                link.close()
            if isinstance(error, Exception):
                raise _broken(url, error) from error
            raise
        return link

    def start(
        self, received: Callable[[Link, Message], None], closed: Callable[[Link, HoldfastError], None]
    ) -> None:
        self._tasks = [asyncio.create_task(self._read(received, closed)), asyncio.create_task(self._write())]

    def send(self, request: Message) -> None:
        """The requests of one turn of the loop share frames."""
        self._unsent.append(request)
        self._has_unsent.set()

    def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        # A closing handshake would wait for a server that may be gone.
        self._socket.transport.abort()

    async def _read(
        self, received: Callable[[Link, Message], None], closed: Callable[[Link, HoldfastError], None]
    ) -> None:
        try:
            while True:
                frame = json.loads(await self._socket.recv())
                for message in frame if isinstance(frame, list) else (frame,):
                    received(self, message)
        except Exception as error:
            self.close()
            closed(self, _broken(self.url, error))

    async def _write(self) -> None:
        # The reader reports the end of the socket, whatever has ended the writer.
        with suppress(ConnectionClosed), ExitStack() as at_end:
            at_end.callback(self._socket.transport.abort)
            while True:
                await self._has_unsent.wait()
                self._has_unsent.clear()
                requests, self._unsent = self._unsent, []
                for at in range(0, len(requests), limits.FRAME_REQUESTS):
                    await self._socket.send(_encode(requests[at : at + limits.FRAME_REQUESTS]))


async def addresses_of(url: str) -> list[Address]:
    """Returns them in the order in which to try them. Raises only `HoldfastError`."""
    try:
        server = parse_uri(url)
        with suppress(ValueError):
            return [(str(ip_address(server.host)), server.port)]
        first, *later = await asyncio.get_running_loop().getaddrinfo(
            server.host, server.port, type=SOCK_STREAM
        )
    except Exception as error:
        raise _broken(url, error) from error
    # A whole family may be unreachable, so the other one comes second.
    other = [info for info in later if info[0] != first[0]][:1]
    return list(dict.fromkeys(_address_of(*info[4]) for info in (first, *other, *later)))


def _address_of(host: Any, port: Any, _flow: object = 0, scope: object = 0) -> Address:
    return f"{host}%{scope}" if scope else host, port


def _broken(url: str, cause: Exception) -> HoldfastError:
    return unavailable_error(f"No connection to {url}: {str(cause) or type(cause).__name__}", cause)
