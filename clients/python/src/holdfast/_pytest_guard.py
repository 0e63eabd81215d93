"""Keeps the tests of a project with `holdfast_set_env` away from real servers.

They would pass there, and their firings would make the real jobs skip. `from_env` takes part, because the
plugin can't see all that happens to the environment. So this module does not import pytest.
"""

import os
import re
import sys
from functools import cache
from pathlib import Path

from ._errors import BadRequestError

OPTION = "holdfast_set_env"
# The plugin repeats HOLDFAST_URL here, where no `.env` replaces it. Child processes inherit it.
SERVICE_URL = "PYTEST_HOLDFAST_URL"

# pytest reads only one of these files.
_FILES = (
    "pytest.toml",
    ".pytest.toml",
    "pytest.ini",
    ".pytest.ini",
    "pyproject.toml",
    "tox.ini",
    "setup.cfg",
)
_TURNED_ON = rf"""(?im)^[\w \t."']*\b{OPTION}["']?\s*[=:]\s*["']?(?:true|t|yes|y|on|1)\b"""

# Whether `from_env` has run in this process without the plugin's variables.
has_unguarded_client = False


def check_address(url: object) -> None:
    """Raises if the option is set, but `from_env` is about to use another address than the service's."""
    global has_unguarded_client
    if service_url := os.environ.get(SERVICE_URL):
        if url not in (service_url, [service_url]):
            raise BadRequestError(replaced("HOLDFAST_URL"))
        return
    has_unguarded_client = True
    is_in_pytest = "PYTEST_VERSION" in os.environ and "pytest" in sys.modules
    lacks_plugin = is_in_pytest and f"{__package__}._pytest_plugin" not in sys.modules
    if lacks_plugin and (file := file_with_option(Path.cwd())):
        raise BadRequestError(not_loaded(file))


def replaced(variable: str) -> str:
    return (
        f"{OPTION} is on, but something has replaced {variable}. Load a .env without overriding "
        "variables that are set, and give any other address to the constructor"
    )


def not_loaded(file: Path | None) -> str:
    return (
        f"{file} sets {OPTION}, but pytest has not loaded the plugin in time. "
        "Pass -p holdfast, and let no other plugin import the application"
    )


@cache
def file_with_option(folder: Path) -> Path | None:
    """Finds the nearest file in or above the folder that turns the option on, in any section."""
    for name in _FILES:
        file = folder / name
        if os.access(file, os.R_OK) and file.is_file() and re.search(_TURNED_ON, file.read_text("latin-1")):
            return file
    return None if folder == folder.parent else file_with_option(folder.parent)
