"""Modifies an instance of the reference interpreter.

The rules come from Camunda 8's page concepts/process-instance-modification, and from docs/build/engine-rest.md.
"""

from tests.reference.expressions import Variables
from tests.reference.interpreter import Interpreter
from tests.reference.model import Element
from tests.reference.tokens import Refused, Token


def activate(
    interpreter: Interpreter,
    element: Element,
    variables: dict[str, Variables],
    scope: Token,
) -> None:
    """Activate an element below a scope, in new instances of the subprocesses between the two.

    The keys of `variables` are the ids of scopes. An empty id means the process instance.
    """
    entered = _list_scopes_between(scope, element)
    if scope.is_body or any(subprocess.is_multi_instance for subprocess in entered):
        raise Refused("The element is inside a multi-instance subprocess.")
    if not scope.is_working:
        raise Refused("The scope is waiting for a listener.")
    for subprocess in entered:
        scope = interpreter.add_token(subprocess, scope)
        scope.steps = interpreter.run_entered_scope(scope)
    for outer in scope.list_scopes():
        if not outer.is_body:
            outer.variables |= variables.get("" if outer.is_process else outer.element.id, {})
    interpreter.activate(element, scope)


def find_active_scope(scope: Token, element: Element, terminated: Token | None) -> Token:
    """Return the innermost scope around an element that is active, and that the modification does not end."""
    for subprocess in _list_scopes_between(scope, element):
        active = [child for child in scope.children if child.element is subprocess and child is not terminated]
        if not active or subprocess.is_multi_instance:
            break
        if len(active) > 1:
            raise Refused("The subprocess has several active instances.")
        scope = active[0]
    return scope


def find_common_scope(source: Token, target: Element) -> Token:
    """Return the scope in which a moved token stays."""
    return next(it for it in source.parent.list_scopes() if it.element in target.list_scopes())


def terminate(token: Token) -> None:
    """Terminate a token, and each scope of which it was the last one."""
    while not token.is_process and token.parent.children == [token] and not token.parent.arrivals:
        token = token.parent
    if token.is_process and token.parent:
        raise Refused("The modification would terminate a called process instance.")
    token.remove()


def _list_scopes_between(scope: Token, element: Element) -> list[Element]:
    scopes = element.list_scopes()
    return scopes[scopes.index(scope.element) + 1 :]
