"""pytest loads this through the package's entry point. No other module may import it, or pytest."""

import os
from collections.abc import Generator, Iterator

import pytest

from ._environment import VARIABLES
from .testing import HoldfastService, HoldfastServiceError

_OPTION = "holdfast_set_env"
# It is in the stash exactly when the option is on.
_SHARED = pytest.StashKey[HoldfastService]()


def pytest_addoption(parser: pytest.Parser) -> None:
    purpose = "point the variables of Holdfast.from_env at one service, which is reset for each test"
    parser.addini(_OPTION, purpose, type="bool", default=False)


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> Generator[None]:
    """A wrapper runs before the hooks of other plugins, such as the one that loads Django's settings."""
    if early_config.getini(_OPTION):
        try:
            service = early_config.stash[_SHARED] = HoldfastService()
        except HoldfastServiceError as error:
            raise pytest.UsageError(f"{_OPTION}: {error}") from error
        patch = pytest.MonkeyPatch()
        early_config.add_cleanup(patch.undo)
        for name in VARIABLES:
            patch.delenv(name, raising=False)
        patch.setenv("HOLDFAST_URL", service.url)
        patch.setenv("HOLDFAST_API_KEY", service.api_key)
        early_config.pluginmanager.register(_Sharing(service))
    return (yield)


class _Sharing:
    def __init__(self, service: HoldfastService) -> None:
        self._service = service

    def pytest_collection_finish(self) -> None:
        # The tests would pass on whatever server that is, and their firings would make its jobs skip.
        if os.environ.get("HOLDFAST_URL") != self._service.url:
            raise pytest.UsageError(f"{_OPTION} is on, but a plugin or an import has replaced HOLDFAST_URL")

    @pytest.fixture(autouse=True)
    def _holdfast_reset(self) -> Iterator[None]:
        self._service.reset()
        yield
        self._service._close_clients()


@pytest.fixture
def holdfast_service(pytestconfig: pytest.Config) -> Iterator[HoldfastService]:
    """An empty lock service on a real Holdfast server, with client(), expire(name) and outage()."""
    if shared := pytestconfig.stash.get(_SHARED, None):
        yield shared
        return
    with HoldfastService() as service:
        yield service
