"""An import refuses what an engine before 1.10.0 would silently change. That engine's progress has no time zone."""

import json
from base64 import b64encode
from types import SimpleNamespace

import pytest

from embedded.setup import CHECKOUT
from flowplane_client.imports.instances import InstanceSender
from flowplane_client.imports.report import Report
from flowplane_client.imports.target import Target
from flowplane_client.imports.time_zones import check_time_zone

RECORDED = json.loads((CHECKOUT / "engine/tests/core/imports/java_examples.json").read_text())
LONGS = RECORDED["fill(new ArrayList<>(), 7L, 8L)"]["bytes"]
# By the Java Object Serialization Specification: an ArrayList with the text "a".
TEXTS = b64encode(
    b"\xac\xed\x00\x05sr\x00\x13java.util.ArrayListx\x81\xd2\x1d\x99\xc7a\x9d\x03\x00\x01I\x00\x04sizexp\0\0\0\1"
    b"w\x04\0\0\0\1t\x00\x01ax"
).decode()
OUTDATED = {"import_id": "a", "phase": "open"}


@pytest.mark.parametrize(
    ("progress", "content", "is_refused"),
    [(OUTDATED, LONGS, True), (OUTDATED, TEXTS, False), (OUTDATED | {"time_zone": None}, LONGS, False)],
    ids=["longs", "texts", "present engine"],
)
def test_a_collection_that_would_lose_its_classes_refuses_its_instance(server, api, progress, content, is_refused):
    variable = {"name": "blocked", "type": "Object", "value": content, "deserialized": "{}"}
    document = {"id": "one", "called": [], "variables": [variable]}
    application = SimpleNamespace(count_roots=lambda: 1, list_instances=lambda **_: [document], is_of_tenant=bool)
    staged = {"id": "one", "refusal": "", "is_changed": True, "warnings": []}
    server.answers = [(200, progress)] if is_refused else [(200, progress), (200, {"items": [staged]})]
    sender = InstanceSender(application, Target(api, "cluster"), SimpleNamespace(read=list), None)
    report = Report()

    sender.send((), report, lambda *_: None)

    assert ["Upgrade the cluster first" in it["reason"] for it in report.refused] == [True] * is_refused
    assert report.instance_count == (0 if is_refused else 1)


@pytest.mark.parametrize(("offset", "is_clean"), [("+0100", False), ("+0000", True)])
def test_a_source_outside_utc_stops_the_import(offset, is_clean):
    report = Report()

    check_time_zone([f"2027-01-15T09:00:00.000{offset}"], OUTDATED, report)

    assert report.is_clean is is_clean
