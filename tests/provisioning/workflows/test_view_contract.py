"""What the control plane derives from the view's contract."""

from dataclasses import replace

from django.urls import path
from drf_spectacular.generators import SchemaGenerator

from console.workflows.integrations.export_forms import FORMS
from provisioning.api.view.proxy import make_proxy
from provisioning.domain.releases import RELEASES
from provisioning.workflows.audit_rules import RULES
from provisioning.workflows.contract import ROUTES


def test_each_change_has_a_rule_for_the_audit_trail():
    assert RULES.keys() == {name for name, route in ROUTES.items() if route.method != "GET"}


def test_each_route_begins_with_a_known_release():
    assert {route.since for route in ROUTES.values()} <= {release.version for release in RELEASES}


def test_a_read_route_needs_nothing_but_its_entry(monkeypatch):
    monkeypatch.setitem(ROUTES, "list_deadlines", replace(ROUTES["list_timers"], id="list_deadlines", path="deadlines"))
    patterns = [path("api/v1/deadlines", make_proxy("deadlines").as_view())]

    operation = SchemaGenerator(patterns=patterns).get_schema(public=True)["paths"]["/api/v1/deadlines"]["get"]

    assert operation["operationId"] == "list_deadlines"
    assert "cursor" in [parameter["name"] for parameter in operation["parameters"]]
    assert "ViewTimerPageAnswer" in str(operation["responses"]["200"])


def test_the_console_has_a_form_for_each_kind_of_export():
    assert {form.kind for form in FORMS.values()} == ROUTES["create_export"].kinds.keys()
