"""Turns a decision's evaluation into its record, within the record's limits."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.records.decision_records import (
    MAX_RECORD_BYTES,
    MAX_VALUE_BYTES,
    Cell,
    EvaluationRecord,
    RecordedDecision,
)
from flowplane_engine.languages.dmn.model import Table
from flowplane_engine.languages.feel import EvaluationError, encode_json

if TYPE_CHECKING:
    from flowplane_engine.languages.dmn.evaluation import EvaluatedDecision, Evaluation
    from flowplane_engine.languages.dmn.model import Decision, Input, Output

_MAX_NAME_BYTES: Final = 256
# What a text costs besides its letters.
_TEXT_BYTES: Final = 8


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
        except EvaluationError, UnicodeError:
            # An input or a required decision may have a value that JSON cannot hold.
            text = "null"
        # Large values leave half of the record's size limit to the rules.
        return self._cut(text, max(MAX_RECORD_BYTES // 2 - self.size, _MAX_NAME_BYTES))

    def _cut(self, text: str, limit: int = _MAX_NAME_BYTES) -> str:
        content = text[:limit].encode(errors="replace")[:limit]
        self.size += len(content) + _TEXT_BYTES
        return content.decode(errors="ignore")
