"""The steps of a move, as the control plane takes them."""

import socket
from contextlib import contextmanager

from tests.node.process import NodeProcess


def post(node, action, number):
    return node.request(f"/{action}?for={number}", "POST")[0]


def seal(node, number):
    node.wait_until(lambda: post(node, "seal", number) == 200)
    wait_until_sealed(node, number)


def wait_until_sealed(node, number):
    expected = {"state": "serving", "reason": "", "sealed_for": number, "is_sealed": True}
    node.wait_until(lambda: expected.items() <= node.status().items(), 200)


def unseal(node, number):
    node.wait_until(lambda: post(node, "unseal", number) == 200)
    node.wait_until(lambda: not node.status()["sealed_for"])


def is_listening(node):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", node.port)) == 0


def wait_for_prefetch(node):
    node.wait_until(lambda: node.status()["reason"] == "awaiting_backup")


@contextmanager
def launched(folder, *options, port=None):
    """Start a node without waiting for it."""
    node = NodeProcess(folder, *options)
    node.port = port or node.port
    try:
        node.launch()
        yield node
    finally:
        node.__exit__()
