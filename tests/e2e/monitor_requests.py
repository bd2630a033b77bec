"""Sends canaries through the paths of outside events and monitors, in requests that succeed and in some that fail."""

from base64 import b64encode

from embedded.http_client import wait_for

CANARIES = ("event id", "event source", "event type", "event subject", "event data", "monitor name", "monitor model")
_MONITOR = "monitors/{monitor_name}"
CONSOLE_PAGES = (
    "events?type={event_type}&source={event_source}&subject={event_subject}",
    "monitors",
    "new-monitor",
    *(f"{_MONITOR}{page}" for page in ("", "/variants", "/comparison", "/change", "/delete")),
    _MONITOR + "/cases?key={event_subject}&activity={event_type}",
    _MONITOR + "/case?key={event_subject}",
    _MONITOR + "/case?key={correlation_key}",
)
QUESTIONS = (
    "events?type={event_type}&source={event_source}&subject={event_subject}&id={event_id}",
    "event-types",
    "monitors",
    *(f"{_MONITOR}{question}" for question in ("", "/graph", "/model", "/variants", "/comparison")),
    _MONITOR + "/cases?key={event_subject}&activity={event_type}",
    _MONITOR + "/steps?key={event_subject}",
)
REFUSED = {"monitors/{request_text}": 404, _MONITOR + "/steps?key={request_text}": 404}
_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"><process id="{0}" name="{0}">
  <startEvent id="start"/><sequenceFlow id="a" sourceRef="start" targetRef="task"/>
  <task id="task" name="{0}"/><sequenceFlow id="b" sourceRef="task" targetRef="end"/><endEvent id="end"/>
</process></definitions>"""


def make_monitor(view, shop, canaries):
    """Send an event, and leave a monitor with a model that has read it and the marked instance."""
    event = {name: canaries[f"event {name}"] for name in ("id", "source", "type", "subject", "data")}
    shop.send_events([{"specversion": "1.0", **event}])
    name, marker = canaries["monitor name"], canaries["monitor model"]
    form = {"name": name, "type_patterns": event["type"], "processes": canaries["process id"]}
    assert view.submit("new-monitor", **form, variable_key="order.id")
    assert view.submit(f"{_MONITOR}/change", **form, variable_key="order.id", source_patterns=event["source"])
    assert view.submit(f"{_MONITOR}/delete")

    body = {"name": name, "event_types": [event["type"]], "processes": [canaries["process id"]]}
    view.expect(400, "POST", "monitors", body)
    view.expect(201, "POST", "monitors", body | {"variable_key": name})
    view.expect(409, "POST", "monitors", body | {"variable_key": name})
    view.expect(200, "PUT", _MONITOR, body | {"variable_key": "order.id"})
    view.expect(404, "DELETE", "monitors/{request_text}")

    model = _MODEL.format(marker).encode()
    for status, content in ((400, marker.encode()), (200, model)):
        file = {"file_name": marker, "content_base64": b64encode(content).decode()}
        view.expect(status, "PUT", f"{_MONITOR}/model", file)
    view.expect(204, "DELETE", f"{_MONITOR}/model")
    for status, content in ((422, marker.encode()), (422, model * 10_000), (302, model)):
        assert view.upload(f"{_MONITOR}/model", (marker, content)) == status

    def is_compared():
        result = view.expect(200, "GET", f"{_MONITOR}/comparison").json()["result"]
        return (result and result["case_count"] == 2) or None

    wait_for(is_compared, seconds=120, what="The comparison")
