"""pytest loads this through the package's entry point. No other module may import it, or pytest."""

from collections.abc import Iterator

import pytest

from .testing import HoldfastService


@pytest.fixture
def holdfast_service() -> Iterator[HoldfastService]:
    """An empty lock service on a real Holdfast server, with client(), expire(name) and outage()."""
    with HoldfastService() as service:
        yield service
