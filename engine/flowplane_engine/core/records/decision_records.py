"""What the log keeps of a decision's evaluation. Only the view reads it, so it has all names that the view shows."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, TypeAlias

import msgspec

from flowplane_engine.languages.dmn.model import Table
from flowplane_engine.languages.feel import EvaluationError, encode_json

if TYPE_CHECKING:
    from flowplane_engine.languages.dmn.evaluation import EvaluatedDecision, Evaluation
    from flowplane_engine.languages.dmn.model import Decision, Input, Output

# Beyond this, a record has no further inputs and rules, and only the start of each result.
MAX_RECORD_BYTES: Final = 64 * 1024
MAX_VALUE_BYTES: Final = 16 * 1024
_MAX_NAME_BYTES: Final = 256
# What a text costs besides its letters.
_TEXT_BYTES: Final = 8

# A column's id and label, and its value as JSON.
Cell: TypeAlias = tuple[str, str, str]


class RecordedDecision(msgspec.Struct, array_like=True, gc=False):
    """One decision of an evaluation. Each of the `rules` that matched has its id and number."""

    key: int
    id: str
    name: str
    version: int
    is_table: bool
    result: str
    inputs: list[Cell] = []
    rules: list[tuple[str, int, list[Cell]]] = []


class EvaluationRecord(msgspec.Struct, array_like=True, gc=False):
    """One evaluation. `owner_key` is the business rule task, or 0. A `failure` is that of the last decision."""

    owner_key: int
    decision_key: int
    file_key: int
    failure: str
    decisions: list[RecordedDecision]


class EvaluationRecorder:
    """Makes one record, and counts its bytes in `size`."""

    def __init__(self) -> None:
        self.size = 0

    def record(self, owner_key: int, decision: Decision, evaluation: Evaluation) -> EvaluationRecord:
        """Return an evaluation's record. The requested decision is recorded first, so the size limit cuts it last."""
        failure = self._cut(evaluation.failure, MAX_VALUE_BYTES)
        decisions = list(map(self._record_decision, reversed(evaluation.decisions)))
        return EvaluationRecord(owner_key, decision.key, decision.file.key, failure, decisions[::-1])

    def _record_decision(self, evaluated: EvaluatedDecision) -> RecordedDecision:
        decision = evaluated.decision
        table = evaluated.decision.logic
        names = self._cut(decision.id), self._cut(decision.name)
        result = self._encode(evaluated.result)
        recorded = RecordedDecision(decision.key, *names, decision.version, isinstance(table, Table), result)
        if isinstance(table, Table):
            trace = evaluated.before_failure or evaluated
            recorded.inputs = self._record_cells(table.inputs, trace.inputs)
            recorded.rules = [
                (self._cut(rule.id), rule.number, self._record_cells(table.outputs, values))
                for rule, values in trace.matches
                if self.size < MAX_RECORD_BYTES
            ]
        return recorded

    def _record_cells(self, columns: list[Input] | list[Output], values: list[Any]) -> list[Cell]:
        return [
            (self._cut(columns[index].id), self._cut(columns[index].label), self._encode(value))
            for index, value in enumerate(values[: len(columns)])
            if self.size < MAX_RECORD_BYTES
        ]

    def _encode(self, value: Any) -> str:
        try:
            text = encode_json(value)[:MAX_VALUE_BYTES].decode(errors="ignore")
        except (EvaluationError, UnicodeError):
            # An input or a required decision may have a value that JSON cannot hold.
            text = "null"
        # Large values leave half of the record's size limit to the rules.
        return self._cut(text, max(MAX_RECORD_BYTES // 2 - self.size, _MAX_NAME_BYTES))

    def _cut(self, text: str, limit: int = _MAX_NAME_BYTES) -> str:
        content = text[:limit].encode(errors="replace")[:limit]
        self.size += len(content) + _TEXT_BYTES
        return content.decode(errors="ignore")
