"""The compiled modules avoid what mypyc gets wrong. These tests need no compiler."""

import ast

import pytest
from flowplane_engine.compiling.building import PACKAGE, list_modules
from tests.compiled.rules import find_violations

FOR_CHECKS = "if TYPE_CHECKING:\n    from a import B\n"
CONSTRUCTS = {
    "vars": ("def f(a):\n    return vars(a)", "neither a dictionary"),
    "slots": ("def f(a):\n    return a.__slots__", "neither a dictionary"),
    "file": ("FOLDER = Path(__file__)", "wrong path"),
    "nested function": ("def f():\n    def g(): ...\n    g()", "reference cycle"),
    "generator": ("def f(a):\n    return islice((b.c for b in a), 3)", "becomes a list"),
    "descriptor": ("class A:\n    def __set__(self, owner, value): ...", "never calls"),
    "Struct": ("class A(msgspec.Struct):\n    a: int", "Struct"),
    "dataclass with a base": ("@dataclass\nclass A(Generic[T]):\n    a: T", "base class"),
    "container": ("class A(dict[int, B]): ...", "garbage collector"),
    "field for checks": (f"{FOR_CHECKS}@dataclass\nclass A:\n    b: B[int]", "TYPE_CHECKING"),
    "exception's name": ("def f():\n try: g()\n except A as e: ...\n except B as e: ...", "another name"),
    "wait in finally": ("async def f():\n try: g()\n finally: await h()", "Other tasks"),
    "wait in except": ("async def f():\n try: g()\n except A: await h()", "Other tasks"),
    "yield in with": ("def f():\n with open(a): yield 1", "never leaves"),
    "async with": ("async def f():\n async with g(): ...", "Leaving this block"),
}


def test_no_compiled_module_breaks_a_rule():
    violations = [
        f"{path}:{line}: {message}"
        for path in list_modules()
        for line, message in find_violations((PACKAGE / path).read_text())
    ]

    assert violations == []


@pytest.mark.parametrize("name", CONSTRUCTS)
def test_each_rule_finds_its_construct(name):
    source, message = CONSTRUCTS[name]

    ((_, found),) = find_violations(source)

    assert message in found


def test_no_interpreted_class_extends_a_compiled_one():
    """Only exceptions and protocols allow that. The compilation would find it too, but only after minutes."""
    compiled = set(list_modules())
    closed = {
        (f"flowplane_engine.{path.removesuffix('.py').replace('/', '.')}", node.name)
        for path in compiled
        for node in ast.parse((PACKAGE / path).read_text()).body
        if isinstance(node, ast.ClassDef) and not {"Exception", "Protocol"} & set(map(ast.unparse, node.bases))
    }
    found = []
    for file in PACKAGE.rglob("*.py"):
        if str(file.relative_to(PACKAGE)) in compiled:
            continue
        body = ast.parse(file.read_text()).body
        imports = [node for node in body if isinstance(node, ast.ImportFrom)]
        names = {it.asname or it.name for node in imports for it in node.names if (node.module, it.name) in closed}
        classes = [node for node in body if isinstance(node, ast.ClassDef)]
        found += [f"{file.name}: {node.name}" for node in classes if names & set(map(ast.unparse, node.bases))]

    assert found == []


def test_the_view_is_not_compiled():
    assert [path for path in list_modules() if path.startswith("view/")] == []
