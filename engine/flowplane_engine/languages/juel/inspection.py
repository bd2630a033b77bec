"""Finds out, without running an expression, what it reads and why it cannot run."""

from __future__ import annotations

import re
from typing import Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.feel.compiler import MAX_HEIGHT
from flowplane_engine.languages.juel.methods import FUNCTIONS, METHODS, find_getter
from flowplane_engine.languages.juel.methods.spin import read_path
from flowplane_engine.languages.juel.moments import EPOCH, format_moment
from flowplane_engine.languages.juel.object_types import VALUE_CLASSES
from flowplane_engine.languages.juel.syntax import JuelSyntaxError, Kind, Node

_WAY_OUT: Final = "Let a worker do this in an external task, and return the result as a variable"
_GETTER: Final = re.compile(r"(?:get|is)([A-Z])(\w*)")
_NOT_VALUES: Final = frozenset({"execution", "task", "externalTask", FUNCTIONS})
# Camunda 7 provides these names itself, so they are never variables.
_MISSING_OBJECTS: Final = frozenset({"authenticatedUserId", "caseExecution"})


class Inspection:
    """Walks through a tree.

    Attributes:
        names: The variables that must exist if their part of the expression runs.
        objects: Those of them whose properties or methods it uses. In Camunda 7, each could also be a bean.
        methods: The methods of `execution` and `task` that it calls.
        writes: Whether it changes a variable or the task.
        problems: Each reason why it cannot run.
    """

    def __init__(self, tree: Node, owners: tuple[str, ...], unsupported: frozenset[str]) -> None:
        """Raise `JuelSyntaxError` if the tree is too high to evaluate."""
        self.names: set[str] = set()
        self.objects: set[str] = set()
        self.methods: set[str] = set()
        self.writes = False
        self.problems: list[str] = []
        self._owners = owners
        self._unsupported = unsupported
        self._require_values([self._visit(tree, 0)])

    def _visit(self, node: Node, height: int) -> str:
        """Return the name of an object such as `execution` if that is the node's value, and otherwise ""."""
        if height > MAX_HEIGHT:
            raise JuelSyntaxError("this is nested too deeply")
        if node.kind is Kind.NAME:
            return self._visit_name(node.value)
        owners = []
        for part in node.parts:
            owners.append(self._visit(part, height + 1))
        if node.kind in (Kind.METHOD, Kind.PROPERTY) and owners[0]:
            self._require_values(owners[1:])
            return self._visit_member(node, owners[0])
        if node.kind in (Kind.METHOD, Kind.PROPERTY) and node.parts[0].kind is Kind.NAME:
            self.objects.add(node.parts[0].value)
        if node.kind is Kind.METHOD:
            self._check_method(node)
        elif node.kind is Kind.FUNCTION and FUNCTIONS not in METHODS.get((node.value, len(node.parts)), ()):
            self.problems.append(f"the function {_describe(node.value, len(node.parts))} is not supported. {_WAY_OUT}")
        self._require_values(owners)
        return ""

    def _require_values(self, owners: list[str]) -> None:
        # A bean that gets `execution` has been reported already.
        if any(owners) and not self.problems:
            self.problems.append(f"{max(owners)} is not a value. Use one of its properties or methods")

    def _visit_name(self, name: str) -> str:
        if name in self._owners:
            return name
        if name == "externalTask":
            self.problems.append(f"{name} is not supported outside an error definition. Let the worker send a variable")
        elif name in _MISSING_OBJECTS:
            self.problems.append(f"{name} is not supported. Pass the value in a variable of another name")
        self.names.add(name)
        return ""

    def _visit_member(self, node: Node, owner: str) -> str:
        count = 0
        if node.kind is Kind.METHOD:
            name = node.value
            count = len(node.parts) - 1
            written = f"{owner}.{_describe(name, count)}"
        elif node.parts[1].kind is Kind.LITERAL:
            name = find_getter(owner, str(node.parts[1].value)) or ""
            written = f"{owner}.{str(node.parts[1].value)[:100]}"
        else:
            name = ""
            written = f"a computed property of {owner}"
        method = METHODS.get((name, count), {}).get(owner)
        if method is None or self._unsupported & {name, _name_property(name)}:
            self.problems.append(f"{written} is not supported. {_WAY_OUT}")
            return ""
        self.methods.add(name)
        self.writes |= method.writes
        return "execution" if name == "getExecution" else ""

    def _check_method(self, node: Node) -> None:
        receiver, *arguments = node.parts
        owners = METHODS.get((node.value, len(arguments)), {}).keys() - _NOT_VALUES
        if receiver.kind is Kind.NAME:
            # No variable has these types.
            owners -= {"DateTime", "JsonQuery", "TypedValue"}
        if not arguments and _name_property(node.value):
            # A call such as `order.getId()` is far more often one of the application's classes.
            owners -= VALUE_CLASSES.keys()
        if owners:
            if arguments and arguments[0].kind is Kind.LITERAL:
                self._check_literal(node.value, str(arguments[0].value))
            return
        written = _describe(node.value, len(arguments))
        if receiver.kind is Kind.NAME:
            problem = f"{receiver.value[:100]}.{written} calls a bean or a Java method, which the engine cannot run"
        else:
            problem = f"the method {written} is not supported"
        problem += f". {_WAY_OUT}"
        if not arguments and (name := _name_property(node.value)):
            problem += f". To read a field of a variable, write .{name}"
        self.problems.append(problem)

    def _check_literal(self, method: str, argument: str) -> None:
        try:
            if method == "jsonPath":
                read_path(argument)
            elif method == "toString":
                format_moment(EPOCH, argument)
        except EvaluationError as error:
            self.problems.append(f"{error}. {_WAY_OUT}")


def _describe(name: str, count: int) -> str:
    if any(known == name for known, _ in METHODS) and (name, count) not in METHODS:
        noun = "argument" if count == 1 else "arguments"
        return f"{name}() with {count} {noun}"
    return f"{name[:100]}()"


def _name_property(getter: str) -> str:
    found = _GETTER.fullmatch(getter[:100])
    return found[1].lower() + found[2] if found else ""
