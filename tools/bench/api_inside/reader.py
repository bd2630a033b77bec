"""Answers each line of its input with the CPU of reading that path by token, and marks one read in the server's log.

`tools.bench.api --beside` also runs this text in another commit's tree, so it imports only what both have.
"""

from __future__ import annotations

import sys
from pathlib import Path

from config.wsgi import Application
from tools.bench.api_inside.cpu import WARM_UP, cost_of
from tools.bench.api_inside.inputs import BenchInputs
from tools.bench.api_inside.requests import BenchRequest, send
from tools.bench.api_inside.statements import _mark

READS = 20

if __name__ == "__main__":
    application, caller = Application(), BenchInputs.load(Path(sys.argv[1])).large
    for line in sys.stdin:
        request = BenchRequest("GET", line.strip(), caller)
        cost = cost_of(application, [request] * (WARM_UP + READS))
        _mark(request.path)
        send(application, request)
        _mark("end")
        print(cost.both, flush=True)
