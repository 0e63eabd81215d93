"""Reports spans and metrics to OpenTelemetry, with the names of docs/guides/telemetry.md.

The client does not import OpenTelemetry. A program that has set it up has imported it, and the client looks
for that at each call. The SDK calls the program's processors and exporters, which may block or raise. So it
never runs on the runtime's thread, and its exceptions reach no caller.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import Any, NamedTuple, Self

from . import _runtime
from ._claim import Claim
from ._errors import HoldfastError, LockLostError
from ._loop import now
from ._session import BoundClaim
from ._values import Message

_TRACE = "opentelemetry.trace"
_METRICS = "opentelemetry.metrics"
_CONTEXT = "opentelemetry.context"
_SCOPE = "holdfast"
_BUCKETS = (0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 3600)
# The outcomes that don't make a span an error.
_EXPECTED = ("acquired", "completed", "lock_held", "wait_timeout", "already_succeeded", "cancelled")
# In the context of a block, it leads to the block's `WorkSpan`.
_WORK_KEY = "holdfast-work"
_LOST = "lock_lost"
_NO_SPAN = nullcontext()


class Subject(NamedTuple):
    """What a call acquires."""

    kind: str
    names: Sequence[str]
    firing: str | None = None


class _Guard:
    """Suppresses the SDK's exceptions, and warns of the first."""

    _has_warned = False

    def __enter__(self) -> None:
        pass

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> bool:
        if isinstance(error, Exception) and not self._has_warned:
            self._has_warned = True
            runtime = _runtime.current()
            message = f"Some spans or metrics are missing, because OpenTelemetry raised {error!r}"
            runtime.post(partial(runtime.log.warning, message))
        return isinstance(error, Exception)


_guard = _Guard()


class _Instruments:
    def __init__(self, meter: Any) -> None:
        histogram = partial(meter.create_histogram, unit="s", explicit_bucket_boundaries_advisory=_BUCKETS)
        self.wait = histogram("holdfast.client.wait.duration", description="Time that an acquire took")
        self.hold = histogram("holdfast.client.hold.duration", description="Time that a lock was held")
        self.acquires = meter.create_counter("holdfast.client.acquires", "{acquire}", "Acquires")
        self.losses = meter.create_counter("holdfast.client.losses", "{lock}", "Lost locks")


class Telemetry(NamedTuple):
    """The program may have set up only one of the two."""

    tracer: Any
    instruments: _Instruments | None

    def start_span(self, name: str, kind: str, subject: Subject) -> Any:
        """Returns None if there is no tracer, or it fails."""
        if self.tracer is None:
            return None
        with _guard:
            attributes: Message = {"holdfast.kind": subject.kind, "holdfast.lock": subject.names[0]}
            if subject.kind == "group":
                attributes["holdfast.lock_count"] = len(subject.names)
            if subject.firing is not None:
                attributes["holdfast.firing"] = subject.firing
            return self.tracer.start_span(
                name, kind=sys.modules[_TRACE].SpanKind[kind], attributes=attributes
            )
        return None


def current_telemetry() -> Telemetry | None:
    """Returns None unless the program has set a provider."""
    if _TRACE in sys.modules or _METRICS in sys.modules:
        with _guard:
            return _telemetry_of(
                _provider(_TRACE, "get_tracer_provider"), _provider(_METRICS, "get_meter_provider")
            )
    return None


def _provider(api: str, getter: str) -> Any:
    # Another thread may still be importing the module.
    get = getattr(sys.modules.get(api), getter, None)
    provider = get and get()
    # Libraries import the API in any case. Its own providers do nothing, but that takes time.
    return None if type(provider).__module__.startswith(api) else provider


# The last providers and their telemetry. `lru_cache` would reject Logfire's, which are not hashable.
_last: tuple[Any, Any, Telemetry | None] = None, None, None


def _telemetry_of(traces: Any, metrics: Any) -> Telemetry | None:
    global _last
    if traces is None and metrics is None:
        return None
    last_traces, last_metrics, telemetry = _last
    if traces is not last_traces or metrics is not last_metrics:
        tracer = traces and traces.get_tracer(_SCOPE)
        telemetry = Telemetry(tracer, metrics and _Instruments(metrics.get_meter(_SCOPE)))
        _last = traces, metrics, telemetry
    return telemetry


class AcquireReport:
    """Encloses an acquire, whose caller sets `held`. It adds the trace context to `fields`."""

    held: Any = None

    def __init__(self, telemetry: Telemetry, subject: Subject, fields: Message) -> None:
        self._instruments = telemetry.instruments
        self._kind = subject.kind
        self._span = telemetry.start_span("holdfast.acquire", "CLIENT", subject)
        if self._span is not None:
            with _guard:
                if (ids := self._span.get_span_context()).is_valid:
                    fields["traceparent"] = (
                        f"00-{ids.trace_id:032x}-{ids.span_id:016x}-0{ids.trace_flags & 1}"
                    )
        self._started_at = now()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        claims: Sequence[Claim] = () if self.held is None else self.held._claims
        try:
            self._report(error, claims)
        except BaseException:
            # A signal handler has raised, perhaps during a long export, so the caller never gets the locks.
            for claim in claims:
                claim.keep_ms = 0
                claim.leave()
            raise

    def _report(self, error: BaseException | None, claims: Sequence[Claim]) -> None:
        moment, outcome = now(), "acquired" if error is None else _rejection_of(error)
        if instruments := self._instruments:
            for claim in claims:
                _Hold(instruments, self._kind, claim, moment)
            with _guard:
                attributes = {"holdfast.kind": self._kind, "holdfast.outcome": outcome}
                instruments.wait.record(moment - self._started_at, attributes)
                instruments.acquires.add(1, attributes)
        details: Message = {}
        if claims and self._kind != "group":
            details["holdfast.fencing_token"] = claims[0].fencing_token
        elif isinstance(error, HoldfastError) and error.holder and error.holder.owner:
            details["holdfast.holder"] = error.holder.owner
        elif isinstance(error, LockLostError):
            details["holdfast.loss_reason"] = error.reason
        _end(self._span, outcome, details)


