"""A DMN file is refused, or else each decision gives a result that can be stored, or says why it has none."""

from contextlib import suppress

import msgspec
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.dmn.camunda7_results import list_rows
from flowplane_engine.languages.dmn.outline import list_variables
from tests.core.camunda7 import build as camunda7
from tests.core.scenario import NOON
from tests.fuzzing.expressions import CALLS, FEEL, VARIABLES
from tests.languages.dmn.build import decision, decisions, entries, knowledge_model, literal, needs, table

POLICIES = ["UNIQUE", "FIRST", "ANY", "PRIORITY", "COLLECT", "RULE ORDER", "OUTPUT ORDER"]
AGGREGATIONS = ["SUM", "MIN", "MAX", "COUNT"]
TYPES = ["string", "boolean", "integer", "long", "double", "date"]
RULES = [["< 10", "1"], ["[5..x], 9", "x"]]


def list_seeds():
    logic = [
        *(table(["x"], ["a"], *RULES, policy=it, default="0") for it in POLICIES),
        *(table(["x"], ["a"], *RULES, policy="COLLECT", aggregation=it) for it in AGGREGATIONS),
        *map(literal, CALLS),
        table(["at", "digits"], ["a", "b"], ["-", 'not("a")', "at", "${x}"]),
        entries(literal("a"), a=literal("x")),
        f"<list>{literal('x')}</list>",
        f'<relation><column name="a"/><row>{literal("x")}</row></relation>',
    ]
    invocation = f'<invocation>{literal("f")}<binding><parameter name="n"/>{literal("x")}</binding></invocation>'
    return [
        *(decisions(decision("d", it)) for it in logic),
        *(camunda7.decisions(camunda7.table("d", "x", {"a": it}, RULES[1:], source_type=it)) for it in TYPES),
        decisions(decision("d", logic[1]), decision("e", literal("d"), requires=["d"], variable="v")),
        decisions(knowledge_model("f", literal("n + 1")), decision("d", needs("f") + invocation)),
    ]


def mutate(data, mutator):
    return mutator.change_xml(data, [*FEEL, *POLICIES, *AGGREGATIONS, *TYPES])


def read(data):
    for choice in (DialectChoice.IF_REFUSED, DialectChoice.CAMUNDA7):
        engine = Engine()
        engine.set_time(NOON)
        with suppress(CommandRejected):
            engine.deploy([("model.dmn", data)], choice=choice)
        for decision_id in engine.state.resources.latest_decisions:
            found, evaluation, _ = engine.evaluate_decision(decision_id, 0, VARIABLES)
            list_variables([found])
            if not evaluation.failure:
                list_rows(evaluation)
        msgspec.msgpack.encode(engine.events)
