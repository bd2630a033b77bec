"""Compares the CPU per unary call of `RpcServer` and `grpc.aio`, in alternating rounds under the same load.

python -m benchmark.rpc [--callers 64] [--seconds 3] [--rounds 3] [--plain]
"""

from __future__ import annotations

import argparse
import asyncio
import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import grpc
import uvloop
from flowplane_engine.node.server import CertificateFiles, Method, RpcServer
from pyzeebe.proto import gateway_pb2 as messages
from pyzeebe.proto.gateway_pb2_grpc import GatewayServicer, GatewayStub, add_GatewayServicer_to_server

from tools.bench.engine_inside.credentials import write_credentials

CHANNELS = 8
SERVERS = ("ours", "grpc.aio")
REQUEST = messages.CreateProcessInstanceRequest(bpmnProcessId="order", version=-1, variables='{"order":"4711"}')
RESPONSE = messages.CreateProcessInstanceResponse(processDefinitionKey=1, bpmnProcessId="order", version=1)


async def _respond(_request: Any) -> Any:
    # As in the engine, the response is ready in a later iteration of the event loop.
    await asyncio.sleep(0)
    return RESPONSE


class _Servicer(GatewayServicer):
    async def CreateProcessInstance(self, request: Any, context: Any) -> Any:  # noqa: N802 - the protocol's name
        return await _respond(request)


async def _serve(name: str, folder: Path | None) -> None:
    """Serve until the standard input ends; print the port first and the CPU seconds at each line that comes."""
    server: Any
    if name == "ours":
        method = Method(messages.CreateProcessInstanceRequest, _respond)
        server = RpcServer({"/gateway_protocol.Gateway/CreateProcessInstance": method})
        await server.start("127.0.0.1", 0, folder and CertificateFiles(folder / "tls.crt", folder / "tls.key"))
        port = server.port
    else:
        server = grpc.aio.server()
        add_GatewayServicer_to_server(_Servicer(), server)  # type: ignore[abstract] # one call is enough
        if folder is None:
            port = server.add_insecure_port("127.0.0.1:0")
        else:
            pair = ((folder / "tls.key").read_bytes(), (folder / "tls.crt").read_bytes())
            port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
        await server.start()
    print(port, flush=True)
    while await asyncio.to_thread(sys.stdin.readline):
        print(time.process_time(), flush=True)
    await server.stop(0)


async def _call(port: int, folder: Path | None, callers: int, seconds: float) -> int:
    """Call from all callers without pause; return how many calls were answered."""
    address, options = f"127.0.0.1:{port}", [("grpc.use_local_subchannel_pool", 1)]
    channels = [
        grpc.aio.insecure_channel(address, options)
        if folder is None
        else grpc.aio.secure_channel(address, grpc.ssl_channel_credentials((folder / "tls.crt").read_bytes()), options)
        for _ in range(min(callers, CHANNELS))
    ]
    end, completed = time.perf_counter() + seconds, 0

    async def call_repeatedly(stub: Any) -> None:
        nonlocal completed
        while time.perf_counter() < end:
            await stub.CreateProcessInstance(REQUEST)
            completed += 1

    await asyncio.gather(*(call_repeatedly(GatewayStub(channels[index % len(channels)])) for index in range(callers)))
    for channel in channels:
        await channel.close(None)
    return completed


def _measure(name: str, folder: Path | None, callers: int, seconds: float) -> float:
    """Return the microseconds of CPU that a fresh server spends on a call, after a warm-up."""
    command = [sys.executable, "-m", "benchmark.rpc", "--serve", name, *(["--folder", str(folder)] if folder else [])]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdin is not None
        assert server.stdout is not None

        def read_cpu_seconds() -> float:
            assert server.stdin is not None
            assert server.stdout is not None
            server.stdin.write("\n")
            server.stdin.flush()
            return float(server.stdout.readline())

        port = int(server.stdout.readline())
        uvloop.run(_call(port, folder, callers, seconds / 4))
        before = read_cpu_seconds()
        completed = uvloop.run(_call(port, folder, callers, seconds))
        microseconds = (read_cpu_seconds() - before) / completed * 1e6
        server.stdin.close()
    return microseconds


def main() -> None:
    """Read the command line, and compare the servers or be one of them."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--callers", type=int, default=64)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--plain", action="store_true", help="without TLS")
    parser.add_argument("--serve", choices=SERVERS, help=argparse.SUPPRESS)
    parser.add_argument("--folder", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.serve:
        uvloop.run(_serve(options.serve, options.folder))
        return
    with tempfile.TemporaryDirectory() as name:
        write_credentials(Path(name))
        folder = None if options.plain else Path(name)
        samples: dict[str, list[float]] = {server: [] for server in SERVERS}
        for _ in range(options.rounds):
            for server in SERVERS:
                samples[server].append(_measure(server, folder, options.callers, options.seconds))
    own, other = (statistics.median(samples[server]) for server in SERVERS)
    result = {"ours_us": round(own, 1), "grpc_aio_us": round(other, 1), "ratio": round(own / other, 3)}
    sys.stdout.write(json.dumps({"callers": options.callers, "tls": not options.plain, **result}) + "\n")


if __name__ == "__main__":
    main()
