"""FastAPI runs the two halves of a dependency on any threads of its pool."""

import asyncio
from collections.abc import Iterator
from typing import Annotated

from fastapi import Depends, FastAPI
from fastapi.responses import PlainTextResponse
from work import PREFIX, client

from holdfast import Lock

app = FastAPI(default_response_class=PlainTextResponse)
two_at_a_time = client.lock(f"{PREFIX}/database", limit=2)
endings = {"first": asyncio.Event(), "second": asyncio.Event()}


def permit() -> Iterator[Lock]:
    with two_at_a_time as lock:
        yield lock


@app.get("/ready")
async def ready() -> str:
    return "ready"


@app.get("/begin/{name}")
async def begin(name: str, lock: Annotated[Lock, Depends(permit)]) -> str:
    await endings[name].wait()
    lock.assert_held()
    return "held"


@app.get("/end/{name}")
async def end(name: str) -> None:
    endings[name].set()
