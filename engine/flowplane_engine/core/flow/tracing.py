"""The trace that an instance belongs to, as a `traceparent` of W3C Trace Context: 00-TRACE-PARENT-FLAGS.

An instance stores one when it starts, if its caller gave one or it is sampled. So it never changes, and the view
traces exactly those instances whose workers are told that they are sampled.
"""

from __future__ import annotations

import re
from hashlib import blake2b
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.variable_json import merge, split

if TYPE_CHECKING:
    from flowplane_engine.core.tables.instances import Job

# The parent of an instance that begins its own trace. No caller can give it.
NO_PARENT: Final = "0" * 16
# Later versions may add fields.
_TRACEPARENT: Final = re.compile(
    r"(?!ff)([0-9a-f]{2})-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(-.*)?"
)
_SAMPLED: Final = 0x01
_RANDOM_TRACE_ID: Final = 0x02


def clean_traceparent(text: str) -> str:
    """Return a caller's `traceparent` in version 00, or "" if it is not valid."""
    match = _TRACEPARENT.fullmatch(text.strip(" \t"))
    if match is None or (match[1] == "00" and match[5]):
        return ""
    return f"00-{match[2]}-{match[3]}-{int(match[4], 16) & (_SAMPLED | _RANDOM_TRACE_ID):02x}"


def is_sampled(traceparent: str) -> bool:
    """Return whether a stored `traceparent` asks for spans. An empty one does not."""
    return bool(traceparent and int(traceparent[-2:], 16) & _SAMPLED)


class Tracer:
    """Derives the ids of traces and spans from keys.

    The ids also depend on the cluster and the timeline, because other clusters use the same keys, and a restored
    instance runs again under its old key.
    """

    def __init__(self, cluster: str, timeline: int, sampling: float) -> None:
        """`sampling` is the share of the instances without a caller's context that are sampled."""
        self._origin = f"{cluster} {timeline} ".encode()
        self._bound = round(sampling * 2**64)

    def derive_span_id(self, key: int) -> str:
        """Return the id of an element instance's span."""
        return blake2b(b"%b%d" % (self._origin, key), digest_size=8).hexdigest()

    def choose_traceparent(self, key: int, variables: bytes, header: str) -> str:
        """Return a new top-level instance's `traceparent`.

        A variable of that name takes precedence over the header, which clients send automatically.
        """
        if b'"traceparent"' in variables:
            variable = bytes(split(variables).get("traceparent", b""))
            if given := clean_traceparent(variable.decode().strip('"')):
                return given
        if header and (given := clean_traceparent(header)):
            return given
        trace_id = self._derive_trace_id(key)
        # The ratio sampler of OpenTelemetry's Python SDK decides in the same way.
        if int(trace_id[16:], 16) < self._bound:
            return f"00-{trace_id}-{NO_PARENT}-01"
        return ""

    def add_header(self, job: Job) -> bytes:
        """Return a job's headers with the `traceparent` that names the span of its element."""
        if stored := job.process_instance.traceparent:
            _, trace_id, _, flags = stored.split("-")
        else:
            trace_id = self._derive_trace_id(job.owner.root.key)
            flags = "00"
        header = f'{{"traceparent":"00-{trace_id}-{self.derive_span_id(job.owner.key)}-{flags}"}}'
        return merge(job.headers, header.encode())

    def _derive_trace_id(self, key: int) -> str:
        return blake2b(b"%b%d" % (self._origin, key), digest_size=16).hexdigest()
