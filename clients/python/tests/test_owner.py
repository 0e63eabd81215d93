"""The default owner. The suite in test/conformance shows it on real servers."""

import json
import sys
from pathlib import Path

import pytest

from holdfast._owner import owner_of, process_owner


def test_it_is_cleaned_and_cut_as_in_every_client() -> None:
    cases = Path(__file__).parents[3] / "test/conformance/default-owners.json"
    if not cases.exists():
        pytest.skip("the cases are only in the repository")
    for program, host, pid, owner in json.loads(cases.read_bytes()):
        assert owner_of(program, host, pid) == owner


@pytest.mark.parametrize(
    ("script", "program"),
    [("/srv/orders.py", "orders"), ("/srv/shop/__main__.py", "shop"), ("-c", "python"), ("\udcff", "_")],
)
def test_it_names_the_program_only(monkeypatch: pytest.MonkeyPatch, script: str, program: str) -> None:
    monkeypatch.setattr(sys, "argv", [script, "--password", "secret"])
    assert process_owner().partition("@")[0] == program
