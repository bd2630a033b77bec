"""Finds the constructs that mypy accepts and that mypyc compiles into something else, or into a crash."""

import ast
import re

_FUNCTIONS = ast.FunctionDef | ast.AsyncFunctionDef
_SUSPENSIONS = ast.Await | ast.Yield | ast.YieldFrom | ast.AsyncWith | ast.AsyncFor
_INTROSPECTION = {"__dict__", "__slots__"}
_CONTAINER = re.compile(r"\b(dict|list|set|deque|defaultdict|OrderedDict|Counter)\b")
# These read a generator to its end, or mypyc compiles them into a loop that stops early.
_WHOLE_READERS = {"all", "any", "next", "sum", "min", "max", "sorted", "list", "tuple", "set", "frozenset", "dict"}
_WHOLE_READERS |= {"join", "extend", "update", "fromkeys", "Counter", "nsmallest", "nlargest"}
_IGNORED_METHODS = {"__set__", "__delete__", "__set_name__", "__getattribute__"}


def find_violations(source):
    """Return a line number and a message for each such construct in a module."""
    module = ast.parse(source)
    found = [*_check_introspection(module), *_check_nested_functions(module), *_check_classes(module)]
    found += [*_check_special_methods(module), *_check_handlers(module), *_check_suspensions(module)]
    found += _check_generators(module)
    return sorted((node.lineno, message) for node, message in found)


def _check_introspection(module):
    for node in ast.walk(module):
        is_vars = isinstance(node, ast.Call) and ast.unparse(node.func) == "vars"
        if is_vars or (isinstance(node, ast.Attribute) and node.attr in _INTROSPECTION):
            yield node, "A compiled object has neither a dictionary nor slots. Name the attributes."
        if isinstance(node, ast.Name) and node.id == "__file__":
            yield node, "A compiled module may have a wrong path. Find the file from a module that is not compiled."


def _check_nested_functions(module):
    """A function that is returned lives as long as its expression or its decorator, so its cycle does no harm."""
    for function in ast.walk(module):
        if not isinstance(function, _FUNCTIONS):
            continue
        returns = [node for node in ast.walk(function) if isinstance(node, ast.Return)]
        returned = {node.id for statement in returns for node in ast.walk(statement) if isinstance(node, ast.Name)}
        for node in ast.walk(function):
            if node is not function and isinstance(node, _FUNCTIONS) and node.name not in returned:
                yield node, "A nested function forms a reference cycle. Use a method, a partial or a lambda."


def _check_generators(module):
    calls = [node for node in ast.walk(module) if isinstance(node, ast.Call) and node.args]
    read = {call.args[0] for call in calls if ast.unparse(call.func).rpartition(".")[2] in _WHOLE_READERS}
    for node in ast.walk(module):
        if isinstance(node, ast.GeneratorExp) and node not in read:
            yield node, "This generator becomes a list, even if its reader stops early. Use a loop or a list."


def _check_special_methods(module):
    for node in ast.walk(module):
        if isinstance(node, _FUNCTIONS) and node.name in _IGNORED_METHODS:
            yield node, "Python never calls this method of a compiled class."


def _check_handlers(module):
    for function in ast.walk(module):
        if isinstance(function, _FUNCTIONS):
            kinds = {}
            for node in ast.walk(function):
                is_named = isinstance(node, ast.ExceptHandler) and node.name
                if is_named and kinds.setdefault(node.name, ast.unparse(node.type)) != ast.unparse(node.type):
                    yield node, "The name keeps the type of its first exception. Use another name."


def _check_suspensions(module):
    # A `with` statement always resumes the generator of its context manager.
    managing = (it for it in ast.walk(module) if isinstance(it, _FUNCTIONS) and _has_decorator(it, "contextmanager"))
    resumed = {node for function in managing for node in ast.walk(function)}
    for node in ast.walk(module):
        if isinstance(node, ast.Try):
            inside = (it for block in (*node.handlers, *node.finalbody) for it in ast.walk(block))
            for suspension in filter(lambda it: isinstance(it, _SUSPENSIONS), inside):
                yield suspension, "Other tasks would see this exception as theirs. Wait after the block."
        has_cleanup = isinstance(node, ast.With) or (isinstance(node, ast.Try) and node.finalbody)
        if has_cleanup and node not in resumed:
            for suspension in filter(lambda it: isinstance(it, ast.Yield | ast.YieldFrom), ast.walk(node)):
                yield suspension, "A compiled generator that is dropped never leaves its block."
        if isinstance(node, ast.AsyncWith):
            managers = [item.context_expr for item in node.items]
            # Leaving a lock or a timeout never waits.
            if any(isinstance(it, ast.Call) and ast.unparse(it.func) != "asyncio.timeout" for it in managers):
                yield node, "Leaving this block may wait while an exception is handled. Use it in uncompiled code."


def _check_classes(module):
    for node in module.body:
        if not isinstance(node, ast.ClassDef):
            continue
        bases = " ".join(map(ast.unparse, node.bases))
        is_dataclass = _has_decorator(node, "dataclass")
        if "Struct" in bases:
            yield node, "A compiled Struct loses its fields' types. Move it to a module that is not compiled."
        if _CONTAINER.search(bases):
            yield node, "A compiled container hides its attributes from the garbage collector. Do not compile it."
        if is_dataclass and bases:
            yield node, "A compiled dataclass cannot have a base class."
        if is_dataclass or "NamedTuple" in bases:
            yield from _check_fields(node, _list_imports_for_checks(module))


def _has_decorator(definition, name):
    return any(name in ast.unparse(decorator) for decorator in definition.decorator_list)


def _check_fields(record, unavailable):
    for field in record.body:
        if isinstance(field, ast.AnnAssign):
            head = field.annotation.value if isinstance(field.annotation, ast.Subscript) else field.annotation
            if ast.unparse(head) in unavailable - {"Callable"}:
                yield field, "mypyc loads the class of this field. Import it outside `if TYPE_CHECKING`."


def _list_imports_for_checks(module):
    blocks = [node for node in module.body if isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"]
    aliases = [node for block in blocks for node in ast.walk(block) if isinstance(node, ast.alias)]
    return {alias.asname or alias.name for alias in aliases}
