"""Evaluates an expression."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.languages.feel.parser import MAX_LENGTH
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.calls.expressions import evaluate_expression
from flowplane_engine.node.gateway.own_protocol import ExpressionEvaluation
from flowplane_engine.node.rest.bodies import BodyWithVariables, Int64
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Since, Spread
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest

route = make_router(Since("1.7.0"), scopes=(Scope.READ_INSTANCES,), spread=Spread.OWN_CELL)


class _ExpressionBody(BodyWithVariables):
    expression: str
    scope_key: Int64 = 0


# An expression can read an instance's variables, so it needs the scope for reading them.
@route("POST", "/expression/evaluation")
def _evaluate(request: RestRequest) -> Reply[msgspec.Raw]:
    body = request.read(_ExpressionBody)
    if not body.expression.strip() or len(body.expression) > MAX_LENGTH:
        raise invalid_argument(f'Give an expression such as "=x + y", of at most {MAX_LENGTH:,} characters.')
    # Clients send -1 for no key.
    evaluation = ExpressionEvaluation(max(body.scope_key, 0), body.expression, body.stored_variables)
    return request.call(evaluate_expression, evaluation).convert(lambda found: msgspec.Raw(found.content))
