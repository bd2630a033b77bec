"""A real OpenTelemetry collector on loopback, and a backend for it that keeps the spans."""

import gzip
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from tests.go_tools import build_go_tool
from tests.servers.processes import reserve_port, serving


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        backend = self.server
        content = self.rfile.read(int(self.headers["content-length"]))
        is_packed = self.headers["content-encoding"] == "gzip"
        request = ExportTraceServiceRequest.FromString(gzip.decompress(content) if is_packed else content)
        status, headers, body = backend.responses.pop(0) if backend.responses else (200, {}, b"")
        backend.requests.append((self.path, dict(self.headers)))
        if status == 200:
            for group in request.resource_spans:
                service = read_attributes(group.resource)["service.name"]
                backend.received += [(service, span) for scope in group.scope_spans for span in scope.spans]
        self.send_response(status)
        for name, value in {**headers, "content-length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        """Keep the tests' output clean."""


class Backend(ThreadingHTTPServer):
    """Takes OTLP. It gives its planned `responses` first, each with status, headers and body."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.responses, self.requests, self.received = [], [], []

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    @property
    def spans(self):
        return [span for _, span in self.received]

    def list_paths(self):
        """Return each span as the names from its root down to it, sorted. A parent that is missing shows as its id."""
        spans = {(span.trace_id, span.span_id): span for span in self.spans}

        def find_path(trace_id, span_id):
            if (span := spans.get((trace_id, span_id))) is None:
                return span_id.hex()
            return f"{find_path(trace_id, span.parent_span_id)} > {span.name}".removeprefix(" > ")

        return sorted(find_path(*ids) for ids in spans)


def read_attributes(message):
    return {it.key: getattr(it.value, it.value.WhichOneof("value")) for it in message.attributes}


@contextmanager
def running_collector(backend):
    """Yield the URL of a collector that passes what it accepts on to a backend."""
    program = build_go_tool(Path(__file__).with_name("otelcol"))
    with reserve_port() as port, serving([program, f"127.0.0.1:{port}", backend.url], port):
        yield f"http://127.0.0.1:{port}"
