"""The time zone of Camunda 7 models, in the console and by REST, with a real engine behind them."""

from base64 import b64encode

import pytest

from tenants.models import AuditEvent
from tests.conftest import read_preview_id
from tests.console.workflows.served_cluster import cluster, view
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

MODEL = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="tests"
    xmlns:camunda="http://camunda.org/schema/1.0/bpmn">
  <process id="debits" isExecutable="true" camunda:versionTag="first">
    <startEvent id="start"><timerEventDefinition><timeDate>2099-07-01T09:00:00</timeDate></timerEventDefinition>
    </startEvent>
  </process>
</definitions>"""


def test_a_member_sees_the_due_times_and_then_changes_the_zone(view, browser, api, bob):
    client = browser(bob)
    url = f"{view}/time-zone"
    body = {"files": [{"name": "debits.bpmn", "content_base64": b64encode(MODEL).decode()}], "dialect": "camunda7"}
    assert "NO_TIME_ZONE" in api(bob).post(f"/api/v1{view}/deployments?dry_run=true", body, format="json").text
    assert api(bob).post(f"/api/v1{view}/deployments", body, format="json").status_code == 200
    assert "Nobody has chosen a zone yet" in client.get(url).text
    assert "such as America/New_York" in client.post(url, {"time_zone": "new_york"}).text

    preview = client.post(url, {"time_zone": "Europe/Berlin", "previews": "yes"}).text
    shown = {"preview_id": read_preview_id(preview)}
    other = client.post(url, {"time_zone": "Asia/Tokyo", **shown}).text
    changed = client.post(url, {"time_zone": "Europe/Berlin", **shown}, follow=True).text

    assert "Wed 1 Jul 2099, 11:00:00 CEST" in preview
    assert "Wed 1 Jul 2099, 09:00:00 CEST" in preview
    assert "you had not seen this preview" in other
    assert "The time zone was changed." in changed
    assert api(bob).get(f"/api/v1{url}").json() == {"time_zone": "Europe/Berlin"}
    assert "NO_TIME_ZONE" not in api(bob).post(f"/api/v1{view}/deployments?dry_run=true", body, format="json").text
    assert AuditEvent.objects.filter(action="cluster.time_zone_changed").count() == 1
