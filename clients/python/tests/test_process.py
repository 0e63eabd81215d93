"""Forks, signals and the interpreter's exit, each in a program of its own."""

import os
import pickle
import signal
import ssl
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
from scripted import PATIENCE, Service, until

import holdfast


def start(service: Service, code: str) -> subprocess.Popen[str]:
    head = f"import holdfast, os, sys, threading\nurl = {service.url!r}\n"
    head += f"client = holdfast.Holdfast(url, timeout={PATIENCE})\n"
    return subprocess.Popen(
        [sys.executable, "-W", "ignore::DeprecationWarning", "-c", head + textwrap.dedent(code)],
        env=os.environ | {"PYTHONPATH": str(Path(holdfast.__file__).parent.parent)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def output_of(program: subprocess.Popen[str]) -> str:
    try:
        return program.communicate(timeout=PATIENCE)[0]
    finally:
        program.kill()


def test_a_child_uses_the_client_and_leaves_the_parents_lock_alone(service: Service) -> None:
    code = """
        with client.lock("parent", ttl=600) as lock:
            if os.fork() == 0:
                print("lost in the child:", lock.lost.is_set())
                client.acquire("child").release()
                client.close()
                sys.exit()
            os.wait()
            client.acquire("later").release()
    """
    assert output_of(start(service, code)) == "lost in the child: True\n"
    parent, child, later = (service.next("acquire") for _ in range(3))
    assert parent.socket is later.socket is not child.socket
    assert len({parent["lockToken"], child["lockToken"], later["lockToken"]}) == 3
    assert parent["owner"] == later["owner"] != child["owner"]
    assert [service.next("release")["name"] for _ in range(3)] == ["child", "later", "parent"]


def test_a_child_does_not_keep_the_parents_socket_open(service: Service) -> None:
    code = """
        client.acquire("a")
        if child := os.fork():
            print(child)
        else:
            os.closerange(1, 3)
            threading.Event().wait(120)
    """
    child = int(output_of(start(service, code)))
    try:
        until(lambda: not service.sockets)
    finally:
        os.kill(child, signal.SIGKILL)


def start_child(service: Service, folder: Path, method: str, run: str) -> subprocess.Popen[str]:
    """The child's `work` takes and releases a lock. The package is imported before any fork."""
    service.early_release, service.manual = True, {"release"}
    (folder / "tasks.py").write_text("def work(client):\n    client.acquire('a').release()\n")
    code = f"""
        sys.path.insert(0, {str(folder)!r})
        import multiprocessing
        from concurrent.futures import ProcessPoolExecutor
        from tasks import work
        context = multiprocessing.get_context({method!r})
        context.set_forkserver_preload(["holdfast"])
        {run}
    """
    return start(service, code)


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
@pytest.mark.parametrize(
    "run",
    [
        "context.Process(target=work, args=[client]).start()",
        "with ProcessPoolExecutor(1, context) as pool: pool.submit(work, client).result()",
    ],
    ids=["process", "executor"],
)
def test_a_child_waits_for_its_early_release(service: Service, tmp_path: Path, method: str, run: str) -> None:
    program = start_child(service, tmp_path, method, run)
    release = service.next("release")
    assert release["early"]
    release.push(event="released", id=release["id"])
    with pytest.raises(subprocess.TimeoutExpired):
        program.wait(1)
    release.reject(504, "outcome_unknown")
    service.next("release").respond(204)
    assert output_of(program) == ""


def test_the_worker_of_a_pool_does_not_release_early(service: Service, tmp_path: Path) -> None:
    program = start_child(
        service, tmp_path, "fork", "with context.Pool(1) as pool: pool.apply(work, [client])"
    )
    release = service.next("release")
    release.respond(204)
    assert output_of(program) == ""
    assert "early" not in release


def test_a_forked_child_logs_its_unconfirmed_release_once(service: Service) -> None:
    service.early_release, service.manual = True, {"release"}
    code = """
        if os.fork() == 0:
            holdfast.Holdfast(url, timeout=5).acquire("a").release()
        else:
            os.wait()
    """
    program = start(service, code)
    release = service.next("release")
    release.push(event="released", id=release["id"])
    assert output_of(program).count("'a' may stay held") == 1


def test_nothing_keeps_the_interpreter_from_exiting(service: Service) -> None:
    code = """
        def holding():
            with client.lock("in a generator"):
                yield

        lock, generator = client.acquire("a"), holding()
        next(generator)
        try:
            holdfast.Holdfast(url, api_key=threading.Event().wait, timeout=0.1).get("a")
        except holdfast.UnavailableError:
            print("done")
    """
    assert output_of(start(service, code)) == "done\n"


def test_an_interrupted_acquire_is_released_before_the_exit(service: Service) -> None:
    service.manual = {"acquire"}
    code = """
        import signal
        signal.signal(signal.SIGINT, signal.default_int_handler)
        client.acquire("a", wait=600)
    """
    program = start(service, code)
    request = service.next("acquire")
    program.send_signal(signal.SIGINT)
    assert output_of(program).endswith("KeyboardInterrupt\n")
    assert service.next("release")["lockToken"] == request["lockToken"]


def test_a_client_that_is_dropped_closes_its_socket_after_its_last_lock(service: Service) -> None:
    lock = holdfast.Holdfast(service.url, timeout=PATIENCE).acquire("a", ttl=3)
    assert service.next("renew").socket is service.next("acquire").socket
    lock.release()
    until(lambda: not service.sockets)


@pytest.mark.parametrize("call", ["client.elect('a').__enter__()", "next(client.watch('a'))"])
def test_an_endless_retry_warns_without_any_logging_setup(service: Service, call: str) -> None:
    service.on_handshake = lambda socket, _: socket.respond(404, "")
    code = f"import signal; signal.alarm({PATIENCE}); client = holdfast.Holdfast(url, timeout=0.2); {call}"
    with start(service, code) as program:
        assert program.stdout is not None
        line = program.stdout.readline()
        program.kill()
    assert line.startswith(f"Holdfast is unavailable at {service.url.replace('http', 'ws')}")


def test_a_used_client_can_be_pickled_but_not_its_locks(client: holdfast.Holdfast, service: Service) -> None:
    lock = client.acquire("a")
    with pickle.loads(pickle.dumps(client.lock("b"))):
        assert service.next("acquire").socket is not service.next("acquire").socket
    for held in (lock, client.session(), client.acquire_all(["c"])):
        with pytest.raises(TypeError, match=r"detach\(\)"):
            pickle.dumps(held)
    with pytest.raises(TypeError, match="in each process"):
        pickle.dumps(holdfast.Holdfast(service.url, ssl_context=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)))
