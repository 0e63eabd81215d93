"""One WebSocket to one server. A closed link is never opened again."""

from __future__ import annotations

import asyncio
import json
import ssl
from collections.abc import Callable
from contextlib import suppress
from ipaddress import ip_address
from socket import SOCK_STREAM
from typing import Any

from websockets.client import ClientProtocol
from websockets.exceptions import InvalidMessage, InvalidStatus
from websockets.typing import Subprotocol
from websockets.uri import parse_uri

from . import _limits as limits
from ._errors import HoldfastError, error_of, problem_of, too_old, unavailable_error
from ._loop import now
from ._outbox import Outbox
from ._runtime import Runtime
from ._socket import Socket
from ._values import Message

Address = tuple[str, int]

# The ids of calls begin at 1.
PING: Message = {"id": 0, "op": "ping"}

_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
_decode = json.JSONDecoder().raw_decode
# Every server accepts the last one, so its first response can show that it is too old.
_PROTOCOLS = [Subprotocol(f"holdfast.{version}.json") for version in ("v1.4", "v1")]


class Link:
    # These are set by the response to the first ping.
    cluster: str
    is_embedded: bool
    # It rises with each restore of the cluster.
    restore: int
    load: int
    region: str | None
    opened_at: float
    has_early_release: bool

    def __init__(self, runtime: Runtime, url: str, socket: Socket) -> None:
        self.url = url
        self._runtime = runtime
        self._socket = socket
        self._outbox = Outbox()
        self._is_flush_due = False

    @classmethod
    async def open(
        cls, runtime: Runtime, url: str, key: str, tls: ssl.SSLContext | None, address: Address
    ) -> Link:
        """Returns once the server has responded to a ping. Raises only `HoldfastError`."""
        server = parse_uri(url)
        protocol = ClientProtocol(
            server,
            subprotocols=_PROTOCOLS,
            max_size=limits.RECEIVED_BYTES_MAX,
            logger=runtime.log.for_websockets,
        )
        socket = Socket(protocol, {"Authorization": f"Bearer {key}"} if key else {}, _encode(PING))
        link = cls(runtime, url, socket)
        security: dict[str, Any] = (
            {"ssl": tls or True, "server_hostname": server.host} if server.secure else {}
        )
        try:
            await runtime.loop.create_connection(lambda: socket, *address, **security)
            welcome = await socket.welcome
            if isinstance(welcome, Exception):
                raise welcome
            response = json.loads(welcome)
            if "status" not in response:
                raise ValueError("it does not speak Holdfast's protocol")
            if "restore" not in response:
                raise error_of(response) if "code" in response else too_old(url)
            link.cluster, link.is_embedded = response["cluster"], response["storage"] == "embedded"
            link.restore, link.has_early_release = response["restore"], response.get("earlyRelease", False)
            link.load, link.region, link.opened_at = response["load"], response.get("region"), now()
        except InvalidStatus as error:
            location = next(iter(error.response.headers.get_all("Location")), "")
            raise problem_of(url, error.response.status_code, error.response.body, location) from None
        except BaseException as error:
            link.close()
            if isinstance(error, Exception) and not isinstance(error, HoldfastError):
                raise _broken(url, error) from error
            raise
        return link

    def start(
        self, received: Callable[[Link, Message], None], closed: Callable[[Link, HoldfastError], None]
    ) -> None:
        def read(text: str) -> None:
            frame, _ = _decode(text.lstrip())
            for message in frame if isinstance(frame, list) else (frame,):
                received(self, message)

        self._socket.listen(read, lambda error: closed(self, _broken(self.url, error)), self._flush_soon)

    def send(self, request: Message) -> None:
        """The requests of one turn of the loop share frames."""
        self._outbox.add(request)
        self._flush_soon()

    def close(self) -> None:
        self._socket.close()

    def _flush_soon(self) -> None:
        if not self._is_flush_due:
            self._runtime.defer(self._flush)
            self._is_flush_due = True

    def _flush(self) -> None:
        self._is_flush_due = False
        try:
            while not self._socket.is_full and (frames := self._outbox.take()):
                self._socket.send(*map(_encode, frames))
        except Exception as error:
            # The next link sends the requests again.
            self._socket.fail(error)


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
    detail = str(cause) or type(cause).__name__
    # That is all that a port with TLS does with a plain handshake.
    if url.startswith("ws:") and isinstance(cause, InvalidMessage) and isinstance(cause.__cause__, EOFError):
        detail = "the server closed the connection without a response; if it takes only TLS, use https://"
    return unavailable_error(f"No connection to {url}: {detail}", cause)