class _Hold:
    """Reports the end of a claim once. A release does that itself, because the process may exit next."""

    _ended_at: float | None = None

    def __init__(self, instruments: _Instruments, kind: str, claim: Claim, granted_at: float) -> None:
        self._instruments = instruments
        self._kind = kind
        self._granted_at = granted_at
        # Of several threads, only one can take the claim from the list.
        self._unreported = [claim]
        claim.report_end = self._report
        claim.on_end += (self._ended,)
        if claim.ended:
            self._ended()

    def _ended(self) -> None:
        if self._ended_at is not None:
            return
        self._ended_at = now()
        for claim in self._unreported.copy():
            if claim.ended != "released":
                claim.runtime.post(partial(claim.runtime.reports.add, self._report))

    def _report(self) -> None:
        try:
            claim = self._unreported.pop()
        except IndexError:
            return
        outcome = claim.ended
        # A lock shares the fate of its session, so it is no loss if the program has ended the session.
        if outcome == "session_ended" and isinstance(claim, BoundClaim):
            outcome = claim.session.ended or outcome
        # The parent reports its own locks.
        if claim.runtime.is_inherited:
            return
        with _guard:
            attributes = {"holdfast.kind": self._kind, "holdfast.outcome": outcome}
            self._instruments.hold.record((self._ended_at or now()) - self._granted_at, attributes)
            if outcome not in ("released", "detached"):
                self._instruments.losses.add(1, attributes)


class WorkSpan:
    """The span of a block or firing, from before its acquire. It is the current span until `end`."""

    # Empty until the lock is acquired.
    claims: Sequence[Claim] = ()
    # Whether a firing's success could not be recorded. The same error of a nested firing doesn't count.
    is_unrecorded = False
    _is_ended = False

    def __init__(self, span: Any) -> None:
        self._span = span
        with _guard:
            context = sys.modules[_CONTEXT]
            self._outer = context.get_current()
            context.attach(context.set_value(_WORK_KEY, self, sys.modules[_TRACE].set_span_in_context(span)))

    @classmethod
    def start(cls, kind: str, names: Sequence[str], firing: str | None = None) -> WorkSpan | None:
        if not (kind and names and (telemetry := current_telemetry())):
            return None
        name = "holdfast.once" if kind == "firing" else "holdfast.using"
        span = telemetry.start_span(name, "INTERNAL", Subject(kind, names, firing))
        return None if span is None else cls(span)

    def end(self, error: BaseException | None) -> None:
        self._is_ended = True
        # Not `detach`, because a block may end out of order, or in another context, as in FastAPI.
        with _guard:
            context = sys.modules[_CONTEXT]
            while (work := context.get_value(_WORK_KEY)) is not None and work._is_ended:
                # A task may have outlived the block that created it, and begun a span of its own.
                if work is not self and sys.modules[_TRACE].get_current_span() is not work._span:
                    break
                context.attach(work._outer)
        outcome, lost = self._outcome_of(error), self._lost_claim()
        _end(self._span, outcome, {"holdfast.loss_reason": lost.ended} if lost and outcome == _LOST else {})

    def _lost_claim(self) -> Claim | None:
        return next((claim for claim in self.claims if claim.is_lost()), None)

    def _outcome_of(self, error: BaseException | None) -> str:
        """The error may be about another lock, so only the span's own claims decide on a loss."""
        if not self.claims:
            return "already_succeeded" if error is None else _rejection_of(error)
        if error is None:
            return "completed"
        if self.is_unrecorded:
            return "not_recorded"
        if self._lost_claim():
            return _LOST
        # A firing that doesn't return is recorded as failed.
        if self.claims[0].is_firing:
            return "failed"
        if isinstance(error, GeneratorExit) or (isinstance(error, SystemExit) and error.code in (0, None)):
            return "completed"
        return "cancelled" if isinstance(error, asyncio.CancelledError) else "failed"


def ending(span: WorkSpan | None, error: BaseException | None = None) -> AbstractContextManager[None]:
    """Ends the span after the enclosed code: with what that raises, or else with `error`."""
    return _NO_SPAN if span is None else _ending(span, error)


@contextmanager
def _ending(span: WorkSpan, error: BaseException | None) -> Iterator[None]:
    try:
        yield
    except BaseException as raised:
        span.end(raised)
        raise
    span.end(error)


def _rejection_of(error: BaseException) -> str:
    """The outcome of an acquire that has failed."""
    if isinstance(error, HoldfastError):
        return error.code
    return "bad_request" if isinstance(error, TypeError) else "cancelled"


def _end(span: Any, outcome: str, attributes: Message) -> None:
    """No message or traceback is recorded, because the program's errors can contain lock tokens and keys."""
    if span is None:
        return
    with _guard:
        span.set_attributes(attributes | {"holdfast.outcome": outcome})
        if outcome not in _EXPECTED:
            span.set_attribute("error.type", outcome)
            span.set_status(sys.modules[_TRACE].StatusCode.ERROR)
        span.end()
