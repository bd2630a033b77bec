"""FEEL, the expression language of DMN and BPMN models: expressions, their values, and JSON."""

from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.errors import EvaluationError, FeelSyntaxError
from flowplane_engine.languages.feel.expression import Expression
from flowplane_engine.languages.feel.temporal_arithmetic import due_time
from flowplane_engine.languages.feel.temporal_text import parse_temporal
from flowplane_engine.languages.feel.text import as_text, check_size, decode_json, encode_json
from flowplane_engine.languages.feel.unary_tests import UnaryTests
from flowplane_engine.languages.feel.values import type_name

__all__ = [
    "Context",
    "EvaluationError",
    "Expression",
    "FeelSyntaxError",
    "UnaryTests",
    "as_text",
    "check_size",
    "decode_json",
    "due_time",
    "encode_json",
    "parse_temporal",
    "type_name",
]
