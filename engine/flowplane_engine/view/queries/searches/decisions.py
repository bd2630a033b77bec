"""Decisions, their files, which clients call decision requirements, and their evaluations."""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import KEY, NUMBER, TIME, ValueKind, compare, whether
from flowplane_engine.view.queries.searches.pages import IN_ALL_CELLS, get, search
from flowplane_engine.view.queries.searches.places import business_id_of, in_element, in_instance
from flowplane_engine.view.queries.searches.resource import TENANT, ResultMember, Searchable, choice, column

if TYPE_CHECKING:
    from flowplane_engine.view.queries.searches.operators import Bindings

_OF_FILE: Final = {
    "decisionRequirementsKey": column("f.key", KEY),
    "decisionRequirementsId": column("f.id"),
    "decisionRequirementsName": column("f.name"),
    "tenantId": TENANT,
}
_FILES: Final = Searchable(
    "DMN file",
    ("decision_files f",),
    ("f.key",),
    {**_OF_FILE, "version": column("f.version", NUMBER), "resourceName": column("f.resource_name")},
)
_DECISIONS: Final = Searchable(
    "decision",
    ("decisions d JOIN decision_files f ON f.key = d.file",),
    ("d.key",),
    {
        "decisionDefinitionKey": column("d.key", KEY),
        "decisionDefinitionId": column("d.id"),
        "name": column("d.name"),
        "version": column("d.version", NUMBER),
        **_OF_FILE,
        "decisionRequirementsVersion": column("f.version", NUMBER),
    },
    filters={"isLatestVersion": whether("d.version = (SELECT max(version) FROM decisions WHERE id = d.id)", "1")},
)
_INSTANCE_KEY: Final = "(x.evaluation || '-' || x.number)"


def _read_instance_key(value: Any) -> str:
    if not re.fullmatch("[0-9]{1,18}-[0-9]{1,9}", str(value)):
        raise ValueError("a key and a number, such as 2251799813685249-1")
    return str(value)


def _has_instance_key(keys: list[str], values: Bindings) -> str:
    evaluations = values.add_all([int(key.partition("-")[0]) for key in keys])
    return f"x.evaluation IN {evaluations} AND {_INSTANCE_KEY} IN {values.add_all(keys)}"


def _write_inputs(stored: str) -> list[dict[str, Any]]:
    return [
        {"inputId": id_, "inputName": name, "inputValue": value} for id_, name, value in msgspec.json.decode(stored)
    ]


def _write_rules(stored: str) -> list[dict[str, Any]]:
    rules = []
    for rule_id, number, cells in msgspec.json.decode(stored):
        rule = {"ruleId": rule_id, "ruleIndex": number}
        outputs = [{"outputId": id_, "outputName": name, "outputValue": value, **rule} for id_, name, value in cells]
        rules.append({**rule, "evaluatedOutputs": outputs})
    return rules


def _or_no_key(member: ResultMember) -> ResultMember:
    """An evaluation outside a process has -1, because the Java client 8.8 fails on a whole page with a null."""
    return replace(member, sql=f"coalesce({member.sql}, -1)", order=member.sql)


_NEVER: Final = dict.fromkeys(("UNKNOWN", "UNSPECIFIED"), "")
DECISION_INSTANCES: Final = Searchable(
    "decision instance",
    ("decision_instances x",),
    ("x.evaluation", "x.number"),
    {
        "decisionEvaluationInstanceKey": replace(
            column(_INSTANCE_KEY, ValueKind(_read_instance_key, str), equals=_has_instance_key), order="x.evaluation"
        ),
        "decisionEvaluationKey": column("x.evaluation", KEY),
        "state": choice({"EVALUATED": "x.failure IS NULL", "FAILED": "x.failure NOT NULL", **_NEVER}),
        "evaluationDate": column("x.evaluated_at", TIME, is_required=True),
        "evaluationFailure": column("x.failure"),
        "result": ResultMember("x.result", str),
        "decisionDefinitionId": column("x.id", share=0.1),
        "decisionDefinitionKey": column("x.decision", KEY),
        "decisionDefinitionName": column("x.name"),
        "decisionDefinitionVersion": column("x.version", NUMBER),
        "decisionDefinitionType": choice(
            {"DECISION_TABLE": "x.is_table", "LITERAL_EXPRESSION": "NOT x.is_table", **_NEVER}
        ),
        "rootDecisionDefinitionKey": column("x.root_decision", KEY),
        **in_instance("x.instance"),
        "processInstanceKey": _or_no_key(column("x.instance", KEY)),
        "processDefinitionKey": _or_no_key(column("x.definition", KEY)),
        "elementInstanceKey": _or_no_key(in_element("x.owner", "x.instance")),
        "businessId": business_id_of("x.instance"),
    },
    filters={"decisionRequirementsKey": compare("x.file", KEY)},
    order=("evaluationDate",),
)
_DETAILS: Final = {
    "evaluatedInputs": ResultMember("x.inputs", _write_inputs),
    "matchedRules": ResultMember("x.rules", _write_rules),
}
_WITH_DETAILS: Final = replace(DECISION_INSTANCES, members={**DECISION_INSTANCES.members, **_DETAILS})

route = Router[ViewRequest](
    FIRST_SEARCHES, dialect=Dialect.REST, may_scan=True, scopes=(Scope.READ_INSTANCES,), spread=Spread.FIRST_CELL
)
route.add("POST", "/decision-definitions/search", partial(search, _DECISIONS), forwarding=SEARCH)
route.add("GET", "/decision-definitions/{key}", partial(get, _DECISIONS))
route.add("POST", "/decision-requirements/search", partial(search, _FILES), forwarding=SEARCH)
route.add("GET", "/decision-requirements/{key}", partial(get, _FILES))
route.add("POST", "/decision-instances/search", partial(search, DECISION_INSTANCES), forwarding=SEARCH, **IN_ALL_CELLS)
route.add("GET", "/decision-instances/{name}", partial(get, _WITH_DETAILS), spread=Spread.BY_KEY)
