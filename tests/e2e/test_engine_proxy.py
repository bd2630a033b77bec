"""The example's nginx configuration, before a real engine."""

import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path

import grpc
import pytest
import requests
from django.conf import settings
from pyzeebe.proto import gateway_pb2 as pb
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub

from embedded.home import locate
from embedded.http_client import wait_for
from embedded.installing.conda import provide_prefix
from tests.views import HOST, MODEL, view_engine, write_certificate
from tools.scratch import free_port

__all__ = ["view_engine"]

pytestmark = [pytest.mark.engine, pytest.mark.servers]

EXAMPLE = Path(__file__).parents[2] / "examples/proxy/nginx.conf"
# These stand for nginx's 60 s, which the example has to override.
SHORT_DEFAULTS = "grpc_read_timeout 1s; proxy_read_timeout 1s;"


@contextmanager
def run_nginx(folder, engine_port, defaults):
    def is_listening():
        assert process.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0 or None

    port, example = free_port(), EXAMPLE.read_text()
    write_certificate(folder)
    for shipped, own in {
        "listen 443": f"listen 127.0.0.1:{port}",
        ":26500": f":{engine_port}",
        "engine.example": HOST,
        "/etc/nginx/tls/ca.pem": settings.CA_CERT_FILE,
        "/etc/nginx/tls": folder,
        "/var/log/nginx": folder,
    }.items():
        assert shipped in example
        example = example.replace(shipped, str(own))
    paths = " ".join(f"{it}_temp_path {it};" for it in ("client_body", "proxy", "fastcgi", "scgi", "uwsgi"))
    # Only root needs `user`, because Debian lacks the default group.
    main = "user root; daemon off; master_process off; pid pid; error_log stderr; events {}"
    (folder / "nginx.conf").write_text(f"{main} http {{ access_log off; {paths} {defaults}\n{example} }}")
    program = provide_prefix(locate().cache, "nginx") / "sbin/nginx"
    with subprocess.Popen([program, "-e", "stderr", "-p", folder, "-c", "nginx.conf"]) as process:
        try:
            wait_for(is_listening, seconds=60, what="nginx")
            yield f"127.0.0.1:{port}"
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("defaults", "idle_ms"),
    [pytest.param(SHORT_DEFAULTS, 2000, id="short"), pytest.param("", 75_000, id="real", marks=pytest.mark.chaos)],
)
def test_clients_work_through_nginx(view_engine, tmp_path, defaults, idle_ms):
    def post(path, **options):
        response = session.post(f"https://{address}/{path}", timeout=300, **options)
        assert response.ok, response.text
        return response.json()

    name, token = f"orders{idle_ms}", view_engine.issue_token()
    model = MODEL.format(process_id=name, revision="x" * 3_000_000).encode()
    trust = grpc.ssl_channel_credentials(Path(settings.CA_CERT_FILE).read_bytes())
    credentials = grpc.composite_channel_credentials(trust, grpc.access_token_call_credentials(token))
    with (
        run_nginx(tmp_path, view_engine.port, defaults) as address,
        grpc.secure_channel(address, credentials, [("grpc.enable_http_proxy", 0)]) as channel,
        requests.Session() as session,
    ):
        session.trust_env, session.verify = False, str(settings.CA_CERT_FILE)
        session.headers["Authorization"] = f"Bearer {token}"
        gateway = GatewayStub(channel)
        gateway.DeployResource(pb.DeployResourceRequest(resources=[pb.Resource(name="large.bpmn", content=model)]))
        post("v2/deployments", files={"resources": ("large.bpmn", model)})

        stream = gateway.StreamActivatedJobs(
            pb.StreamActivatedJobsRequest(type=name, worker="packer", timeout=600_000), timeout=300
        )
        idle = {"type": "idle", "worker": "packer", "timeout": 1000, "maxJobsToActivate": 1, "requestTimeout": idle_ms}
        poll = gateway.ActivateJobs(pb.ActivateJobsRequest(**idle))
        assert post("v2/jobs/activation", json=idle)["jobs"] == [job for it in poll for job in it.jobs] == []
        started = post("v2/process-instances", json={"processDefinitionId": name, "variables": {"order": "1"}})
        assert str(next(stream).processInstanceKey) == started["processInstanceKey"]
        stream.cancel()

        document = post("v2/documents", files={"file": ("scan.pdf", scan := b"x" * 5_000_000)})
        link = post(f"v2/documents/{document['documentId']}/links?contentHash={document['contentHash']}", json={})
        assert link["url"].startswith(f"https://{address}/")
        key = post("view/v1/sender-keys", json={"name": name})["secret"]
        del session.headers["Authorization"]
        assert session.get(link["url"], timeout=60).content == scan
        events = f"view/v1/events?access_token={key}"
        consent = session.options(f"https://{address}/{events}", headers={"WebHook-Request-Origin": "shop"}, timeout=60)
        assert consent.headers["WebHook-Allowed-Origin"] == "shop"
        assert post(events, json={"specversion": "1.0", "id": name, "source": "shop", "type": "paid"})["accepted_count"]
    log = (tmp_path / "engine.log").read_text()
    assert ("OPTIONS 200" in log, key in log) == (True, False)
