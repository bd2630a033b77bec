"""Every action that the product records has a sentence for the audit page."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from django.contrib import admin

from console.audit_sentences import SENTENCES, sentence_for
from provisioning.domain.enums import OperationKind
from provisioning.policy.declaration import Undo
from provisioning.policy.kinds import KINDS, MOVE_KINDS
from provisioning.reconciler.engine_access import CONTINUED_AFTER_LOSS, UNKNOWN_CHANGE
from provisioning.services.maintenance.waves.controls import CONTROLS
from provisioning.services.operator.actions import ACTIONS
from provisioning.workflows.audit_rules import RULES, SERIES_RULES
from tenants import audit, mail

ROOT = Path(__file__).parents[2]
PRODUCT = ("billing", "config", "console", "provisioning", "tenants")
RECORDS = re.compile(r"audit\.record|record_account_change\(")
# A dotted name, in which `{}` stands for a computed part.
ACTION = re.compile(r"[a-z_]+(\.[a-z_{}]+){1,2}")


def strings_in(node: ast.AST) -> Iterator[str]:
    if isinstance(node, ast.JoinedStr):
        yield "".join(str(part.value) if isinstance(part, ast.Constant) else "{}" for part in node.values)
    elif isinstance(node, ast.Constant):
        yield str(node.value)
    else:
        for child in ast.iter_child_nodes(node):
            yield from strings_in(child)


def actions_in_source() -> set[str]:
    """Return the dotted names in every function that records an event."""
    sources = (path.read_text() for folder in PRODUCT for path in (ROOT / folder).rglob("*.py"))
    functions = (
        node
        for source in filter(RECORDS.search, sources)
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.FunctionDef)
        and re.search(r"record(_about|_each|_once|_account_change)?\(", ast.unparse(node))
    )
    return {text for function in functions for text in strings_in(function) if ACTION.fullmatch(text)}


def computed_actions() -> dict[str, list[str]]:
    """Return the actions that each computed name can become."""

    def kinds(right: str) -> list[str]:
        return [audit.kind_of(model()) for model, page in admin.site._registry.items() if getattr(page, right, False)]

    # Operators cause these notices, and record them under their own actions.
    notices = mail._NOTICES.keys() - {"identity_unlinked", "second_factor_reset", "operator_token_created"}
    return {
        "account.{}": [f"account.{notice}" for notice in notices],
        "cluster.{}_requested": [f"cluster.{kind}_requested" for kind in OperationKind],
        "cluster.{}_withdrawn": [
            f"cluster.{kind}_withdrawn"
            for kind in (*(it for it in KINDS if KINDS[it].undo is Undo.ROLL_BACK), *MOVE_KINDS)
        ],
        "operator.{}.{}": [
            *(f"operator.{kind}.added" for kind in kinds("may_add")),
            *(f"operator.{kind}.changed" for kind in kinds("may_change")),
        ],
        "operator.{}.removed": [f"operator.{kind}.removed" for kind in kinds("may_delete")],
    }


def test_every_recorded_action_has_a_sentence() -> None:
    found = actions_in_source() | {rule.action for rule in (*RULES.values(), *SERIES_RULES.values()) if rule.action}
    computed = computed_actions()
    found |= {action.audit_action for action in (*ACTIONS, *CONTROLS)} | {UNKNOWN_CHANGE, CONTINUED_AFTER_LOSS}
    assert {name for name in found if "{}" in name} == computed.keys()
    actions = {action for name in found for action in computed.get(name, [name])}
    assert sorted(actions - SENTENCES.keys()) == []
    # An unused sentence would also show that the search misses an action.
    unused = SENTENCES.keys() - actions
    assert [action for action in unused if not re.fullmatch(r"operator\.\w+\.(added|removed)", action)] == []


def test_an_action_of_another_release_shows_its_code() -> None:
    assert sentence_for("cluster.moved") == "cluster.moved"
