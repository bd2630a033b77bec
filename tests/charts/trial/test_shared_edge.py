"""The chart's edge in its pod, while one cluster's clients open all the connections that they can."""

import socket
import ssl
from contextlib import ExitStack, suppress

import pytest

from tests.charts.trial.pods import count_restarts, list_alerts
from tests.charts.trial.terminal import poll_slowly

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

EDGE = ("-l", "app.kubernetes.io/component=edge")
# The manual: half of what is left of the trial's 3,000 connections after the reserved quarter.
SHARE = 1125
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes.fromhex("000000040000000000")


def test_a_greedy_cluster_gets_its_share_and_raises_an_alert_while_its_console_works(flowplane, reader, cluster):
    context = ssl.create_default_context(cadata=reader.page("/api/v1/trust/ca.pem"))
    context.set_alpn_protocols(["h2"])
    name = f"{cluster.removeprefix('/clusters/')}.trial.flowplane.localhost"
    address = flowplane.get("service/edge")["spec"]["clusterIP"], 26500
    restarts = count_restarts(flowplane, *EDGE)
    count = 0

    with ExitStack() as held:
        with suppress(ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionError):
            while count <= SHARE:
                plain = socket.create_connection(address, timeout=60)
                held.enter_context(context.wrap_socket(plain, server_hostname=name)).sendall(HTTP2_PREFACE)
                count += 1

        # Flowplane's own few connections count as used.
        assert SHARE - 25 < count <= SHARE
        assert reader.request("GET", f"{cluster}/view/instances").ok
        poll_slowly(lambda: list_alerts(flowplane) & {"edge_crowded", "edge_down"} == {"edge_crowded"})
        assert count_restarts(flowplane, *EDGE) == restarts
