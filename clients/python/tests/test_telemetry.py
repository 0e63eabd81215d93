"""What is particular to Python's spans. The cases of all languages are in test/conformance."""

import contextvars
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import ReadableSpan, SpanProcessor, TracerProvider
from scripted import Service

import holdfast
from holdfast import Holdfast
from holdfast._telemetry import current_telemetry


class Recorder(SpanProcessor):
    interrupt: BaseException | None = None

    def __init__(self) -> None:
        self.names: list[str] = []
        self.statuses: list[trace.StatusCode] = []

    def on_end(self, span: ReadableSpan) -> None:
        self.names.append(span.name)
        self.statuses.append(span.status.status_code)
        if self.interrupt is not None:
            raise self.interrupt


@pytest.fixture
def recorder(monkeypatch: pytest.MonkeyPatch) -> Recorder:
    provider, processor = TracerProvider(shutdown_on_exit=False), Recorder()
    provider.add_span_processor(processor)
    # The real provider can be set only once per process.
    monkeypatch.setattr(trace, "get_tracer_provider", lambda: provider)
    return processor


def test_the_client_does_not_import_opentelemetry(service: Service) -> None:
    program = f"""
import sys, holdfast
with holdfast.Holdfast({service.url!r}) as client, client.lock("a"):
    assert "opentelemetry" not in sys.modules
"""
    subprocess.run([sys.executable, "-B", "-c", program], cwd=Path(holdfast.__file__).parents[1], check=True)


def test_the_api_without_a_provider_reports_nothing(service: Service, client: Holdfast) -> None:
    with client.lock("a"):
        assert current_telemetry() is None
    assert "traceparent" not in service.next("acquire")


def test_a_provider_need_not_be_hashable(
    client: Holdfast, recorder: Recorder, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Logfire's providers are dataclasses."""
    provider = SimpleNamespace(get_tracer=trace.get_tracer_provider().get_tracer)
    monkeypatch.setattr(trace, "get_tracer_provider", lambda: provider)
    client.acquire("a").release()
    assert recorder.names == ["holdfast.acquire"]


def test_an_interrupt_during_an_export_leaves_nothing_held(
    service: Service, client: Holdfast, recorder: Recorder
) -> None:
    recorder.interrupt = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        client.acquire("a", keep=60)
    assert service.next("release")["lockToken"] == service.next("acquire")["lockToken"]


def test_blocks_that_end_out_of_order_leave_no_span_current(client: Holdfast, recorder: Recorder) -> None:
    with ExitStack() as first, ExitStack() as second:
        first.enter_context(client.lock("a"))
        second.enter_context(client.lock("b"))
        inner = trace.get_current_span()
        first.close()
        assert trace.get_current_span() is inner
    assert trace.get_current_span() is trace.INVALID_SPAN
    assert recorder.names.count("holdfast.using") == 2


@pytest.mark.usefixtures("recorder")
def test_a_task_that_outlives_a_block_keeps_its_own_span(client: Holdfast) -> None:
    def task() -> None:
        with trace.get_tracer("program").start_as_current_span("task") as span:
            with client.lock("b"):
                pass
            assert trace.get_current_span() is span

    with client.lock("a"):
        inherited = contextvars.copy_context()
    inherited.run(task)


def test_a_block_may_end_in_another_context(
    client: Holdfast, recorder: Recorder, caplog: pytest.LogCaptureFixture
) -> None:
    """FastAPI runs each half of a dependency in a copy of the request's context."""
    stack = ExitStack()
    contextvars.copy_context().run(stack.enter_context, client.lock("a"))
    contextvars.copy_context().run(stack.close)
    assert recorder.names == ["holdfast.acquire", "holdfast.using"]
    assert not caplog.records


def test_a_generator_that_is_left_is_no_error(client: Holdfast, recorder: Recorder) -> None:
    def rows() -> Iterator[int]:
        with client.lock("a"):
            yield 1

    for _ in rows():
        break
    assert recorder.statuses == [trace.StatusCode.UNSET] * 2
