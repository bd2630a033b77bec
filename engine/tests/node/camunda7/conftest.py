import pytest
from tests.node.camunda7.client import Api, new_name
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.node.process import NodeProcess
from tests.servers.camunda7 import running_camunda7


@pytest.fixture(scope="package")
def issuer(tmp_path_factory):
    return Issuer(tmp_path_factory.mktemp("keys") / "keys.json", make_key(algorithm="ES256"))


@pytest.fixture(scope="package")
def node(tmp_path_factory, issuer):
    options = "--view", "yes", "--partitions", "2", "--token-keys", str(issuer.path), "--audience", AUDIENCE
    with NodeProcess(tmp_path_factory.mktemp("node") / "data", *options) as node:
        yield node


@pytest.fixture(scope="package")
def ours(node, issuer):
    with Api(node.port, retries=True, headers={"authorization": f"Bearer {issuer.token(lifetime=36_000)}"}) as api:
        api.choose_zone()
        yield api


@pytest.fixture
def name():
    return new_name()


@pytest.fixture(scope="module", params=["ours", pytest.param("camunda7", marks=pytest.mark.servers)])
def api(request):
    if request.param == "ours":
        yield request.getfixturevalue("ours")
    else:
        with running_camunda7() as client, Api(client.base_url.port, decodes_java=True) as api:
            yield api
