"""A server whose responses a test decides. The suite in test/conformance uses real servers."""

from __future__ import annotations

import json
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from queue import Queue
from typing import Any

from websockets.exceptions import ConnectionClosed
from websockets.http11 import Request as Handshake
from websockets.http11 import Response
from websockets.sync.server import ServerConnection, serve
from websockets.typing import Subprotocol

# Ends a test that hangs. No test is meant to come near it.
PATIENCE = 60
RENEWING = ("renew", "adopt", "session.keepalive")
GRANTED = ("acquire", "session.open", *RENEWING)


class Request(dict[str, Any]):
    socket: ServerConnection

    def respond(self, status: int, **fields: Any) -> None:
        self.push(id=self["id"], status=status, **fields)

    def reject(self, status: int, code: str, **fields: Any) -> None:
        self.respond(status, code=code, retryable=status > 500, **fields)

    def grant(self, status: int = 201, **fields: Any) -> None:
        ttl = self.get("ttlMs", 30_000)
        self.respond(status, **{"fencingToken": 7, "ttlMs": ttl, "expiresInMs": ttl, "waitedMs": 0, **fields})

    def force(self) -> None:
        self.push(event="lost", name=self["name"], lockToken=self["lockToken"], reason="forced")

    def push(self, **message: Any) -> None:
        with suppress(ConnectionClosed):
            self.socket.send(json.dumps(message))


class Service:
    """Grants everything, except the ops in `manual`. `next` returns the requests of an op in order."""

    def __init__(self) -> None:
        self.cluster = "c" * 16
        self.storage = "etcd"
        self.restore = 0
        self.load = 0
        self.early_release = False
        self.manual: set[str] = set()
        self.on_handshake: Callable[[ServerConnection, Handshake], Response | None] = lambda *_: None
        self.sockets: set[ServerConnection] = set()
        self.requests: defaultdict[str, Queue[Request]] = defaultdict(Queue)
        for op in (*GRANTED, "release", "get", "verify", "watch", "unwatch", "session.end", "ping"):
            self.requests[op] = Queue()
        self._server = serve(
            self._serve,
            "127.0.0.1",
            0,
            process_request=self._handshake,
            select_subprotocol=lambda *_: Subprotocol("holdfast.v1.4.json"),
        )
        self.url = f"http://127.0.0.1:{self._server.socket.getsockname()[1]}"

    def __enter__(self) -> Service:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_details: object) -> None:
        self._server.shutdown()

    def next(self, op: str) -> Request:
        return self.requests[op].get(timeout=PATIENCE)

    def tokens_of(self, op: str) -> set[str]:
        return {request["lockToken"] for request in list(self.requests[op].queue)}

    def _handshake(self, socket: ServerConnection, handshake: Handshake) -> Response | None:
        return self.on_handshake(socket, handshake)

    def _serve(self, socket: ServerConnection) -> None:
        self.sockets.add(socket)
        with suppress(ConnectionClosed):
            for text in socket:
                frame = json.loads(text)
                for request in map(Request, frame if isinstance(frame, list) else [frame]):
                    request.socket = socket
                    is_manual = request["op"] in self.manual
                    self.requests[request["op"]].put(request)
                    if is_manual:
                        continue
                    if request["op"] in GRANTED:
                        request.grant(200 if request["op"] in RENEWING else 201)
                    else:
                        request.respond(
                            200,
                            cluster=self.cluster,
                            storage=self.storage,
                            restore=self.restore,
                            load=self.load,
                            earlyRelease=self.early_release,
                        )
        self.sockets.discard(socket)


def in_background[T](work: Callable[[], T]) -> Future[T]:
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(work())
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def until(condition: Callable[[], object]) -> None:
    give_up_at = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < give_up_at
        time.sleep(0.01)
