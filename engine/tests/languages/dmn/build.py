"""Builds small DMN files for tests. A rule is a list of cells: its conditions, and then its results."""

from xml.sax.saxutils import escape

from tests.languages.bpmn.build import element, tag

NAMESPACE = "https://www.omg.org/spec/DMN/20191111/MODEL/"


def decisions(*parts, file_id="file", namespace=NAMESPACE):
    return f'<definitions xmlns="{namespace}" id="{file_id}" name="File">{"".join(parts)}</definitions>'.encode()


def decision(decision_id, logic, requires=(), variable=""):
    required = (f'<informationRequirement><requiredDecision href="#{it}"/></informationRequirement>' for it in requires)
    named = f'<variable name="{variable}"/>' if variable else ""
    return f'<decision id="{decision_id}" name="{decision_id.title()}">{named}{"".join(required)}{logic}</decision>'


def cell(kind, text, attributes=""):
    return f"<{kind} {attributes}><text>{escape(text)}</text></{kind}>"


def literal(text):
    return cell("literalExpression", text)


def table(inputs, outputs, *rules, policy="", aggregation="", default=None):
    columns = [f'<input id="in-{it}">{cell("inputExpression", text)}</input>' for it, text in enumerate(inputs)]
    fallback = "" if default is None else cell("defaultOutputEntry", default)
    columns += [f'<output id="out-{name}" name="{name}">{fallback}</output>' for name in outputs]
    rows = []
    for number, rule in enumerate(rules, 1):
        cells = (cell("inputEntry" if it < len(inputs) else "outputEntry", text) for it, text in enumerate(rule))
        rows.append(f'<rule id="rule-{number}">{"".join(cells)}</rule>')
    return f'<decisionTable hitPolicy="{policy}" aggregation="{aggregation}">{"".join(columns + rows)}</decisionTable>'


def decision_task(element_id, decision_id, result="result", **options):
    called = tag("zeebe:calledDecision", decisionId=decision_id, resultVariable=result)
    return element("businessRuleTask", element_id, extensions=called, **options)


DISCOUNT = decisions(decision("discount", table(["total"], ["percent"], ["< 100", "0"], [">= 100", "10"])))


def needs(name):
    return f'<knowledgeRequirement><requiredKnowledge href="#id-{name}"/></knowledgeRequirement>'


def knowledge_model(name, logic, requirements=""):
    """Return one with the parameter n."""
    function = tag("encapsulatedLogic", '<formalParameter name="n"/>' + logic)
    return tag("businessKnowledgeModel", requirements + function, id=f"id-{name}", name=name)


def entries(*result, **named):
    parts = [*(tag("variable", name=name) + logic for name, logic in named.items()), *result]
    return tag("context", "".join(tag("contextEntry", it) for it in parts))
