"""A WebSocket on an asyncio transport.

It uses the Sans-I/O layer of `websockets`. That library's asyncio layer would need a task, a future and
a turn of the loop for each message.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import cast

from websockets.client import ClientProtocol
from websockets.frames import Frame, Opcode
from websockets.http11 import USER_AGENT

from . import _limits as limits
from ._loop import settle

_DATA = (Opcode.TEXT, Opcode.BINARY, Opcode.CONT)


class Socket(asyncio.BufferedProtocol):
    """Sends `greeting` after the handshake. It uses no proxy, and follows no redirect."""

    def __init__(self, protocol: ClientProtocol, headers: dict[str, str], greeting: str) -> None:
        # The first message, or why there is none.
        self.welcome: asyncio.Future[str | Exception] = asyncio.get_running_loop().create_future()
        self._protocol = protocol
        self._headers = headers
        self._greeting = greeting
        self._received: Callable[[str], None] = partial(settle, self.welcome)
        self._broken: Callable[[Exception], None] = partial(settle, self.welcome)
        self._drained: Callable[[], None] = lambda: None
        # Whether further writes would only wait in the transport's buffer.
        self.is_full = False
        # None unless the socket is connected.
        self._transport: asyncio.Transport | None = None
        self._failure: Exception | None = None
        self._buffer = memoryview(bytearray(limits.READ_BYTES))
        self._message = bytearray()

    def listen(
        self,
        received: Callable[[str], None],
        broken: Callable[[Exception], None],
        drained: Callable[[], None],
    ) -> None:
        self._received, self._broken, self._drained = received, broken, drained
        if self._failure is not None:
            asyncio.get_running_loop().call_soon(broken, self._failure)

    def send(self, *texts: str) -> None:
        if self._transport is not None:
            for text in texts:
                self._protocol.send_text(text.encode())
            self._write()

    def close(self) -> None:
        """A closing handshake would wait for a server that may be gone."""
        transport, self._transport = self._transport, None
        if transport is not None:
            transport.abort()

    def fail(self, error: Exception) -> None:
        """Closes the socket, and tells the listener in the next turn of the loop."""
        if self._transport is not None:
            self._failure = error
            self.close()
            asyncio.get_running_loop().call_soon(self._broken, error)

    # ---- called by the transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        request = self._protocol.connect()
        request.headers.update({"User-Agent": USER_AGENT, **self._headers})
        self._protocol.send_request(request)
        self._write()

    def pause_writing(self) -> None:
        self.is_full = True

    def resume_writing(self) -> None:
        self.is_full = False
        self._drained()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        try:
            self._protocol.receive_data(bytes(self._buffer[:nbytes]))
            self._dispatch()
        except Exception as error:
            self.fail(error)

    def connection_lost(self, exc: Exception | None) -> None:
        # The body of a rejection may end with the connection.
        self._protocol.receive_eof()
        self.fail(self._protocol.handshake_exc or exc or EOFError("the server has closed the connection"))

    def _dispatch(self) -> None:
        protocol = self._protocol
        if protocol.handshake_exc is not None:
            raise protocol.handshake_exc
        for event in protocol.events_received():
            if not isinstance(event, Frame):
                self.send(self._greeting)
            elif event.opcode not in _DATA:
                # The protocol has a response to a ping or a close.
                self._write()
            elif self._transport is not None:
                self._message += event.data
                if event.fin:
                    message, self._message = self._message, bytearray()
                    self._received(message.decode())
        if protocol.close_expected():
            raise protocol.parser_exc or EOFError(f"the server has closed it with {protocol.close_rcvd}")

    def _write(self) -> None:
        # Each system call gives up the GIL, and a busy program returns it only after 5 ms.
        data = b"".join(self._protocol.data_to_send())
        # After a few writes to a broken transport, asyncio would call log handlers on this thread.
        if self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)
