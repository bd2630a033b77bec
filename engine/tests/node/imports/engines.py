"""A real Camunda 7 and a cluster, with `flowctl import` between them."""

import json
from urllib.parse import urlsplit

from click.testing import CliRunner
from tests.node.rest.client import result_of

from flowplane_client.auth import FixedToken
from flowplane_client.cli.main import main
from flowplane_client.client import Client

CLUSTER_ID = "00000000-0000-4000-8000-000000000000"
# The most rows that the source gives a user at once. It does not limit a request without one.
PAGE_LIMIT = 7


class NodeClient(Client):
    """Calls a node itself, whose paths differ from those of Flowplane's API in their prefix and in `dry_run`."""

    def __init__(self, port, token=""):
        super().__init__(f"http://127.0.0.1:{port}", FixedToken(token))

    def _request(self, method, path, **options):
        if options["params"].pop("dry_run", None):
            options["json"] = options["json"] | {"dry_run": True}
        return super()._request(method, "/view/v1/" + path.partition("/view/")[2], **options)


class Flowctl:
    """The command, signed in to one node."""

    name = "flowctl"

    def __init__(self, port):
        self._port = port

    def main(self, args, prog_name):
        with NodeClient(self._port) as client, main.make_context(prog_name, list(args)) as context:
            context.meta["client"] = client
            main.invoke(context)


class Engines:
    """`theirs` and `ours` are clients of /engine-rest."""

    def __init__(self, theirs, ours):
        self.theirs = theirs
        self.ours = ours

    def invoke(self, *arguments):
        result = CliRunner().invoke(Flowctl(urlsplit(self.ours.url).port), ["import", *arguments])
        if result.exception and not hasattr(result.exception, "exit_code"):
            raise result.exception
        result.exit_code = getattr(result.exception, "exit_code", 0)
        return result

    def run(self, command, *options, code=0):
        """Return a command's result, or else its error. With None, any exit code passes."""
        source = [] if command == "status" else [self.theirs.url]
        confirmation = [] if command in ("check", "status") else ["--yes"]
        result = self.invoke(command, CLUSTER_ID, *source, *options, *confirmation, "--json")
        assert code in (None, result.exit_code), result.output
        return json.loads(result.stdout or result.stderr.splitlines()[-1])

    def move(self, *options):
        report = self.run("stage", *options)
        self.run("commit")
        return report

    def clear(self):
        phase = self.run("status")["phase"]
        if phase == "open":
            self.run("abort", code=None)
        if phase:
            self.run("abort" if phase == "open" else "finish", "--keep-source", code=None)
        for instance in self.ours.ids("process-instance", rootProcessInstances=True):
            self.ours.send("DELETE", f"process-instance/{instance}")
        for deployment in sorted(self.ours.ids("deployment")):
            result_of(self.ours.send("DELETE", f"deployment/{deployment}"))
        options = dict.fromkeys(("cascade", "skipCustomListeners", "skipIoMappings"), True)
        for deployment in self.theirs.ids("deployment"):
            result_of(self.theirs.send("DELETE", f"deployment/{deployment}", params=options))
