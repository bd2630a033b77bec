"""A small service on the server, in a thread of its own, for tests that call it from outside."""

import asyncio
import threading
from http import HTTPStatus

import grpc
import uvloop
from flowplane_engine.node.server import Limits, Method, RpcServer
from flowplane_engine.node.server.http import HttpResponse, serve_nothing
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from google.protobuf.wrappers_pb2 import BytesValue, Int32Value, StringValue

DEFAULTS = Limits()
REFUSAL = "50 % of „Größe“ is missing.\nTry again."


class Service:
    """Listens on a free port of this machine until the block ends.

    Its methods: `Echo` answers with what it got, `Wait` answers when released, `Count` streams this many
    numbers, `Flood` streams blocks of 100 kB without end, `Refuse` and `Break` fail.
    By plain HTTP, `/echo`, `/wait` and `/break` do the same.
    """

    def __init__(self, limits=DEFAULTS, certificate=None, authorize=None, identify=None):
        self._identify = identify
        self._limits, self._certificate = limits, certificate
        self.methods = {
            "/test.Service/Echo": Method(BytesValue, self._echo, authorize=authorize),
            "/test.Service/Wait": Method(StringValue, self._wait),
            "/test.Service/Count": Method(Int32Value, self._count, is_streaming=True),
            "/test.Service/Flood": Method(StringValue, self._flood, is_streaming=True),
            "/test.Service/Refuse": Method(StringValue, self._refuse),
            "/test.Service/Break": Method(StringValue, self._break),
        }
        self._changed = threading.Condition()
        # Server errors that reached no caller. Each is a bug.
        self.errors = []
        self.started = self.cancelled = self.closed = self.sent = 0

    def __enter__(self):
        self._loop = uvloop.new_event_loop()
        self._loop.set_exception_handler(lambda _, context: self.errors.append(context))
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self.run(self._start())
        return self

    def __exit__(self, *_):
        try:
            self.stop(0)
        finally:
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join()
            self._loop.close()
        assert self.errors == []

    async def _start(self):
        self._gate = asyncio.Event()
        self.server = RpcServer(self.methods, self._route, limits=self._limits, identify=self._identify)
        await self.server.start("127.0.0.1", 0, self._certificate)
        self.port = self.server.port

    def run(self, work):
        """Run a coroutine in the server's thread."""
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(20)

    def stop(self, grace_seconds):
        """Stop the server as the node does."""
        self.begin_stop(grace_seconds).result(20)

    def begin_stop(self, grace_seconds):
        """Start stopping the server, and return a future for its completion."""
        return asyncio.run_coroutine_threadsafe(self.server.stop(grace_seconds), self._loop)

    def release_waiters(self):
        """Let the `Wait` calls respond."""
        self._loop.call_soon_threadsafe(self._gate.set)

    def wait_until(self, condition):
        """Return when the handlers have come to a point, or fail."""
        with self._changed:
            assert self._changed.wait_for(condition, 20), vars(self)

    def wait_for_connections(self, count):
        """Return when the server has this many connections left."""
        self.run(self._wait_for_connections(count))

    async def _wait_for_connections(self, count):
        while len(self.server._connections) != count:
            await asyncio.sleep(0.01)

    @property
    def buffered_bytes(self):
        """The bytes that the server buffers for its clients."""
        return self.server._budget.used

    def _increment(self, name):
        with self._changed:
            setattr(self, name, getattr(self, name) + 1)
            self._changed.notify_all()

    def _route(self, head):
        handler = {"/echo": self._echo, "/wait": self._wait, "/break": self._break}.get(head.target.partition("?")[0])

        async def respond(body):
            return HttpResponse(HTTPStatus.OK, await handler(body), "application/octet-stream")

        return respond if handler else serve_nothing(head)

    async def _echo(self, request):
        return request

    async def _wait(self, request):
        self._increment("started")
        try:
            await self._gate.wait()
        except asyncio.CancelledError:
            self._increment("cancelled")
            raise
        return request

    async def _count(self, request):
        for number in range(request.value):
            yield Int32Value(value=number)

    async def _flood(self, request):
        self._increment("started")
        try:
            while True:
                yield BytesValue(value=bytes(100_000))
                self._increment("sent")
        finally:
            self._increment("closed")

    async def _refuse(self, request):
        raise Refused(REFUSAL, RpcStatus.FAILED_PRECONDITION)

    async def _break(self, request):
        raise ValueError(f"a customer's {request.value}")


class Client:
    """Calls the service with gRPC's own library."""

    def __init__(self, port, *, credentials=None, options=(), **more):
        address = f"127.0.0.1:{port}"
        # Channels would otherwise share connections.
        options = [("grpc.use_local_subchannel_pool", 1), *options]
        if credentials is None:
            self.channel = grpc.insecure_channel(address, options, **more)
        else:
            self.channel = grpc.secure_channel(address, credentials, options, **more)
        self.echo = self._unary("Echo", BytesValue)
        self.wait = self._unary("Wait", StringValue)
        self.refuse = self._unary("Refuse", StringValue)
        self.fail = self._unary("Break", StringValue)
        self.miss = self._unary("Missing", StringValue)
        self.count = self._streaming("Count", Int32Value)
        self.flood = self._streaming("Flood", BytesValue)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.channel.close()

    def _unary(self, name, kind):
        return self.channel.unary_unary(f"/test.Service/{name}", _serialize, kind.FromString)

    def _streaming(self, name, kind):
        return self.channel.unary_stream(f"/test.Service/{name}", _serialize, kind.FromString)


def _serialize(message):
    return message.SerializeToString()
