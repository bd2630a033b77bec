"""Each form whose REST twin has a dry run shows all warnings of that dry run, and applies only a shown preview.

The forms come from the URL resolver, their twins from console_routes.txt, and the dry runs from the OpenAPI document.
So a new form fails here until it uses `console.previews`.
"""

import re
import time
from dataclasses import replace
from pathlib import Path

import pytest
from django.urls import resolve
from django.utils.html import escape
from drf_spectacular.settings import spectacular_settings

from provisioning import services, workflows
from tenants.models import AuditEvent
from tests.architecture.bodies import body_of
from tests.architecture.conftest import rolled_back
from tests.architecture.preparation import fill_in_form, prepare_cluster, ready
from tests.architecture.routes import all_routes
from tests.architecture.writes import events_except, refuses_post, write_routes
from tests.conftest import WebClient, read_preview_id, set_role
from tests.factories import sign_in_with_factor
from tests.views import view_engine

__all__ = ["ready", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db]

ADDED_WARNING = "The roof <leaks>."


def find_dry_runs():
    """Return the method and the route of each REST operation that has a dry run."""
    paths = spectacular_settings.DEFAULT_GENERATOR_CLASS().get_schema(request=None, public=True)["paths"]
    routes = {re.sub("<.*?>", "*", route.pattern): route for route in all_routes("/api/")}
    return {
        operation["operationId"]: (method, routes[re.sub("{.*?}", "*", path)])
        for path, operations in paths.items()
        for method, operation in operations.items()
        if any(it["name"] == "dry_run" for it in operation.get("parameters", ()))
    }


def list_warnings(answer):
    """Return the sentences in every list of warnings or notes, at any depth."""
    if isinstance(answer, list):
        return [text for it in answer for text in list_warnings(it)]
    if not isinstance(answer, dict):
        return []
    own = [*answer.get("warnings", ()), *answer.get("notes", ())]
    return [it if isinstance(it, str) else it["message"] for it in own] + list_warnings(list(answer.values()))


@pytest.fixture
def added_warnings(monkeypatch):
    """Few changes of a healthy cluster have a warning, so each preview that can have some gets one more."""

    def warn(make_preview):
        def make(*arguments, **options):
            preview = make_preview(*arguments, **options)
            return replace(preview, warnings=(*preview.warnings, ADDED_WARNING))

        return make

    def change(*arguments, real=workflows.change, **options):
        answer = real(*arguments, **options)
        if "warnings" in answer:
            answer["warnings"].append(ADDED_WARNING)
        for file in answer.get("files", ()):
            file["warnings"].append({"element_id": "", "code": "ADDED", "message": ADDED_WARNING})
        return answer

    monkeypatch.setattr(services, "preview", warn(services.preview))
    monkeypatch.setattr(services, "preview_backup_deletion", warn(services.preview_backup_deletion))
    monkeypatch.setattr(workflows, "change", change)


def test_each_form_shows_the_warnings_of_its_twin_and_applies_only_what_it_has_shown(
    ready, alice, browser, api, view_engine, added_warnings, subtests
):
    lines = Path(__file__).with_name("console_routes.txt").read_text().splitlines()
    twins, dry_runs = dict(line.split(": ", 1) for line in lines), find_dry_runs()
    session, program = browser(alice), api(alice)
    for client in (session, program):
        sign_in_with_factor(client, alice.user)
    checked = set()
    # `write_routes` leaves out the change of plan and a source's rewind, whose own tests have Stripe and Kafka.
    for _, route in write_routes("/"):
        example = route.address(ready.ids_for(route.pattern))
        name = resolve(example).url_name
        twin = next((dry_runs[it] for it in twins.get(name, "").split() if it in dry_runs), None)
        if route.is_api or twin is None or refuses_post(WebClient(), example):
            continue
        with subtests.test(name), rolled_back():
            ids = prepare_cluster(ready, route, view_engine)
            address, form = fill_in_form(ready, route, view_engine, ids)
            known = set(AuditEvent.objects.values_list("pk", flat=True))
            method, twin_route = twin
            body = body_of(method, twin_route, ready)
            dry_run = getattr(program, method)(f"{twin_route.address(ids)}?dry_run=true", body, format="json")
            assert dry_run.status_code == 200, dry_run.text

            shown = session.post(address, form).text
            session.post(address, form | {"preview_id": "0" * 32})

            assert [it for it in list_warnings(dry_run.json()) if escape(it) not in shown] == []
            assert not events_except(known), "it was applied unseen"
            if "backup" in (dry_run.json().get("changes") or {}):
                # A backup's number is the time in seconds, and people take longer than that to confirm.
                time.sleep(1)
            session.post(address, form | {"preview_id": read_preview_id(shown)})
            assert events_except(known), "the shown preview was not applied"
            checked.add(name)
        set_role("flowplane_system")
    assert {"cluster_growth", "cluster_new", "cluster_settings", "view_change_undo", "view_repair_new"} <= checked
