"""The call that evaluates a client's expression. Only REST has it."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.commands.modification import find_element_instance
from flowplane_engine.core.variables.values import visible_json
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, check_size, decode_json, encode_json
from flowplane_engine.languages.feel.compiler import INSTANCE_NAME
from flowplane_engine.languages.variable_json import merge
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.declaration import command
from flowplane_engine.node.gateway.own_protocol import ExpressionEvaluation, Found
from flowplane_engine.node.gateway.routing import (
    ByKey,
)
from flowplane_engine.node.partitions.waiters import MAX_RESPONSE_BYTES
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition


@command("EvaluateExpression", ExpressionEvaluation, Found, home=ByKey())
def evaluate_expression(partition: Partition, request: ExpressionEvaluation) -> Reply[Found]:
    """Evaluate it within the budget of one step. The request's variables hide those of its scope."""
    if not request.key:
        return Reply(None, _evaluate(partition, request, None, request.variables))
    scope = find_element_instance(partition.engine.state, request.key)
    variables = merge(visible_json(scope), request.variables)
    # An error may quote the variables, so the evaluation itself waits until they are on disk.
    return partition.run(lambda: variables).convert(
        partial(_evaluate, partition, request, scope.describe_process_instance())
    )


def _evaluate(
    partition: Partition, request: ExpressionEvaluation, instance: dict[str, object] | None, variables: bytes
) -> Found:
    platform = partition.engine.state.cluster_variables.platform
    # The instance itself may have left the memory by now.
    if instance is not None:
        platform = {**(platform or {}), INSTANCE_NAME: instance}
    try:
        context = Context(decode_json(variables), partition.read_ms(), platform)
        value = Expression(request.text, is_cached=False).evaluate(context)
        check_size([value], context)
        result = encode_json(value)
    except EvaluationError as error:
        raise invalid_argument(f"The expression cannot be evaluated: {error}") from None
    if len(result) > MAX_RESPONSE_BYTES:
        raise invalid_argument(f"The expression's result has more than {MAX_RESPONSE_BYTES:,} bytes.")
    response = {
        "expression": request.text,
        "result": msgspec.Raw(result),
        "warnings": [{"message": note} for note in context.notes],
        "referencedSecrets": [],
    }
    return Found(msgspec.json.encode(response))
