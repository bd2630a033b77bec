"""API servers and stores may have an authority without a key usage, which Python 3.13 refuses by default."""

import ssl
import subprocess
import threading

import pytest
import yaml

from provisioning.backends.engine import tls
from provisioning.backends.engine.stores.store_connections import StoreConnections
from provisioning.backends.kubernetes.objects.kinds import NAMESPACE
from provisioning.errors import RegionUnreachable
from tests.provisioning.backends.apiserver import Reply, ScriptedServer, client_of, kubeconfig

pytestmark = pytest.mark.product


@pytest.fixture
def port(tmp_path, monkeypatch):
    command = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out ca.pem"
    )
    subprocess.run(command.split(), cwd=tmp_path, capture_output=True, check=True)
    authority = tls.load_authority(tmp_path / "ca.pem", tmp_path / "ca.key")
    pair = tls.ensure_key_pair(tls.KeyPair(b"", b""), authority, ["localhost"])
    (tmp_path / "pair.pem").write_bytes(pair.key + pair.chain)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "pair.pem")
    with ScriptedServer([Reply(body={"kind": "Namespace"}, headers={"Connection": "close"})], {}) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield server.port
        server.shutdown()


def ask_api_server(folder, port, authority):
    path = kubeconfig(folder, port)
    content = yaml.safe_load(path.read_text())
    content["clusters"][0]["cluster"] = {"server": f"https://127.0.0.1:{port}", "certificate-authority": str(authority)}
    path.write_text(yaml.safe_dump(content))
    return client_of(path).get(NAMESPACE, "", "any")


def test_an_api_server_is_reached(tmp_path, port):
    assert ask_api_server(tmp_path, port, tmp_path / "ca.pem") == {"kind": "Namespace"}


def test_another_authority_is_refused_with_the_reason(tmp_path, port, settings):
    with pytest.raises(RegionUnreachable, match=r"TLS with the region's API server failed \(self.signed certificate"):
        ask_api_server(tmp_path, port, settings.CA_CERT_FILE)


def test_a_store_is_reached(tmp_path, port, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))

    with StoreConnections(retries=False) as connections:
        assert connections.request("GET", f"https://127.0.0.1:{port}/").status == 200
