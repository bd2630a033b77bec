"""A plain HTTP client, for requests that the official clients do not let one make."""

import json
import time

import httpx

# Three pieces, of which no two are alike.
SCAN = bytes(range(251)) * 2500


class Rest:
    """Calls the REST interface on a port. With `retries`, it repeats what gets a 503, as the official clients do."""

    def __init__(self, port, *, retries=False):
        self.http = httpx.Client(base_url=f"http://127.0.0.1:{port}/v2/", timeout=100, trust_env=False, verify=False)
        self._retries = retries

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.http.close()

    def send(self, method, path, **members):
        deadline = time.monotonic() + 200
        while True:
            response = self.http.request(method, path, json=members or None)
            if response.status_code != 503 or not self._retries or time.monotonic() > deadline:
                return response
            time.sleep(0.05)

    def get(self, path):
        return result_of(self.send("GET", path))

    def post(self, path, **members):
        return result_of(self.send("POST", path, **members))

    def patch(self, path, **members):
        return result_of(self.send("PATCH", path, **members))

    def deploy(self, *files):
        """Deploy BPMN files, or pairs of name and content."""
        named = [file if isinstance(file, tuple) else ("model.bpmn", file) for file in files]
        return result_of(self.http.post("deployments", files=[("resources", file) for file in named]))["deployments"]

    def start(self, process_id="process", **variables):
        return self.post("process-instances", processDefinitionId=process_id, variables=variables)["processInstanceKey"]

    def upload(self, content, **metadata):
        """Return a new document's reference."""
        return result_of(self.http.post("documents", files={"file": content}, data={"metadata": json.dumps(metadata)}))

    def download(self, reference):
        """Return a document's content, or None if there is no such document."""
        response = self.send("GET", f"documents/{reference['documentId']}")
        assert response.status_code in (200, 404), response.text
        return response.content if response.is_success else None

    def take_jobs(self, job_type):
        poll = {"type": job_type, "timeout": 60_000, "maxJobsToActivate": 100, "requestTimeout": -1}
        return self.post("jobs/activation", **poll)["jobs"]

    def find_tasks(self, **conditions):
        return self.post("user-tasks/search", filter=conditions)["items"]


def result_of(response):
    assert response.is_success, response.text
    return response.json() if response.content else None


def assert_refused(response, status, text):
    problem = response.json()
    assert (response.status_code, response.headers["content-type"]) == (status, "application/problem+json"), problem
    assert (problem["status"], problem["instance"]) == (status, response.request.url.path)
    assert text in problem["detail"]
