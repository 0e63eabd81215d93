from collections.abc import Iterator

import pytest
from scripted import Service

from holdfast import Holdfast


@pytest.fixture
def service() -> Iterator[Service]:
    with Service() as started:
        yield started


@pytest.fixture
def client(service: Service) -> Iterator[Holdfast]:
    with Holdfast(service.url, timeout=60) as opened:
        yield opened
        opened.close(grace=0, release_locks=True)
