"""Finds what mypyc gets wrong only for certain types, so these tests ask mypy for the type of each expression."""

import pytest
from flowplane_engine.compiling.building import PACKAGE, list_modules

pytestmark = pytest.mark.compiled

EXAMPLE = """
class Partition:
    failure: Exception | None

    def work(self) -> None: ...

    def lead(self) -> None:
        self.failure = None
        self.work()
        if self.failure is not None:
            raise self.failure


def is_same(first: tuple[int, str] | None, second: object) -> bool:
    return first is not None and first is second
"""


@pytest.fixture(scope="module")
def find(tmp_path_factory):
    """Return a function that lists the places of the expressions for which `is_faulty(expression, type_of)` holds."""
    from mypy import build, main, types  # noqa: PLC0415 - it is slow to import
    from mypy.server.subexpr import get_subexpressions  # noqa: PLC0415

    example = tmp_path_factory.mktemp("types") / "example.py"
    example.write_text(EXAMPLE)
    paths = [example, *(PACKAGE / path for path in list_modules())]
    flags = ["--config-file=", "--ignore-missing-imports", "--follow-imports=silent", "--cache-dir=/dev/null"]
    sources, options = main.process_options([*flags, *map(str, paths)])
    options.export_types = True
    options.preserve_asts = True
    result = build.build(sources, options)

    def type_of(expression):
        return types.get_proper_type(result.types.get(expression))

    return lambda is_faulty: {
        f"{source.module}:{expression.line}"
        for source in sources
        for expression in get_subexpressions(result.files[source.module])
        if is_faulty(expression, type_of)
    }


def test_no_compiled_module_reads_an_attribute_that_mypy_takes_for_none(find):
    """mypy assumes that no call changes an attribute, and mypyc turns that assumption into a check that fails."""
    from mypy import nodes, types  # noqa: PLC0415

    def is_taken_for_none(expression, type_of):
        is_read = isinstance(expression, nodes.MemberExpr | nodes.IndexExpr)
        return is_read and isinstance(type_of(expression), types.NoneType)

    assert find(is_taken_for_none) == {"example:10"}, "Read it in another function: see docs/develop/compiling.md."


def test_no_compiled_module_compares_a_tuple_by_its_identity(find):
    """mypyc copies a tuple of fixed length, so it is never the same object."""
    from mypy import nodes, types  # noqa: PLC0415

    def compares_tuple(expression, type_of):
        if not isinstance(expression, nodes.ComparisonExpr) or not {"is", "is not"} & set(expression.operators):
            return False
        operands = [type_of(operand) for operand in expression.operands]
        if any(isinstance(operand, types.NoneType) for operand in operands):
            return False
        members = map(types.get_proper_type, types.flatten_nested_unions(list(filter(None, operands))))
        # A named tuple is an ordinary object, and is not copied.
        fixed = [member for member in members if isinstance(member, types.TupleType)]
        return any(member.partial_fallback.type.fullname == "builtins.tuple" for member in fixed)

    assert find(compares_tuple) == {"example:15"}, "Compare with ==, or keep the tuple in a variable of type object."
