"""A model of claims, and requests that work on it and play it on a real node."""

from tests.languages.bpmn.build import end, exclusive, flow, process, service_task, start, when
from tests.node.rest.client import result_of
from tests.view.playing.scenario import describe_files

from tests.waiting import wait_until


def claim(condition="=risk > 70", first=None, process_id="process"):
    return process(
        start(),
        first or service_task("score", outputs={"risk": "=score"}),
        exclusive("check", default="low", name="Check risk"),
        when(condition),
        service_task("review", name="Review"),
        exclusive("merge"),
        service_task("pay"),
        end(),
        ["check", flow("low"), "merge"],
        process_id=process_id,
    )


def play(client, path, *files, **body):
    """A machine that runs other tests may need a second request to start the process."""

    def ask():
        response = client.request("POST", path, json={"files": describe_files(*files), **body})
        return response.status_code not in (422, 503) and response

    return result_of(wait_until(ask))


def work(client, *job_types, **result):
    for job_type in job_types:
        for job in client.take_jobs(job_type):
            client.post(f"jobs/{job['jobKey']}/completion", variables=result if job_type == "score" else {})
