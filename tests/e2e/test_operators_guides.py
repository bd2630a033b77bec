"""The requests in the operators' guides run as written, on an installation with one cluster.

A request is an `sh` block that calls only curl and jq. Its comments show its output, or the `json` block after it does.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

import pytest

from embedded.machine import running
from tenants.models.users import all_operator_roles
from tests.e2e.clusters import LATER_RELEASES
from tests.e2e.conftest import later_releases
from tests.e2e.manual_examples import is_shortened_from, run_commands
from tests.e2e.stack import Stack, temporary_machine
from tests.manual.examples import (
    CONTROL_PLANE,
    DOCS,
    INLINE,
    OPERATORS_GUIDES,
    Example,
    list_commands,
    read_examples,
)

pytestmark = [pytest.mark.product, pytest.mark.engine]


@dataclass(frozen=True)
class Installation:
    url: str
    variables: dict[str, str]


def list_requests() -> Iterator[object]:
    for guide in OPERATORS_GUIDES:
        blocks = [it for it in read_examples((DOCS / guide).read_text()) if it.language != INLINE]
        for block, following in pairwise([*blocks, Example("", "")]):
            if block.language == "sh" and {words[0] for words in list_commands(block)} - {"jq"} == {"curl"}:
                yield pytest.param(block.text, following.text if following.language == "json" else None, id=guide)


@pytest.fixture(scope="module")
def installation() -> Iterator[Installation]:
    """Run a stack of its own, because the responses count all organizations and clusters."""
    with (
        temporary_machine() as machine,
        later_releases(machine),
        running(machine, lambda _title: contextlib.nullcontext()) as supervisor,
    ):
        stack = Stack(machine, supervisor)
        stack.manage("owner", "shell", "-c", LATER_RELEASES)
        team = stack.customer()
        team.wait_for_phase(team.create_cluster(name="orders", channel="next")["cluster"]["id"], "healthy")
        operator = stack.operator()
        page = operator.press(
            "/operator/tenants/operatortoken/add/", name="guides", days="1", roles=all_operator_roles()
        )
        variables = {"TOKEN": re.search(r"fpo_\w+", page)[0], "ID": team.api("GET", "/me")["organization_id"]}
        yield Installation(stack.public_url, variables)


@pytest.mark.parametrize(("script", "response"), list(list_requests()))
def test_a_request_is_answered_as_its_guide_shows(
    installation: Installation, tmp_path: Path, script: str, response: str | None
) -> None:
    assert "://" not in CONTROL_PLANE.sub("", script), "The example would reach a server that is not the test's."
    (tmp_path / ".curlrc").write_text("fail-with-body\nsilent\nshow-error\n")
    environment = {"PATH": os.defpath, "HOME": str(tmp_path), **installation.variables}

    output = run_commands(CONTROL_PLANE.sub(installation.url, script), tmp_path, environment)

    assert response is None or is_shortened_from(json.loads(response), json.loads(output)), output
