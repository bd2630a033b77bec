"""The address and credentials of a collector."""

from __future__ import annotations

from typing import Annotated, Final, TypedDict
from urllib.parse import urlsplit

import msgspec

from flowplane_engine.protocol.routes.changes import merge
from flowplane_engine.protocol.types import Json, about
from flowplane_engine.view.destinations.base.export import Format, Origin
from flowplane_engine.view.outbound.certificates import Certificate, clean_certificate
from flowplane_engine.view.outbound.headers import HeaderNames, SecretHeaders, change_headers
from flowplane_shared.access import clean_access
from flowplane_shared.addresses import Target, parse_url

_Text = Annotated[str, msgspec.Meta(max_length=2000)]
_DEFAULT_PATHS: Final = {"otlp": "/v1/traces", "zipkin": "/api/v2/spans"}
_DEFAULT_SERVICE: Final = "flowplane-engine"


class ShownDestination(TypedDict):
    """What responses have of the destination."""

    origin: Origin
    format: Format
    header_names: HeaderNames
    service_name: Annotated[str, about("Only for traces.")]


class TracesDestination(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A collector of spans. The format's usual path is appended to a URL that has none, or gets 404 or 405."""

    url: Annotated[
        _Text, about("HTTPS with a public address, or HTTP within the networks that an operator has allowed.")
    ]
    format: Annotated[_Text, about("`otlp`, the default, or `zipkin`.")] = "otlp"
    headers: SecretHeaders = {}
    ca_certificate: Certificate = ""
    service_name: Annotated[str, msgspec.Meta(max_length=200), about("`flowplane-engine` by default.", blank=True)] = (
        _DEFAULT_SERVICE
    )

    def __repr__(self) -> str:
        return "TracesDestination()"

    def describe(self) -> ShownDestination:
        """Return what may be shown."""
        origin = parse_url(self.url, allows_http=True).origin
        return {
            "origin": origin,
            "format": self.format,
            "service_name": self.service_name,
            "header_names": sorted(self.headers),
        }

    def list_targets(self) -> list[Target]:
        """Return where spans may go. Only trying tells: Grafana's /otlp is a base, and Splunk's /v2/trace/otlp not."""
        target = parse_url(self.url, allows_http=True)
        usual = _DEFAULT_PATHS[self.format]
        path, mark, query = target.path.partition("?")
        completed = target._replace(path=path.rstrip("/").removesuffix(usual) + usual + mark + query)
        return list(dict.fromkeys((target, completed)))

    def change(self, given: Json) -> TracesDestination:
        """Return the settings with these members, not yet cleaned. Raises `ValueError`."""
        target = parse_url(self.url, allows_http=True)
        if given.get("format", self.format) != self.format and target.path == _DEFAULT_PATHS[self.format]:
            given = {"url": target.origin} | given
        return merge(self, given | {"headers": change_headers(given, self.url, self.headers)})

    def clean(self) -> TracesDestination:
        """Return the settings without what people add in typing and pasting. Raises `ValueError`."""
        span_format = self.format.strip().lower()
        if span_format not in _DEFAULT_PATHS:
            raise ValueError(f"The format must be {' or '.join(_DEFAULT_PATHS)}.")
        url, headers = clean_access(self.url, self.headers)
        return TracesDestination(
            url=_complete_url(url, _DEFAULT_PATHS[span_format]),
            format=span_format,
            headers=headers,
            ca_certificate=clean_certificate(self.ca_certificate),
            service_name=self.service_name.strip() or _DEFAULT_SERVICE,
        )


def _complete_url(url: str, default_path: str) -> str:
    parse_url(url, allows_http=True)
    parts = urlsplit(url)
    if parts.path.strip("/"):
        return url
    return parts._replace(path=default_path).geturl()
