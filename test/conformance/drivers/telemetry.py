"""Plays the steps of test/conformance/telemetry/player.ts with the Python client."""

import asyncio
import inspect
import json
import sys
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any

from opentelemetry import metrics, trace
from opentelemetry.sdk.metrics import ExemplarFilter, MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace import ReadableSpan, SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor, SpanExportResult
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.sdk.trace.id_generator import RandomIdGenerator

from holdfast import AsyncHoldfast, Holdfast, HoldfastError

type Step = dict[str, Any]

interface, url, api_key = sys.argv[1:]
IS_ASYNC = interface == "asyncio"
CALLS = ("block", "decorator", "group", "elect", "once", "acquire", "forget", "handOver")
LEAVING = {
    "break": GeneratorExit(),
    "exit 0": SystemExit(0),
    "exit 1": SystemExit(1),
    "cancellation": asyncio.CancelledError(),
}
client: Any = (AsyncHoldfast if IS_ASYNC else Holdfast)(url, api_key=api_key, timeout=120)
lock_tokens: list[str] = []
results: list[str] = []
fault: Step = {}


def raise_at(moment: str) -> None:
    if fault.get("fault") == f"{moment} throws":
        raise RuntimeError("broken")


def stall(part: str) -> None:
    if fault.get("fault") == f"{part} stalls once":
        del fault["fault"]
        time.sleep(fault["ms"] / 1000)


class Ids(RandomIdGenerator):
    """The SDK catches the exceptions of processors itself, but not these."""

    def generate_span_id(self) -> int:
        raise_at("start")
        return super().generate_span_id()


class Processor(SpanProcessor):
    def on_end(self, span: ReadableSpan) -> None:
        raise_at("end")


class Exporter(InMemorySpanExporter):
    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        stall("exporter")
        return super().export(spans)


class Filter(ExemplarFilter):
    """The SDK calls it for each measurement."""

    def should_sample(self, *_args: object, **_options: object) -> bool:
        raise_at("end")
        stall("meter")
        return False


async def done(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


def finish(coroutine: Coroutine[Any, Any, None]) -> None:
    """With the blocking client, no step suspends its coroutine."""
    try:
        coroutine.send(None)
    except StopIteration:
        return
    raise AssertionError("a step has awaited something")


async def within(block: Any, work: Callable[[Any], Awaitable[None]]) -> None:
    if IS_ASYNC:
        async with block as held:
            await work(held)
    else:
        with block as held:
            await work(held)


async def call(step: Step, locks: Any) -> None:
    op, name = step["op"], step.get("name")
    seconds = {"ttl": "ttlMs", "wait": "waitMs", "max_hold": "maxHoldMs"}
    options = {option: step[field] / 1000 for option, field in seconds.items() if field in step}
    options |= {"limit": step["limit"]} if "limit" in step else {}

    async def work(held: Any = None) -> None:
        if held is not None:
            lock_tokens.extend(lock.lock_token for lock in (held if op == "group" else [held]))
        await play(step.get("inside", []), locks, held)

    function = work if IS_ASYNC else lambda held=None: finish(work(held))
    match op:
        case "block":
            await within(locks.lock(name, **options), work)
        case "decorator":
            await done(locks.locked(name, **options)(function)())
        case "group":
            await within(locks.lock_all(step["names"], **options), work)
        case "elect":
            await within(locks.elect(name, **options), work)
        case "once":
            await done(locks.once(name, step["key"], function, **options))
        case "forget":
            await done(locks.acquire(name, **options))
        case _:
            lock = await done(locks.acquire(name, **options))
            lock = await done(locks.adopt(lock.detach())) if op == "handOver" else lock
            await work(lock)
            await done(lock.release())


async def result_of(step: Step, locks: Any) -> str:
    try:
        if "cancelAfterMs" in step:
            async with asyncio.timeout(step["cancelAfterMs"] / 1000):
                await call(step, locks)
        else:
            await call(step, locks)
    except HoldfastError as error:
        if step.get("throws"):
            raise
        return error.code
    except GeneratorExit, SystemExit, asyncio.CancelledError:
        return "left"
    except TimeoutError:
        return "cancelled"
    except ValueError:
        return "failed"
    return "ok"


async def play(steps: list[Step], locks: Any, held: Any = None) -> None:
    for step in steps:
        match step["op"]:
            case op if op in CALLS:
                results.append(await result_of(step, locks))
            case "session":
                session = await done(client.session())
                await play(step["inside"], session)
                await done(session.end())
            case "span":
                trace.get_tracer("player").start_span("query").end()
            case "sleep":
                await done((asyncio.sleep if IS_ASYNC else time.sleep)(step["ms"] / 1000))
            case "fault":
                fault.update(step)
            case "force":
                await done(client.force_release(step["name"], reason="test"))
            case "leave":
                raise LEAVING[step["by"]]
            case "fail":
                raise ValueError(f"{held.lock_token} {api_key}")
            case "assertHeld":
                held.assert_held()
            case "awaitLoss":
                await done(held.lost.wait())


def describe_span(span: Any) -> dict[str, Any]:
    return {
        "scope": span.instrumentation_scope.name,
        "name": span.name,
        "kind": span.kind.name.lower(),
        "traceId": f"{span.context.trace_id:032x}",
        "spanId": f"{span.context.span_id:016x}",
        "parentId": f"{span.parent.span_id:016x}" if span.parent else "",
        "isError": not span.status.is_ok,
        "attributes": dict(span.attributes),
        "details": span.to_json(),
    }


def describe_points(data: Any) -> list[dict[str, Any]]:
    return [
        {
            "scope": scope.scope.name,
            "name": metric.name,
            "unit": metric.unit,
            "description": metric.description,
        }
        | {"attributes": dict(point.attributes)}
        | (
            {"count": point.value}
            if hasattr(point, "value")
            else {"count": point.count, "sum": point.sum, "buckets": point.explicit_bounds}
        )
        for scope in (data.resource_metrics[0].scope_metrics if data else [])
        for metric in scope.metrics
        for point in metric.data.data_points
    ]


async def main() -> None:
    # The client is in use before the program sets up OpenTelemetry.
    await call({"op": "block", "name": f"before-{interface}"}, client)
    exporter, reader, provider = Exporter(), InMemoryMetricReader(), TracerProvider(id_generator=Ids())
    provider.add_span_processor(Processor())
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    trace.set_tracer_provider(provider)
    metrics.set_meter_provider(MeterProvider([reader], exemplar_filter=Filter()))
    for line in sys.stdin:
        results.clear()
        if steps := json.loads(line):
            with trace.get_tracer("player").start_as_current_span("case"):
                await play(steps, client)
                fault.clear()
        spans = [describe_span(span) for span in exporter.get_finished_spans()]
        points = describe_points(reader.get_metrics_data())
        print(
            json.dumps({"results": results, "lockTokens": lock_tokens, "spans": spans, "points": points}),
            flush=True,
        )


asyncio.run(main())
