"""A node as it is shipped, with TLS and access tokens, and the environment with which stock clients find it."""

import camunda_orchestration_sdk as sdk
import pytest
from tests.clients.issuer import CLIENT_ID, CLIENT_SECRET, TokenServer
from tests.languages.bpmn.build import process, start
from tests.node.gateway.tokens import AUDIENCE
from tests.node.process import NodeProcess
from tests.node.server.certificates import issue


@pytest.fixture(scope="package")
def access(tmp_path_factory):
    """Environment variables that every client of the protocol reads."""
    folder = tmp_path_factory.mktemp("node")
    certificate, key = folder / "tls.crt", folder / "tls.key"
    for path, content in zip((certificate, key), issue(), strict=True):
        path.write_bytes(content)
    keys = folder / "keys.json"
    options = ["--tls-certificate", certificate, "--tls-key", key, "--token-keys", keys, "--audience", AUDIENCE]
    options += ["--view", "yes"]
    trust = {"SSL_CERT_FILE": str(certificate)}
    with (
        TokenServer(keys, certificate, key) as tokens,
        NodeProcess(folder / "data", *map(str, options), "--token-url", tokens.url, environment=trust) as node,
    ):
        yield {
            "ZEEBE_ADDRESS": f"127.0.0.1:{node.port}",
            "ZEEBE_CLIENT_ID": CLIENT_ID,
            "ZEEBE_CLIENT_SECRET": CLIENT_SECRET,
            "ZEEBE_AUTHORIZATION_SERVER_URL": tokens.url,
            "ZEEBE_TOKEN_AUDIENCE": AUDIENCE,
            # One file, which gRPC, requests and Go each look for under a name of their own.
            "ZEEBE_CA_CERTIFICATE_PATH": str(certificate),
            "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": str(certificate),
            "REQUESTS_CA_BUNDLE": str(certificate),
            "SSL_CERT_FILE": str(certificate),
        }


@pytest.fixture(scope="package")
def configuration(access, tmp_path_factory):
    """The same for the official Python client."""
    return {
        "CAMUNDA_REST_ADDRESS": f"https://{access['ZEEBE_ADDRESS']}",
        "CAMUNDA_CLIENT_ID": access["ZEEBE_CLIENT_ID"],
        "CAMUNDA_CLIENT_SECRET": access["ZEEBE_CLIENT_SECRET"],
        "CAMUNDA_OAUTH_URL": access["ZEEBE_AUTHORIZATION_SERVER_URL"],
        "CAMUNDA_TOKEN_AUDIENCE": access["ZEEBE_TOKEN_AUDIENCE"],
        "CAMUNDA_MTLS_CA_PATH": access["SSL_CERT_FILE"],
        "CAMUNDA_TOKEN_CACHE_DIR": str(tmp_path_factory.mktemp("tokens")),
    }


@pytest.fixture
def client(configuration):
    with sdk.CamundaClient(configuration=configuration) as client:
        yield client


@pytest.fixture
def deploy(client, tmp_path):
    def deploy(name, *path, **files):
        files[f"{name}.bpmn"] = process(start(), *path, process_id=name)
        for file_name, content in files.items():
            (tmp_path / file_name).write_bytes(content)
        return client.deploy_resources_from_files([tmp_path / file_name for file_name in files])

    return deploy
