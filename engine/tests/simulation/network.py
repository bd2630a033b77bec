"""Connections between simulated processes. As with TCP, bytes arrive in order, late or never."""

import asyncio
from collections import Counter, deque
from types import SimpleNamespace

from tests.simulation.loop import OUTSIDE, PROCESS

END = b""


class Network:
    """`cuts` and `delays` are by the sending and the receiving cell. A cell listens on the port with its number."""

    def __init__(self, chance):
        self.cuts = Counter()
        self.delays = Counter()
        self.chance = chance
        self.context = OUTSIDE.make_context()
        self._listeners = {}
        self._writers = []

    async def start_server(self, accept, _, port, **__):
        self._listeners[port] = PROCESS.get(), accept
        return SimpleNamespace(close=lambda: self._listeners.pop(port, None))

    async def open_connection(self, _, port, **__):
        client = PROCESS.get()
        await asyncio.sleep(0.002 + self.delays[client.cell, port])
        while True:
            if not self.cuts[client.cell, port] and not self.cuts[port, client.cell]:
                server, accept = self._listeners.get(port, (None, None))
                if server is None or server.is_dead:
                    raise ConnectionRefusedError
                if not server.is_frozen:
                    break
            await asyncio.sleep(1)
        outward = Writer(self, client, server)
        inward = Writer(self, server, client)
        self._writers += [outward, inward]
        server.make_context().run(accept, outward.reader, inward)
        return inward.reader, outward

    def heal(self, directions):
        self.cuts.subtract(directions)
        for writer in self._writers:
            writer.deliver()

    def reset(self, cell):
        """End a cell's connections, and lose what is on its way."""
        for writer in self._writers:
            if cell in writer.direction:
                writer.in_flight.clear()
                writer.abort()


class Writer:
    """One direction of a connection, which is also its own transport."""

    def __init__(self, network, sender, receiver):
        self.transport = self
        self.reader = asyncio.StreamReader()
        self.direction = sender.cell, receiver.cell
        self.in_flight = deque()
        self._network = network
        self._is_closing = False
        self._loop = asyncio.get_running_loop()

    def is_closing(self):
        return self._is_closing

    def get_write_buffer_size(self):
        return 0

    def close(self):
        self.abort()

    def abort(self):
        self._is_closing = True
        self.write(END)

    def write(self, content):
        network = self._network
        arrives_at = self._loop.time() + network.chance.uniform(0.0002, 0.003) + network.delays[self.direction]
        self.in_flight.append((arrives_at, content))
        self._loop.call_at(arrives_at, self.deliver, context=network.context)

    def deliver(self):
        while self.in_flight and self.in_flight[0][0] <= self._loop.time() and not self._network.cuts[self.direction]:
            _, content = self.in_flight.popleft()
            if content == END:
                self.reader.feed_eof()
            else:
                self.reader.feed_data(content)
