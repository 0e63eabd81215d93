"""pytest loads this through the package's entry point. No other module may import it, or pytest."""

import os
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from . import _pytest_guard as guard
from ._environment import VARIABLES
from ._pytest_guard import OPTION
from .testing import HoldfastService, HoldfastServiceError

# It is in the stash exactly when the option has taken effect.
_SHARED = pytest.StashKey[HoldfastService]()


def pytest_addoption(parser: pytest.Parser) -> None:
    purpose = "point the variables of Holdfast.from_env at one service, which is reset for each test"
    # None tells that pytest has found the option nowhere.
    parser.addini(OPTION, purpose, type="bool", default=None)


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> Generator[None]:
    """A wrapper runs before the hooks of other plugins, such as the one that loads Django's settings."""
    if early_config.getini(OPTION):
        _share_service(early_config)
    elif problem := _why_ignored(early_config, early_config.rootpath):
        raise pytest.UsageError(problem)
    return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """The test may belong to a project below the folder whose configuration pytest has read."""
    if _SHARED not in item.config.stash and (problem := _why_ignored(item.config, item.path.parent)):
        pytest.fail(problem, pytrace=False)


def _why_ignored(config: pytest.Config, folder: Path) -> str | None:
    """Explains why the option has no effect, unless nobody has asked for it."""
    if (is_on := config.getini(OPTION)) is not None:
        return guard.not_loaded(config.inipath) if is_on else None
    if file := guard.file_with_option(folder) or guard.file_with_option(config.invocation_params.dir):
        return (
            f"{file} sets {OPTION}, but pytest does not read it there. Set it to true or false in "
            f"pytest's section of {config.inipath or 'a configuration file in ' + str(config.rootpath)}"
        )
    return None


def _share_service(config: pytest.Config) -> None:
    if guard.has_unguarded_client:
        raise pytest.UsageError(
            f"{OPTION} is on, but Holdfast.from_env has run before it could take effect. "
            "A plugin probably imports the application: move that import into a fixture or conftest.py"
        )
    try:
        service = config.stash[_SHARED] = HoldfastService()
    except HoldfastServiceError as error:
        raise pytest.UsageError(f"{OPTION}: {error}") from error
    # An empty variable counts as unset, but the loader of a `.env` does not fill it in.
    variables = dict.fromkeys(VARIABLES, "") | {
        "HOLDFAST_URL": service.url,
        "HOLDFAST_API_KEY": service.api_key,
        guard.SERVICE_URL: service.url,
    }
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    for name, value in variables.items():
        patch.setenv(name, value)
    config.pluginmanager.register(_Sharing(service, variables))


class _Sharing:
    def __init__(self, service: HoldfastService, variables: dict[str, str]) -> None:
        self._service = service
        self._variables = variables

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        """An application may read the variables itself. This runs before any fixture can use its client."""
        for name, value in self._variables.items():
            if os.environ.get(name, "") != value:
                pytest.fail(guard.replaced(name), pytrace=False)

    @pytest.fixture(autouse=True)
    def _holdfast_reset(self) -> Iterator[None]:
        # Fixtures with a wider scope have run by now.
        self.pytest_runtest_setup()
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
