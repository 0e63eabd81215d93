"""What the blocking and the asyncio interface share. It runs on the callers' threads."""

from __future__ import annotations

import os
import ssl
import weakref
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Generic, NamedTuple, TypeVar

from . import _limits as limits
from . import _runtime
from ._claim import Claim
from ._connection import log
from ._core import Core, discard_all, release_all
from ._dialer import Key, KeyFunction, Settings
from ._errors import BadRequestError, ClosedError, HoldfastError, LockLostError
from ._options import (
    LockOptions,
    Seconds,
    integer_of,
    name_of,
    names_of,
    seconds_of,
    string_of,
    terms_of,
    urls_of,
)
from ._runtime import Runtime, Work
from ._values import Handle, Message

T = TypeVar("T")


class Operation(NamedTuple):
    """A checked call. One interface blocks for its result, and the other awaits it."""

    runtime: Runtime
    work: Work[Any]
    # Gets the result if the caller was interrupted. None: the work can't be cancelled.
    undo: Callable[[Any], object] | None

    def run(self) -> Any:
        return self.runtime.run(self.work, self.undo)

    async def run_async(self) -> Any:
        return await self.runtime.run_async(self.work, self.undo)


def nothing_to_undo(_result: object) -> None:
    pass


class BaseClient:
    def __init__(
        self,
        url: str | Iterable[str],
        *,
        api_key: str | KeyFunction | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        ssl_context: ssl.SSLContext | None = None,
        owner: str | None = None,
        ttl: Seconds = limits.TTL,
        timeout: Seconds = limits.TIMEOUT,
    ) -> None:
        """Creates a client. It connects at its first call, and reconnects by itself.

        url: the address of the service, or several to fail over between.
        api_key: a key, or a function that returns the current access token for each new connection.
        ca_file: a PEM file with the certificate authorities to trust, instead of the system's.
        ssl_context: full control over TLS, instead of `ca_file`.
        owner, ttl: the defaults of this client's locks.
        timeout: how long a call may take beyond its `wait`.
        """
        urls = urls_of(url)
        timeout = seconds_of("timeout", timeout, limits.TIMEOUT_MIN, limits.TIMEOUT_MAX)
        self._settings = Settings(urls, Key(api_key), _tls_of(urls, ca_file, ssl_context), timeout)
        self._defaults = terms_of({}, {"ttl": ttl} if owner is None else {"ttl": ttl, "owner": owner}).fields
        # A child process gets a core of its own.
        self._cores: dict[Runtime, Core] = {}
        self._is_closed = False
        weakref.finalize(self, _retire, self._cores).atexit = False

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {', '.join(self._settings.urls)}>"

    def _core(self) -> Core:
        runtime = _runtime.current()
        core = self._cores.get(runtime) or self._cores.setdefault(runtime, Core(runtime, self._settings))
        # Checked last, so that a close on another thread either is seen here or finds the core.
        if self._is_closed:
            raise ClosedError
        return core

    def _acquire(self, name: str, options: LockOptions) -> Operation:
        arguments = name_of(name), terms_of(self._defaults, options)
        core = self._core()
        return Operation(core.runtime, partial(core.acquire, *arguments), Claim.discard)

    def _acquire_all(self, names: Iterable[str], options: LockOptions) -> Operation:
        arguments = names_of(names), terms_of(self._defaults, options)
        if not arguments[0]:
            raise BadRequestError("names is empty")
        core = self._core()
        return Operation(core.runtime, partial(core.acquire_all, *arguments), discard_all)

    def _adopt(self, handle: Handle) -> Operation:
        if not isinstance(handle, Mapping):
            raise BadRequestError(
                f"a handle must be the dict from detach(), not of type {type(handle).__name__}"
            )
        name = name_of(handle.get("name"))
        token = string_of("the lockToken of a handle", handle.get("lockToken"), limits.TOKEN_BYTES_MAX)
        renewal: Message = {"op": "renew", "name": name, "lockToken": token}
        if "ttlMs" in handle:
            renewal["ttlMs"] = integer_of("the ttlMs of a handle", handle["ttlMs"], limits.TTL_MAX * 1000)
        core = self._core()
        return Operation(core.runtime, partial(core.adopt, renewal), lambda claim: claim.end("detached"))

    def _query(self, op: str, name: str, fields: Message) -> Operation:
        request = {"op": op, "name": name_of(name), **fields}
        core = self._core()
        return Operation(core.runtime, partial(core.query, request), nothing_to_undo)

    def _verify(self, name: str, fencing_token: int) -> Operation:
        # A string may be a lock token, which no message may show.
        if isinstance(fencing_token, str):
            raise BadRequestError("fencing_token must be an integer, not a string")
        token = integer_of("fencing_token", fencing_token, limits.FENCING_TOKEN_MAX)
        return self._query("verify", name, {"fencingToken": token})

    def _close(self) -> list[Operation]:
        self._is_closed = True
        return [Operation(core.runtime, core.close, None) for core in _living(self._cores)]


