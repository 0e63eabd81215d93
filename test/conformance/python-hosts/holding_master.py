"""An application whose master holds a lock while uWSGI forks, and whose client thread is busy then."""

import os
import time
from collections.abc import Callable

import uwsgi
from work import PREFIX, TTL, client, outlast_ttl

lock = client.acquire(f"{PREFIX}/master", ttl=TTL)
runtime, busy_until = lock._claims[0].runtime, time.monotonic() + 1


def keep_busy() -> None:
    sum(range(500_000))
    if time.monotonic() < busy_until:
        runtime.post(keep_busy)


def application(environ: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    start_response("200 OK", [])
    return [outlast_ttl().encode() if environ["PATH_INFO"] == "/work" else b"ready"]


uwsgi.post_fork_hook = lambda: os.write(1, f"worker {uwsgi.worker_id()} has {lock.lost}\n".encode())
runtime.post(keep_busy)
