"""The control plane has the contract that the engine's routes declare."""

import json
import subprocess
from pathlib import Path
from typing import Annotated

import msgspec
import pytest
from flowplane_engine.contract_file import build_contract
from flowplane_engine.node.camunda7.service import load_table
from flowplane_engine.node.routes import control_routes
from flowplane_engine.node.routes.client_routes import list_client_routes
from flowplane_engine.protocol.messages import ClientRequest, Presence, encode
from flowplane_engine.protocol.routes.declaration import Process, Spread
from flowplane_engine.protocol.routes.exported import VIEW_ROUTES_FILE, encode_routes
from flowplane_engine.protocol.routes.schemas import Schemas
from flowplane_engine.view.routes import ROUTES
from msgspec.msgpack import decode
from tests.formats.recorded import LAST_COMMITS
from tests.formats.recorded_releases import RECORDED_RELEASES

CONTRACT = "provisioning/workflows/contract.json"
REPOSITORY = Path(__file__).parents[2]


def test_the_exported_contract_is_current():
    exported = json.loads((REPOSITORY / CONTRACT).read_bytes())
    assert exported == json.loads(json.dumps(build_contract())), "Run `make contract`."


@pytest.mark.product
@pytest.mark.parametrize("release", RECORDED_RELEASES)
def test_responses_promise_no_member_that_an_earlier_release_lacks(release):
    command = ["git", "show", f"{LAST_COMMITS[release]}:{CONTRACT}"]
    previous = json.loads(subprocess.check_output(command, cwd=REPOSITORY))["responses"]
    current = build_contract()["responses"]
    for name in previous.keys() & current.keys():
        assert set(current[name]["required"]) <= set(previous[name]["required"]), name


def test_the_node_has_the_current_routes_of_the_view():
    assert VIEW_ROUTES_FILE.read_text() == encode_routes(ROUTES), "Run `make contract`."


def test_messages_have_the_tags_that_nodes_of_earlier_releases_know():
    messages = ClientRequest("GET", "stalls", b"", None), Presence([])
    assert [decode(encode(it))["type"] for it in messages] == ["Question", "Sightings"]


def test_every_route_declares_how_it_spreads_over_cells():
    for route in [*ROUTES, *list_client_routes(), *load_table().routes]:
        possible = list(Spread) if route.process is Process.VIEW else [Spread.OWN_CELL, Spread.REFUSED]
        if route in control_routes.list_routes():
            possible.append(Spread.FIRST_CELL)
        assert route.spread in possible, f"{route.method} {route.path}"
    for route in ROUTES:
        assert (route.spread is Spread.ALL_CELLS) == (route.merge is not None), route.name
        assert route.spread is not Spread.BY_KEY or "{" in route.path, route.name


def test_a_pattern_that_the_engine_checks_is_exported():
    class Period(msgspec.Struct):
        month: Annotated[str, msgspec.Meta(pattern="^[0-9]{2}$")]

    schemas = Schemas(of_responses=False)

    schemas.add(Period)

    assert schemas.objects["Period"]["properties"]["month"] == {"type": "string", "pattern": "^[0-9]{2}$"}
