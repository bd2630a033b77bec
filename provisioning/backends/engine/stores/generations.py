"""Lists and deletes the versions of objects in Google Cloud Storage, which calls them generations.

The S3 library reads neither a generation nor the marker of the next page in such a listing.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import TYPE_CHECKING
from xml.etree import ElementTree as ET

from provisioning.backends.engine.stores.bucket import Version

if TYPE_CHECKING:
    from minio import Minio
    from minio.helpers import DictType

# S3 answers the same request with ListVersionsResult.
_LISTING = "{http://doc.s3.amazonaws.com/2006-03-01}ListBucketResult"


class Generations:
    """The versions in one bucket. The methods raise what the S3 library raises."""

    def __init__(self, client: Minio, bucket: str) -> None:
        self._client = client
        self._bucket = bucket

    def are_listed(self) -> bool:
        """Return whether the store lists generations. One request, whose answer shows that even if it is empty."""
        page = self._read_page({"prefix": "none/"})
        return page.tag == _LISTING or page.find("{*}Version/{*}Generation") is not None

    def list_versions(self, prefix: str) -> Iterator[Version]:
        """Yield every generation under a prefix."""
        for page in self._read_pages({"prefix": prefix}):
            for entry in page.findall("{*}Version"):
                yield Version(
                    _require(entry, "Key"),
                    _require(entry, "Generation"),
                    modified_at=datetime.fromisoformat(_require(entry, "LastModified")),
                    size_bytes=int(_require(entry, "Size")),
                )

    def list_folders(self, prefix: str) -> Iterator[str]:
        """Yield the full names of the folders directly under a prefix."""
        for page in self._read_pages({"prefix": prefix, "delimiter": "/"}):
            yield from (_require(entry, "Prefix") for entry in page.findall("{*}CommonPrefixes"))

    def delete(self, version: Version) -> None:
        """Delete one generation for good, or without one only the live object."""
        query: DictType = {"generation": version.version_id} if version.version_id else {}
        self._client._execute("DELETE", self._bucket, version.key, query_params=query)

    def _read_pages(self, query: dict[str, str]) -> Iterator[ET.Element]:
        yield (page := self._read_page(query))
        while page.findtext("{*}IsTruncated") == "true":
            markers = {"marker": _require(page, "NextMarker")}
            if generation := page.findtext("{*}NextGenerationMarker"):
                markers["generation-marker"] = generation
            yield (page := self._read_page(query | markers))

    def _read_page(self, query: dict[str, str]) -> ET.Element:
        response = self._client._execute("GET", self._bucket, query_params={"versions": "", **query})
        return ET.fromstring(response.data)  # noqa: S314 - the S3 library reads the same store in this way


def _require(element: ET.Element, name: str) -> str:
    if not (text := element.findtext(f"{{*}}{name}")):
        raise ValueError(f"the listing lacks {name}")
    return text
