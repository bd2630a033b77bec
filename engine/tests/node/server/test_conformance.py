"""h2spec, the conformance suite for HTTP/2, run whole against the server."""

import subprocess
from pathlib import Path
from xml.etree import ElementTree

import pytest
from flowplane_engine.node.server import CertificateFiles
from tests.go_tools import build_go_tool
from tests.node.server.certificates import issue
from tests.node.server.service import Service

pytestmark = pytest.mark.servers

MODULE = Path(__file__).with_name("h2spec")
CASES = 146


@pytest.fixture(scope="session")
def h2spec():
    return build_go_tool(MODULE)


@pytest.mark.timeout(700)
@pytest.mark.parametrize("with_tls", [False, True], ids=["plain", "tls"])
def test_the_server_passes_every_case(h2spec, tmp_path, with_tls):
    report = tmp_path / "report.xml"
    certificate = None
    if with_tls:
        paths = tmp_path / "tls.crt", tmp_path / "tls.key"
        for path, content in zip(paths, issue(), strict=True):
            path.write_bytes(content)
        certificate = CertificateFiles(*paths)
    with Service(certificate=certificate) as service:
        command = [h2spec, "--strict", "--host", "127.0.0.1", "--port", str(service.port), "--timeout", "10"]
        command += ["--tls", "--insecure"] if with_tls else []
        subprocess.run([*command, "--junit-report", report], check=False, stdout=subprocess.DEVNULL, timeout=300)

    cases = ElementTree.parse(report).findall(".//testcase")
    failed = [f"{case.get('package')}: {case.get('classname')}" for case in cases if len(case)]
    assert failed == []
    assert len(cases) == CASES
