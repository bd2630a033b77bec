"""Asks the view of a running node."""

from contextlib import suppress

import psutil
from flowplane_engine.support.build import measure_compiled_code
from tests.node.rest.client import Rest, result_of

from tests.waiting import wait_until


class ViewClient(Rest):
    """Commands go to the REST interface, and questions to the view."""

    def request(self, method, path, *, json=None, token=None, headers=(), **parameters):
        url = self.http.base_url.copy_with(path=f"/view/v1/{path}")
        headers = dict(headers) | ({"authorization": f"Bearer {token}"} if token else {})
        return self.http.request(method, url, params=parameters, json=json, headers=headers)

    def ask(self, path, **parameters):
        """Return an answer that shows everything that the view's node had before."""
        wait_until(lambda: self._ask_once("alerts"))
        return wait_until(lambda: self._ask_once(path, **parameters))

    def keys(self, path="instances", **parameters):
        return [item["key"] for item in self.ask(path, **parameters)["items"]]

    def _ask_once(self, path, missing_cells=None, **parameters):
        response = self.request("GET", path, **parameters)
        if response.status_code == 503:
            return None
        freshness = result_of(response)["view"]
        return freshness["age_ms"] == 0 and freshness.get("missing_cells") == missing_cells and response.json()


def measure_view(node):
    """Return the resident bytes of a node's view, without the compiled code that it shares with the node."""
    view = find_view(node)
    return view.memory_info().rss - measure_compiled_code(view.pid)


def find_view(node):
    """Return a node's view process, or None."""
    for child in psutil.Process(node.process.pid).children():
        with suppress(psutil.Error):
            if "flowplane_engine.view" in child.cmdline():
                return child
    return None


def has_ended(process):
    with suppress(psutil.NoSuchProcess):
        return process.status() == psutil.STATUS_ZOMBIE
    return True
