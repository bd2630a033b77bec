"""The node's own requests check the server's certificate, in the event loop that the node uses."""

import asyncio
import ssl
from urllib.parse import urlsplit

import pytest
import uvloop
from flowplane_engine.support.short_requests import send_request
from tests.node.server.certificates import issue


def test_the_certificate_must_name_the_host_and_not_the_address_that_has_responded(tmp_path):
    certificate, key = issue("127.0.0.1")
    (tmp_path / "server.pem").write_bytes(key + certificate)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.pem")

    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
        writer.close()

    async def ask(host):
        async with await asyncio.start_server(respond, "127.0.0.1", ssl=tls) as server:
            url = urlsplit(f"https://{host}:{server.sockets[0].getsockname()[1]}/")
            return await send_request("GET", url, {"host": host}, 20, authorities=tmp_path / "server.pem")

    assert uvloop.run(ask("127.0.0.1")) == (200, "", b"ok")
    with pytest.raises(ssl.SSLCertVerificationError, match="localhost"):
        uvloop.run(ask("localhost"))
