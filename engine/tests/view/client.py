"""Asks the view of a running node."""

from contextlib import suppress
from pathlib import Path

import flowplane_engine
import psutil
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


def measure_compiled_code(pid):
    """Return how many bytes of a process's resident memory are unchanged pages of the engine's libraries."""
    package = b"%s/" % bytes(Path(flowplane_engine.__file__).resolve().parent)
    kilobytes = 0
    is_library = False
    with Path(f"/proc/{pid}/smaps").open("rb") as mappings:
        for line in mappings:
            name, _, rest = line.partition(b" ")
            # Each mapping begins with its addresses and its file, and then has a line for each figure.
            if not name.endswith(b":"):
                is_library = package in rest
            elif is_library and name == b"Rss:":
                kilobytes += int(rest.split()[0])
            elif is_library and name == b"Anonymous:":
                kilobytes -= int(rest.split()[0])
    return kilobytes * 1024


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
