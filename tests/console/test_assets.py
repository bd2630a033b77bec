"""Static files are compressed, and cached as immutable under their fingerprinted URL."""

from __future__ import annotations

import gzip

from django.templatetags.static import static

from tests.conftest import WebClient


def test_only_the_current_fingerprint_is_immutable(client: WebClient) -> None:
    url = static("console/console.css")
    assert "immutable" in client.head(url)["Cache-Control"]
    assert "immutable" not in client.head(f"{url}0")["Cache-Control"]


def test_the_style_sheet_names_the_typeface_by_its_current_fingerprint(client: WebClient) -> None:
    sheet = client.get(static("console/console.css")).getvalue().decode()
    typeface = static("recursive/recursive-latin-mono-normal.woff2")
    assert f'url("{typeface.replace("/static", "..")}")' in sheet


def test_a_browser_that_accepts_gzip_gets_it(client: WebClient) -> None:
    url = static("console/content.css")
    plain = client.get(url, headers={"Accept-Encoding": "gzip;q=0"}).getvalue()
    response = client.get(url, headers={"Accept-Encoding": "gzip, br"})
    body = response.getvalue()
    assert gzip.decompress(body) == plain
    assert int(response["Content-Length"]) == len(body) < len(plain) / 3
    assert (response["Content-Encoding"], response["Vary"]) == ("gzip", "Accept-Encoding")
    assert client.get(url, headers={"Accept-Encoding": "gzip", "If-None-Match": response["ETag"]}).status_code == 304
