"""Asks the view of a running node."""

import httpx
from tests.cluster.client import wait_until
from tests.rest.client import Rest, result_of


class ViewClient(Rest):
    """Commands go to the REST interface, and questions to the view."""

    def request(self, method, path, *, json=None, token=None, **parameters):
        url = self.http.base_url.copy_with(path=f"/view/v1/{path}")
        headers = {"authorization": f"Bearer {token}"} if token else {}
        return self.http.request(method, url, params=parameters, json=json, headers=headers)

    def ask(self, path, **parameters):
        """Return an answer that shows everything that was acknowledged before."""

        def ask_once():
            try:
                response = self.request("GET", path, **parameters)
            except httpx.TransportError:
                return None
            if response.status_code == 503:
                return None
            result = result_of(response)
            return result if result["view"]["age_ms"] == 0 else None

        self._catch_up()
        return wait_until(ask_once)

    def keys(self, path="instances", **parameters):
        return [item["key"] for item in self.ask(path, **parameters)["items"]]

    def _catch_up(self):
        def is_current():
            response = self.request("GET", "repairs")
            return response.status_code != 503 and result_of(response)["view"]["age_ms"] == 0

        wait_until(is_current)
