"""Serves a Camunda 7.24.0 for `make bench NAME=import` until its input ends. The argument is PostgreSQL's program."""

import sys
from pathlib import Path

from tools.bench.engine_inside.peers.camunda7 import running_camunda7
from tools.bench.engine_inside.peers.servers import running_postgres

if __name__ == "__main__":
    with running_postgres(Path(sys.argv[1])) as database, running_camunda7(database) as server:
        print(server.address, f"postgresql://postgres:{database.password}@{database.address}/postgres", flush=True)
        sys.stdin.read()
