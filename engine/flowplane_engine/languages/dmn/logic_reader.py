"""Reads the logic of one decision or knowledge model: tables, literal expressions and other boxed expressions."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import read_setting
from flowplane_engine.languages.bpmn.problems import Problems, shorten
from flowplane_engine.languages.bpmn.reading.source import MARKED_NAMES, MAX_EXPRESSION_LENGTH, NULL, RECENT_FEEL
from flowplane_engine.languages.dmn.camunda7 import EMPTY_CELL
from flowplane_engine.languages.dmn.camunda7_cells import FeelCondition, JuelCondition, JuelFormula
from flowplane_engine.languages.dmn.model import (
    Aggregation,
    BoxedContext,
    BoxedControl,
    BoxedFunction,
    BoxedList,
    DecisionFile,
    HitPolicy,
    Input,
    Invocation,
    Logic,
    Output,
    Rule,
    Table,
    compile_formula,
)
from flowplane_engine.languages.feel import Expression, UnaryTests
from flowplane_engine.languages.feel.plain_cells import PLAIN_RESULT, PLAIN_TEST
from flowplane_engine.languages.feel.tokens import has_marked_name

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.languages.bpmn.document import XmlElement

RECENT_LOGIC: Final = "Knowledge models, boxed expressions, PRIORITY and OUTPUT ORDER"
RANKING_POLICIES: Final = (HitPolicy.PRIORITY, HitPolicy.OUTPUT_ORDER)
_MAX_DEPTH: Final = 30
# Each one's FEEL, and its parts. "match", "return" and "satisfies" get the item.
_CONTROLS: Final = {
    "conditional": ("=if `if`() then `then`() else `else`()", ("if", "then", "else")),
    "filter": ("=(for it in `in`() return {value: it})[`match`(value)].value", ("in", "match")),
    "for": ("=for it in `in`() return `return`(it)", ("in", "return")),
    "some": ("=some it in `in`() satisfies `satisfies`(it)", ("in", "satisfies")),
    "every": ("=every it in `in`() satisfies `satisfies`(it)", ("in", "satisfies")),
}
BOXES: Final = ("context", "invocation", "relation", "list", "functionDefinition", *_CONTROLS)
_KINDS: Final = ("decisionTable", "literalExpression", *BOXES)


@dataclass(frozen=True, slots=True)
class LogicReader:
    """`owner` names the decision or knowledge model in messages. `functions` are the names that may be called."""

    file: DecisionFile
    problems: Problems
    is_new: bool
    owner: str
    owner_id: str
    functions: frozenset[str] = frozenset()
    depth: int = 0

    def report(self, text: str) -> None:
        """Record a problem of the owner."""
        self.problems.add_message(f"The {self.owner} {text}.", self.owner_id)

    def with_functions(self, names: Iterable[str]) -> LogicReader:
        """Return a reader for expressions that may also call these."""
        return replace(self, functions=self.functions.union(names))

    def read_within(self, holder: XmlElement, *, may_be_empty: bool = False) -> Logic:
        """Return the logic that an element holds."""
        for kind in _KINDS:
            for element in children_of(holder, kind):
                return self._read(element)
        if not may_be_empty:
            self.report("has no table and no expression")
        return NULL

    def read_function(self, element: XmlElement) -> BoxedFunction:
        """Return a function definition, or the logic of a knowledge model."""
        if (kind := document.attribute(element, "kind")) not in ("", "FEEL"):
            self.report(f"has a function of the kind {shorten(kind)!r}; only FEEL is supported")
        names = self._read_names(children_of(element, "formalParameter"), "parameter")
        return BoxedFunction(names, self.with_functions(names).read_within(element))

    def _read(self, element: XmlElement) -> Logic:
        kind = element.tag.rpartition("}")[2]
        if kind == "decisionTable":
            return self._read_table(element)
        if kind == "literalExpression":
            return self._read_expression(element, "an expression")
        self.file.recent_feature = RECENT_LOGIC
        if self.depth == _MAX_DEPTH:
            self.report(f"has boxed expressions that are nested more than {_MAX_DEPTH} deep")
            return NULL
        return replace(self, depth=self.depth + 1)._read_box(element, kind)

    def _read_box(self, element: XmlElement, kind: str) -> Logic:
        match kind:
            case "context":
                return self._read_context(element)
            case "invocation":
                return self._read_invocation(element)
            case "relation":
                return self._read_relation(element)
            case "list":
                return BoxedList([self._read(it) for it in children_of(element, *_KINDS)])
            case "functionDefinition":
                return self.read_function(element)
            case _:
                return self._read_control(element, kind)

    def _read_names(self, elements: list[XmlElement], noun: str) -> list[str]:
        names = [name_of(it) for it in elements]
        if len(set(names) - {""}) < len(names):
            self.report(f"needs a name of its own for each {noun}")
        return names

    def _read_context(self, element: XmlElement) -> BoxedContext:
        entries = children_of(element, "contextEntry")
        names = [variable_of(it) for it in entries]
        if "" in names[:-1] or len(set(names)) < len(names):
            self.report("needs a name of its own for each entry of a context, except for the result at its end")
        inner = self.with_functions(names)
        return BoxedContext([(variable_of(it), inner.read_within(it, may_be_empty=True)) for it in entries])

    def _read_invocation(self, element: XmlElement) -> Invocation:
        text = "".join(self._read_text(it, "an invocation") for it in children_of(element, "literalExpression"))
        name = " ".join(text.strip("`").split())
        if name not in self.functions:
            self.report(f"invokes {shorten(name)!r}, which is no knowledge model that it requires")
        parameters = element.findall("{*}binding/{*}parameter")
        arguments = (self.read_within(it.getparent(), may_be_empty=True) for it in parameters)
        return Invocation(name, dict(zip(self._read_names(parameters, "parameter"), arguments, strict=True)))

    def _read_relation(self, element: XmlElement) -> BoxedList:
        names = self._read_names(children_of(element, "column"), "column")
        rows = [children_of(row, *_KINDS) for row in children_of(element, "row")]
        if any(len(row) != len(names) for row in rows):
            self.report("has another number of cells in a row of a relation than it has columns")
        return BoxedList([BoxedContext(list(zip(names, map(self._read, row), strict=False))) for row in rows])

    def _read_control(self, element: XmlElement, kind: str) -> BoxedControl:
        text, names = _CONTROLS[kind]
        item = document.attribute(element, "iteratorVariable") or "item"
        parts = {
            name: BoxedFunction([] if kind == "conditional" or name == "in" else [item], self.read_within(holder))
            for name in names
            for holder in children_of(element, name)
        }
        if len(parts) < len(names):
            self.report(f"has a boxed {kind} that lacks one of its parts: {', '.join(names)}")
        return BoxedControl(Expression(text, frozenset(names)), parts, is_filter=kind == "filter")

    def _read_table(self, table: XmlElement) -> Table:
        hit_policy, aggregation = self._read_hit_policy(table)
        if is_ranked := hit_policy in RANKING_POLICIES:
            self.file.recent_feature = RECENT_LOGIC
        inputs = [self._read_input(column) for column in children_of(table, "input")]
        outputs = [self._read_output(column, is_ranked) for column in children_of(table, "output")]
        types = tuple(output.type_ref for output in outputs)
        rules = [self._read_rule(row, number, types) for number, row in enumerate(children_of(table, "rule"), 1)]
        names = {output.name for output in outputs} - {""}
        if not outputs:
            self.report("has no output column")
        elif len(outputs) > 1 and len(names) < len(outputs):
            self.report("has several output columns, so each needs a name of its own")
        for rule in rules:
            if (len(rule.conditions), len(rule.result_texts)) != (len(inputs), len(outputs)):
                self.report(f"has another number of cells in rule {rule.number} than it has columns")
        if aggregation is not Aggregation.NONE and len(outputs) > 1:
            self.report(f"has the aggregation {aggregation}, which needs a single output column")
        return Table(hit_policy, aggregation, inputs, outputs, rules)

    def _read_hit_policy(self, table: XmlElement) -> tuple[HitPolicy, Aggregation]:
        name, aggregation = document.attribute(table, "hitPolicy"), document.attribute(table, "aggregation")
        try:
            hit_policy = HitPolicy(name or HitPolicy.UNIQUE)
            return hit_policy, Aggregation(aggregation if hit_policy is HitPolicy.COLLECT else "")
        except ValueError:
            self.report(f"has the hit policy {shorten(f'{name} {aggregation}'.strip())}, which is not supported")
            return HitPolicy.UNIQUE, Aggregation.NONE

    def _read_input(self, column: XmlElement) -> Input:
        label = document.attribute(column, "label")
        found = [self._read_expression(it, "an input expression") for it in children_of(column, "inputExpression")]
        expression = found[0] if found else Expression("=null")
        type_ref = self.read_type(children_of(column, "inputExpression"))
        if isinstance(expression, JuelFormula):
            expression.type_ref = type_ref
            expression.is_input = True
        variable = ""
        if self.file.is_camunda7:
            variable = read_setting(column, "inputVariable") or "cellInput"
            if expression.text == EMPTY_CELL:
                # Camunda 7 then tests the variable of that name, and ignores the column's type.
                expression = self._compile(f"=`{variable}`", "an input variable")
                label = label or variable
                type_ref = ""
        return Input(
            document.attribute(column, "id"), label or expression.text.removeprefix("="), expression, type_ref, variable
        )

    def read_type(self, elements: list[XmlElement]) -> str:
        """Return the type of a column or variable, if the dialect converts values to it."""
        if not self.file.is_camunda7 or not elements:
            return ""
        return document.attribute(elements[0], "typeRef").lower()

    def _read_output(self, column: XmlElement, is_ranked: bool) -> Output:
        label, name = document.attribute(column, "label"), document.attribute(column, "name")
        entries = filter(document.text, children_of(column, "defaultOutputEntry"))
        defaults = [self._read_expression(entry, "a default output") for entry in entries]
        if defaults and self.file.is_camunda7:
            self.report("has a default output, which Camunda 7 ignores: remove it, or make it a rule")
        purpose = "a list of output values"
        values = "".join(self._read_text(it, purpose) for it in children_of(column, "outputValues") if is_ranked)
        priorities = self._compile(f"=[{values}\n]", purpose) if values else None
        return Output(
            document.attribute(column, "id"),
            label or name,
            name,
            next(iter(defaults), None),
            priorities,
            self.read_type([column]),
        )

    def _read_rule(self, row: XmlElement, number: int, types: tuple[str, ...]) -> Rule:
        purpose = f"a cell in rule {number}"
        conditions, results, namespace = [], [], row.tag.removesuffix("rule")
        for cell in row:
            if cell.tag == f"{namespace}inputEntry":
                conditions.append(self._read_condition(cell, purpose))
            elif cell.tag == f"{namespace}outputEntry":
                results.append(self._read_formula(cell, purpose))
        rule = Rule(
            document.attribute(row, "id"), number, conditions, results, self.functions, self.file.is_camunda7, types
        )
        if self.is_new:
            self._check_cells(rule, purpose)
        return rule

    def _read_condition(self, cell: XmlElement, purpose: str) -> UnaryTests:
        text = self._read_text(cell, purpose)
        if not self.file.is_camunda7:
            return UnaryTests(text, self.functions)
        if text and self._is_juel(cell):
            self.file.newest_feature = "Rules with conditions in JUEL"
            return JuelCondition(self._read_formula(cell, purpose))
        return FeelCondition(text, self.functions)

    def _check_cells(self, rule: Rule, purpose: str) -> None:
        for condition in (it for it in rule.conditions if not PLAIN_TEST.fullmatch(it.text)):
            if advice := condition.likely_mistake:
                self.report(f"has {shorten(condition.text)!r} in rule {rule.number}: {advice}")
            self._check(condition, purpose)
        for formula in rule.result_texts:
            if not PLAIN_RESULT.fullmatch(formula):
                self._compile(formula, purpose)

    def _read_formula(self, element: XmlElement, purpose: str) -> str:
        text = self._read_text(element, purpose)
        if self.file.is_camunda7 and not text:
            return EMPTY_CELL
        if self._is_juel(element):
            return text if text.startswith(("${", "#{")) else f"${{{text}}}"
        return f"={text.removeprefix('=') or 'null'}"

    def _read_language(self, element: XmlElement) -> str:
        language = document.attribute(element, "expressionLanguage")
        if self.file.is_camunda7 and not language:
            return document.attribute(element.getroottree().getroot(), "expressionLanguage")
        return language

    def _is_juel(self, element: XmlElement) -> bool:
        return self.file.is_camunda7 and self._read_language(element).lower() == "juel"

    def _read_expression(self, element: XmlElement, purpose: str) -> Expression:
        return self._compile(self._read_formula(element, purpose), purpose)

    def _compile(self, formula: str, purpose: str) -> Expression:
        expression = compile_formula(formula, self.functions, is_camunda7=self.file.is_camunda7)
        self._check(expression, purpose)
        return expression

    def _check(self, cell: Expression | UnaryTests, purpose: str) -> None:
        if cell.error:
            self.report(f"has {purpose} that cannot be read: {cell.error}")
        elif cell.is_recent:
            self.file.recent_feature = RECENT_FEEL
        if has_marked_name(cell.text):
            self.file.newest_feature = MARKED_NAMES

    def _read_text(self, element: XmlElement, purpose: str) -> str:
        # A search among the children takes longer than all else that a cell needs.
        if len(element) == 1 and (only := element[0]).tag == f"{element.tag.rpartition('}')[0]}}}text":
            text = document.text(only)
        else:
            text = "".join(map(document.text, children_of(element, "text")))
        language = self._read_language(element)
        if text and language and "feel" not in language.lower() and not self._is_juel(element):
            self.report(f"has {purpose} in the language {shorten(language)!r}; only FEEL is supported")
        elif len(text) > MAX_EXPRESSION_LENGTH:
            self.report(f"has {purpose} of {len(text):,} characters; at most {MAX_EXPRESSION_LENGTH:,} are allowed")
        else:
            return text
        return ""


def list_formulas(owner: XmlElement) -> list[str]:
    """Return the texts of all cells and expressions. The annotation of a rule is prose."""
    return [document.text(it) for it in owner.iter("{*}text") if not it.getparent().tag.endswith("annotationEntry")]


def children_of(element: XmlElement, *kinds: str) -> list[XmlElement]:
    """Return the children of some kinds. Each version of DMN has its own namespace."""
    namespace = element.tag.rpartition("}")[0]
    return list(element.iterchildren(*(f"{namespace}}}{kind}" for kind in kinds)))


def name_of(element: XmlElement) -> str:
    """Return an element's name as FEEL reads it."""
    return " ".join(document.attribute(element, "name").split())


def variable_of(element: XmlElement) -> str:
    """Return the name of an element's variable, or ""."""
    return "".join(map(name_of, children_of(element, "variable")[:1]))
