"""The examples of each guide run as written, after the setup that the guide links to."""

from __future__ import annotations

import os
import re
import ssl
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

import pytest

from embedded.certificates import server_certificate_file, server_key_file
from embedded.setup import CHECKOUT
from tenants.roles import API_SCOPES
from tests.e2e.manual_examples import COMMANDS, run_commands
from tests.e2e.stack import Stack
from tests.receiver import serve

pytestmark = [pytest.mark.product, pytest.mark.engine]

DOCS = CHECKOUT / "docs"
SETUP = DOCS / "start/examples.md"
GUIDES = sorted(
    str(page.relative_to(DOCS)) for page in DOCS.glob("*/*.md") if "(../start/examples.md#setup)" in page.read_text()
)


@pytest.fixture
def folder(stack: Stack, tmp_path: Path) -> Iterator[Path]:
    """Yield a folder with a new organization's downloads, the repository's models, and `flowctl`."""
    customer = stack.customer()
    page = customer.press("/api-credentials", name="examples", scopes=sorted(API_SCOPES))
    (tmp_path / "credential.env").write_text(unquote(re.search(r'octet-stream,([^"]*)"', page)[1]))
    (tmp_path / "ca-bundle.pem").write_text(customer.page("/api/v1/trust/ca-bundle.pem"))
    for name in ("examples", "engine"):
        (tmp_path / name).symlink_to(CHECKOUT / name)
    flowctl = tmp_path / "flowctl"
    flowctl.write_text(f'#!/bin/sh\nPYTHONPATH={CHECKOUT}/client exec {sys.executable} -m flowplane_client "$@"\n')
    flowctl.chmod(0o755)
    yield tmp_path
    for cluster in customer.api("GET", "/clusters")["items"]:
        customer.delete_cluster(cluster["id"])


@pytest.mark.parametrize("guide", GUIDES)
def test_a_guides_examples_print_what_it_shows(stack: Stack, folder: Path, guide: str) -> None:
    examples = COMMANDS.findall((DOCS / guide).read_text())
    assert examples

    script = "".join([*COMMANDS.findall(SETUP.read_text()), *examples])
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(server_certificate_file(stack.home), server_key_file(stack.home))
    with serve(tls) as receiver:
        environment = {"PATH": f"{folder}:{os.defpath}", "HOME": str(folder), "RECEIVER": receiver.url}
        print(run_commands(script, folder, environment))
