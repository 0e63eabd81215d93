"""What the blocking and the asyncio client share. It runs on the callers' threads."""

from __future__ import annotations

import math
import os
import ssl
import weakref
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from typing import Any, NamedTuple, Self, cast

from . import _limits as limits
from . import _runtime
from ._blocks import Entry
from ._claim import Claim
from ._core import Core
from ._dialer import Settings
from ._environment import also_trusting, environment_authorities, private_context, with_environment
from ._errors import BadRequestError, ClosedError
from ._job import Work, in_task
from ._key import Key, KeyFunction
from ._mailbox import NO_TOPIC, Topic
from ._options import (
    LockOptions,
    Params,
    Seconds,
    adoption_of,
    boolean_of,
    cluster_id_of,
    fencing_token_of,
    integer_of,
    max_hold_of,
    name_of,
    names_of,
    params_of,
    seconds_of,
    string_of,
    urls_of,
)
from ._owner import environment_owner
from ._runtime import Runtime
from ._scopes import returns_to_with
from ._session import SessionClaim
from ._stop import until_stopped
from ._telemetry import AcquireReport, Subject, Telemetry, current_telemetry
from ._values import Handle, Message


class Operation(NamedTuple):
    """A checked call. One interface blocks for its result, and the other awaits it."""

    runtime: Runtime
    work: Work[Any]
    # Gets the result if the caller was interrupted. None: the work can't be cancelled.
    undo: Callable[[Any], object] | None
    topic: Topic = NO_TOPIC

    def run(self) -> Any:
        return self.runtime.run(self.work, self.undo, self.topic)

    def run_async(self) -> Awaitable[Any]:
        return self.runtime.run_async(self.work, self.undo, self.topic)


class Reported(NamedTuple):
    """An acquire that OpenTelemetry hears of. `fields` are those of its requests."""

    operation: Operation
    telemetry: Telemetry
    subject: Subject
    fields: Message

    def run(self) -> Any:
        with AcquireReport(self.telemetry, self.subject, self.fields) as report:
            report.held = self.operation.run()
        return report.held

    async def run_async(self) -> Any:
        with AcquireReport(self.telemetry, self.subject, self.fields) as report:
            report.held = await self.operation.run_async()
        return report.held


def reported(operation: Operation, kind: str, names: Sequence[str], fields: Message) -> Operation | Reported:
    """All acquires pass through here."""
    if telemetry := current_telemetry():
        return Reported(operation, telemetry, Subject(kind, names, fields.get("firing")), fields)
    return operation


def nothing_to_undo(_result: object) -> None:
    pass


# Creates the object that the caller gets for a claim, or for a list of claims.
Wrap = Callable[..., Any]


def holding(
    core: Core,
    work: Work[Any],
    wrap: Wrap,
    entry: Entry | None = None,
    names: Sequence[str] = (),
) -> Operation:
    """Wraps the result on the runtime's thread, where no signal handler can make the caller lose it."""
    is_call_scoped = entry is None and returns_to_with()

    async def wrapped() -> Any:
        held = wrap(await work())
        if is_call_scoped:
            held._polled.update(held._claims)
            for claim in held._claims:
                claim.is_scoped = True
        return held

    return Operation(
        core.runtime, wrapped, lambda held: [claim.discard() for claim in held._claims], Topic(names)
    )


class Acquirer:
    """A client or a session."""

    _defaults: Message
    _session: SessionClaim | None = None

    def _core(self) -> Core:
        raise NotImplementedError

    def _acquire(self, wrap: Wrap, name: str, options: LockOptions) -> Operation | Reported:
        stop = cast(Message, options).pop("_stop", None)
        is_standby = cast(Message, options).pop("_standby", False)
        arguments = name_of(name), *self._arguments_of(options)
        if is_standby:
            arguments[1].fields["standby"] = True
        core = self._core()
        work: Work[Claim] = partial(core.acquire, *arguments)
        if stop is not None:
            work = partial(until_stopped, work, stop, core.runtime.loop)
        operation = holding(core, work, wrap, entry=arguments[-1], names=arguments[:1])
        return reported(operation, "leadership" if is_standby else "lock", arguments[:1], arguments[1].fields)

    def _acquire_all(self, wrap: Wrap, names: Iterable[str], options: LockOptions) -> Operation | Reported:
        arguments = names_of(names), *self._arguments_of(options)
        if not arguments[0]:
            raise BadRequestError("names is empty")
        core = self._core()
        operation = holding(core, partial(core.acquire_all, *arguments), wrap, names=arguments[0])
        return reported(operation, "group", arguments[0], arguments[1].fields)

    def _arguments_of(self, options: LockOptions) -> tuple[Params, SessionClaim | None, Entry | None]:
        # A block passes its entry as an option, because a subclass may override `acquire`.
        entry = cast(Message, options).pop("_entry", None)
        return params_of(self._defaults, options), self._session, entry


