"""No file imports a test module, so a change to one test module cannot break another."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


def imports_of_test_modules(source: str) -> Iterator[int]:
    """Yield the line of each statement that imports a test module or a name from one."""
    if not re.search(r"(?<!def )\btest_", source):
        return  # parsing is slow, and most files only define tests
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import | ast.ImportFrom):
            names = [getattr(node, "module", None) or "", *(alias.name for alias in node.names)]
            if any(part.startswith("test_") for name in names for part in name.split(".")):
                yield node.lineno


@pytest.mark.parametrize("folder", ["tests", "engine/tests"])
def test_no_file_imports_a_test_module(folder: str) -> None:
    found = [
        f"{path.relative_to(ROOT)}:{line}"
        for path in sorted((ROOT / folder).rglob("*.py"))
        for line in imports_of_test_modules(path.read_text())
    ]
    assert not found, f"These lines import a test module. Move what they share to a helper module: {found}"


def test_every_form_of_import_is_found() -> None:
    source = """\
from tests.console.test_pages import page
from tests.console import test_pages as pages
import tests.console.test_pages
from .test_pages import page
def late(): from . import test_pages
from tests.testbed import objects
from django.test import Client
"""
    assert list(imports_of_test_modules(source)) == [1, 2, 3, 4, 5]
