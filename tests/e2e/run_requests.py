"""Sends a canary through starts, messages, signals, waiting steps and the sample, and leaves nothing running."""

from embedded.http_client import wait_for
from tests.views import MODEL


def run_by_hand(view, shop, text):
    process, given, typed = f"{text}-run", {"variables": {"order": text}}, f"order = {text}"
    shop.deploy(MODEL.format(process_id=process, revision=1).encode())

    def start(kind):
        body = {"process_id": process, "business_key": text, **given}
        key = view.expect(201, "POST", "instances", body).json()["instance_key"]
        wait_for(lambda: key in view.expect(200, "GET", "jobs").text or None, seconds=60, what="The job")
        waits = view.expect(200, "GET", f"instances/{key}/waits").json()["items"]
        return next(f"waits/{it['key']}" for it in waits if it["kind"] == kind)

    job = start("job")
    definition = view.expect(200, "GET", job).json()["definition_key"]
    view.expect(200, "GET", f"definitions/{definition}/start-options")
    view.expect(200, "POST", f"{job}/failure", {"message": text, "retries": 1, "request_id": text})
    assert view.submit(f"{job}/fail", message=text, retries=1)
    view.expect(200, "POST", f"{job}/error", {"code": text, **given})
    view.expect(409, "POST", f"{job}/completion", given)
    assert view.submit(f"{start('job')}/complete", variables=typed)
    view.expect(200, "POST", f"{start('message')}/trigger", given)
    assert view.submit(f"start?definition={definition}", business_key=text, variables=typed)
    assert view.submit("publish", name="paid", correlation_key=text, variables=typed, time_to_live_seconds=0)
    view.expect(200, "POST", "messages", {"name": text, "correlation_key": text, **given})
    for _ in range(2):
        view.expect(200, "POST", "signals", {"name": text, **given}, {"Idempotency-Key": text})
    view.expect(422, "POST", "signals", {"name": text}, {"Idempotency-Key": text})
    view.expect(404, "POST", "instances", {"process_id": text, **given})
    earlier = view.expect(200, "GET", f"instances?process={process}").json()["items"][0]["key"]
    rerun = view.expect(200, "POST", "reruns", {"instances": [earlier, "1"], "request_id": text}).json()
    assert (rerun["count"], len(rerun["failures"])) == (1, 1)
    view.expect(200, "POST", f"processes/{process}/cancellation")
    view.expect(200, "POST", "sample")
    assert view.submit("sample/remove")