def for_election(options: LockOptions) -> LockOptions:
    """A follower waits for ever by design, which the service must not report as a stuck lock."""
    return cast(LockOptions, {"wait": math.inf, **options, "_standby": True})


def check_not_decorated(name: object) -> None:
    """`@client.lock` without a name would replace the function with one that never runs it."""
    if callable(name):
        raise TypeError(
            'the decorator needs the name of a lock: write @client.lock("name"), '
            "or @client.locked(function) to derive it from the arguments"
        )


class BaseClient(Acquirer):
    # Not empty exactly when `from_env` has made the `ssl_context`, which a copy can then make again.
    _authorities: Sequence[bytes] = ()

    def __init__(
        self,
        url: str | Iterable[str],
        *,
        cluster_id: str | None = None,
        api_key: str | KeyFunction | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        ssl_context: ssl.SSLContext | None = None,
        owner: str | None = None,
        ttl: Seconds = limits.TTL,
        timeout: Seconds = limits.TIMEOUT,
        early_release: bool = True,
    ) -> None:
        """Creates a client. It connects at its first call, and reconnects by itself.

        url: the address of the service, or several to fail over between, in a list or separated by commas.
        cluster_id: the only cluster that the client may use. By default it keeps to the first that it finds.
        api_key: a key, or a function that returns the current access token for each new connection.
        ca_file: a PEM file with the certificate authorities to trust, instead of the system's.
        ssl_context: full control over TLS, instead of `ca_file`.
        owner, ttl: the defaults of this client's locks. Without an owner, they get HOLDFAST_OWNER or name
            this process, as in "orders@web-2:4711". An empty one turns that off.
        timeout: how long a call may take beyond its `wait`.
        early_release: if False, a release returns only once it is on disk.
        """
        urls = urls_of(url)
        timeout = seconds_of("timeout", timeout, limits.TIMEOUT_MIN, limits.TIMEOUT_MAX)
        key, tls = Key(api_key), _tls_of(urls, ca_file, ssl_context)
        self._settings = Settings(
            urls, key, tls, timeout, cluster_id_of(cluster_id), boolean_of("early_release", early_release)
        )
        self._defaults = _defaults_of({}, seconds_of("ttl", ttl, limits.TTL_MIN, limits.TTL_MAX), owner)
        # An invalid variable fails here, and not at the first call.
        environment_owner()
        self._ca_file = None if ca_file is None else os.path.abspath(ca_file)
        self._has_own_tls = ssl_context is not None
        self._is_closed = False
        self._start()

    @classmethod
    def from_env(cls, **options: Any) -> Self:
        """Creates a client from HOLDFAST_URL, HOLDFAST_API_KEY, HOLDFAST_CLUSTER_ID and HOLDFAST_CA.

        This client alone trusts that authority, besides the system's. Options of the constructor win.
        """
        options = with_environment(options)
        has_tls = options.get("ca_file") is not None or options.get("ssl_context") is not None
        if authorities := [] if has_tls else environment_authorities():
            options["ssl_context"] = also_trusting(authorities)
        client = cls(**options)
        client._authorities = authorities
        return client

    def _start(self) -> None:
        # A child process gets a core of its own.
        self._cores: dict[Runtime, Core] = {}
        weakref.finalize(self, _retire, self._cores).atexit = False

    def __getstate__(self) -> dict[str, Any]:
        """A copy has the same settings, its own connection, and none of the locks."""
        if self._has_own_tls and not self._authorities:
            raise TypeError("A client with an ssl_context can't be pickled: create one in each process")
        settings = self._settings
        plain = settings.timeout, settings.cluster_id, settings.early_release
        return vars(self) | {"_cores": None, "_settings": (settings.urls, settings.key.given, *plain)}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        urls, key, *plain = state["_settings"]
        context = also_trusting(self._authorities) if self._authorities else None
        self._settings = Settings(urls, Key(key), _tls_of(urls, self._ca_file, context), *plain)
        self._start()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {', '.join(self._settings.urls)}>"

    def _core(self) -> Core:
        runtime = _runtime.current()
        core = self._cores.get(runtime) or self._cores.setdefault(runtime, Core(runtime, self._settings))
        # Checked last, so that a close on another thread either is seen here or finds the core.
        if self._is_closed and not core.closing.is_deferred():
            raise ClosedError
        return core

    def _adopt(self, wrap: Wrap, handle: Handle, max_hold: Seconds) -> Operation | Reported:
        arguments, core = (adoption_of(handle), max_hold_of(max_hold)), self._core()
        fields = {"owner": self._defaults["owner"]} if "owner" in self._defaults else {}
        operation = holding(core, partial(core.adopt, *arguments, fields), wrap)
        return reported(operation, "adoption", [arguments[0].name], fields)

    def _open_session(self, wrap: Wrap, ttl: Seconds | None, owner: str | None) -> Operation:
        fields, core = _defaults_of(self._defaults, ttl, owner), self._core()
        return holding(core, partial(core.open_session, fields), partial(wrap, self, fields))

    def _query(self, op: str, name: str, fields: Message) -> Operation:
        request = {"op": op, "name": name_of(name), **fields}
        core = self._core()
        return Operation(core.runtime, partial(core.query, request), nothing_to_undo, Topic([name]))

    def _verify(self, name: str, fencing_token: int) -> Operation:
        return self._query("verify", name, {"fencingToken": fencing_token_of(fencing_token)})

    def _list(self, prefix: str, owner: str | None, page_size: int, cursor: str | None) -> Operation:
        request = {
            "op": "list",
            "prefix": string_of("prefix", prefix, limits.NAME_BYTES_MAX),
            "owner": "" if owner is None else string_of("owner", owner, limits.OWNER_BYTES_MAX),
            "limit": integer_of("page_size", page_size, limits.PAGE_SIZE_MAX),
        } | ({"cursor": cursor} if cursor else {})
        core = self._core()
        return Operation(core.runtime, partial(core.query, request), nothing_to_undo)

    def _force_release(self, name: str, reason: str, fencing_token: int | None) -> Operation:
        fields: Message = {"reason": string_of("reason", reason, limits.REASON_BYTES_MAX)}
        if fencing_token is not None:
            fields["fencingToken"] = fencing_token_of(fencing_token)
        return self._query("force", name, fields)

    def _close(
        self, release: bool, release_locks: bool, grace: Seconds | None, blocked_thread: int | None
    ) -> list[Operation]:
        seconds = None if grace is None else seconds_of("grace", grace, 0, limits.GRACE_MAX)
        flags = boolean_of("release", release), boolean_of("release_locks", release_locks)
        if release_locks and not release:
            raise BadRequestError("release_locks=True contradicts release=False")
        arguments = *flags, seconds, blocked_thread
        self._is_closed = True
        return [
            Operation(core.runtime, partial(in_task, partial(core.closing.close, *arguments)), None)
            for core in _living(self._cores)
        ]


def inherited_watch() -> RuntimeError:
    return RuntimeError("This watch belongs to the parent process: call watch() again after a fork")


def _defaults_of(inherited: Message, ttl: Seconds | None, owner: str | None) -> Message:
    given = {option: value for option, value in (("ttl", ttl), ("owner", owner)) if value is not None}
    return params_of(inherited, cast(LockOptions, given)).fields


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
    context = private_context()
    try:
        context.load_verify_locations(ca_file)
    except OSError as error:
        raise BadRequestError(f"ca_file {os.fspath(ca_file)!r} can't be read: {error}") from error
    return context
