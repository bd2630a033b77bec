"""Evaluates an expression."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.feel.parser import MAX_LENGTH
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.own_protocol import ExpressionEvaluation
from flowplane_engine.node.rest.bodies import BodyWithVariables, Int64

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest, RestRoutes


class _ExpressionBody(BodyWithVariables):
    expression: str
    scope_key: Int64 = 0


async def _evaluate(request: RestRequest) -> msgspec.Raw:
    body = request.read(_ExpressionBody)
    if not body.expression.strip() or len(body.expression) > MAX_LENGTH:
        raise invalid_argument(f'Give an expression such as "=x + y", of at most {MAX_LENGTH:,} characters.')
    # Clients send -1 for no key.
    evaluation = ExpressionEvaluation(max(body.scope_key, 0), body.expression, body.document)
    return msgspec.Raw((await request.call("EvaluateExpression", evaluation)).content)


ROUTES: Final[RestRoutes] = {"POST /expression/evaluation": _evaluate}
