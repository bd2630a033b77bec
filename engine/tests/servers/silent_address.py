"""An address that neither accepts nor refuses a connection, as behind a firewall that drops packets."""

import socket
from contextlib import ExitStack, contextmanager, suppress


@contextmanager
def silent_address(host, port=0):
    """Yield the port. The kernel ignores a new connection while a listener's queue is full."""
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((host, port), backlog=0))
        for _ in range(3):
            filler = stack.enter_context(socket.socket())
            filler.setblocking(False)
            with suppress(BlockingIOError):
                filler.connect(listener.getsockname())
        yield listener.getsockname()[1]
