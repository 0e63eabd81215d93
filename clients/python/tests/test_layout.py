"""The structure of the package."""

import ast
from graphlib import TopologicalSorter
from pathlib import Path

import holdfast


def imports_of(module: Path) -> set[str]:
    """Returns the modules of the package that it imports, also for the type checker."""
    nodes = [node for node in ast.walk(ast.parse(module.read_text())) if isinstance(node, ast.ImportFrom)]
    return {node.module or alias.name for node in nodes if node.level == 1 for alias in node.names}


def test_no_modules_import_each_other() -> None:
    graph = {module.stem: imports_of(module) for module in Path(holdfast.__file__).parent.glob("*.py")}
    assert "_keeper" in graph["_claim"]
    TopologicalSorter(graph).prepare()
