"""Each decision of a generated graph has the same result as in Camunda 7.24.0."""

import pytest
from tests.node.camunda7.client import Api, values
from tests.node.camunda7.decision_graphs import generate_graph, generate_variables
from tests.seeds import sample
from tests.servers.camunda7 import running_camunda7

pytestmark = pytest.mark.servers


@pytest.fixture(scope="module")
def theirs():
    with running_camunda7() as client, Api(client.base_url.port, decodes_java=True) as api:
        yield api


def evaluate(api, decision_id, variables):
    """Return only the values. Camunda 7 names no type for an output that declares none."""
    rows = api.post(f"decision-definition/key/{decision_id}/evaluate", variables=values(**variables))
    return [{name: output["value"] for name, output in row.items()} for row in rows]


def evaluate_all(api, content, ids, variables):
    api.deploy(content, "graph.dmn")
    return {it: evaluate(api, it, variables) for it in ids}


@pytest.mark.parametrize("seed", sample(range(300), in_ci=range(30)))
def test_a_generated_graph(ours, theirs, name, seed):
    content, ids = generate_graph(seed, name)
    variables = generate_variables(seed)
    print(content.decode(), variables)

    assert evaluate_all(ours, content, ids, variables) == evaluate_all(theirs, content, ids, variables)