def _living(cores: dict[Runtime, Core]) -> list[Core]:
    return [core for core in list(cores.values()) if not core.runtime.is_inherited]


def _retire(cores: dict[Runtime, Core]) -> None:
    for core in _living(cores):
        core.runtime.post(core.connection.retire)


def _tls_of(
    urls: list[str], ca_file: str | os.PathLike[str] | None, context: ssl.SSLContext | None
) -> ssl.SSLContext | None:
    if ca_file is None:
        needs_default = context is None and any(url.startswith("wss:") for url in urls)
        return ssl.create_default_context() if needs_default else context
    if context is not None:
        raise BadRequestError("give ca_file or ssl_context, not both")
    # It verifies the chain and the host name. The default context of Python 3.13 would also demand
    # extensions that the certificates of many private authorities lack.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(ca_file)
    except OSError as error:
        raise BadRequestError(f"ca_file {os.fspath(ca_file)!r} can't be read: {error}") from error
    return context


class Held:
    """One lock, or several that are held together."""

    def __init__(self, claims: Sequence[Claim]) -> None:
        self._claims = claims

    def remaining(self) -> float:
        """Seconds for which the lock can be trusted without another renewal. 0 if it is not held."""
        return min(claim.remaining() for claim in self._claims)

    def assert_held(self) -> None:
        """Raises `LockLostError` unless the lock can be trusted now."""
        for claim in self._claims:
            if error := claim.error():
                raise error

    def _is_lost(self) -> bool:
        return any(claim.is_lost() for claim in self._claims)

    def _on_loss(self, listener: Callable[[], None]) -> None:
        for claim in self._claims:
            claim.on_loss(listener)

    def _loss(self) -> LockLostError | None:
        return next((claim.error() for claim in self._claims if claim.is_lost()), None)

    def _release(self) -> list[Operation]:
        """The lock counts as released from now on. A child process leaves its parent's locks alone."""
        for claim in self._claims:
            claim.end("released")
        runtime = self._claims[0].runtime
        return [] if runtime.is_inherited else [Operation(runtime, partial(release_all, self._claims), None)]

    def _leave(self, failure: HoldfastError | None, error: BaseException | None) -> None:
        """Ends a block. `failure` is that of the release, and `error` is what the block raised."""
        loss = self._loss()
        if loss is None and failure is not None:
            # The work was done under the lock, and the release goes on in the background.
            log.warning("The release of %r failed: %s", self, failure)
        # KeyboardInterrupt, SystemExit and cancellations go on.
        if loss is None or isinstance(error, LockLostError) or not isinstance(error, Exception | None):
            return
        raise loss from error or loss.__cause__


class OneLock(Held):
    def __init__(self, claim: Claim) -> None:
        super().__init__((claim,))

    @property
    def name(self) -> str:
        return self._claims[0].name

    @property
    def fencing_token(self) -> int:
        """Rises with each grant. Pass it to the resource, which must reject lower ones than it has seen."""
        return self._claims[0].fencing_token

    @property
    def lock_token(self) -> str:
        """The secret that renews and releases this claim."""
        return self._claims[0].token

    def detach(self) -> Handle:
        """Stops renewing and leaves the lock held. Another client must `adopt` it before its TTL ends."""
        claim = self._claims[0]
        if not claim.end("detached"):
            self.assert_held()
        return Handle(
            name=claim.name, lockToken=claim.token, fencingToken=claim.fencing_token, ttlMs=claim.ttl_ms
        )

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name!r} fencing_token={self.fencing_token}>"


class Entries(Generic[T]):
    """The locks of a context manager that several threads or tasks may be inside at once."""

    def __init__(self) -> None:
        self._entries: list[tuple[object, T]] = []

    def add(self, caller: object, held: T) -> None:
        self._entries.append((caller, held))

    def take(self, caller: object) -> T:
        entries = self._entries[::-1]
        # Frameworks may leave a block on another thread or task than the one that entered it.
        entry = next((entry for entry in entries if entry[0] == caller), entries[-1])
        self._entries.remove(entry)
        return entry[1]
