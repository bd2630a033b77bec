"""A relay whose open connections fall silent while new ones work, as in a managed server's failover."""

import ctypes
import socket
import struct

_SO_ATTACH_FILTER = 26
_DROP_EVERY_PACKET = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))


class Client(socket.socket):
    """The relay's end of a client's connection."""

    is_muted = False

    def sendall(self, data):
        if not self.is_muted:
            super().sendall(data)


class Failover:
    """Give `accept` to the fixture `relay`."""

    def __init__(self):
        self.clients = []

    def accept(self, client):
        self.clients.append(accepted := Client(fileno=client.dup().detach()))
        return accepted

    def lose_server_behind_proxy(self):
        """Acknowledge every packet, but never respond."""
        for client in self.clients:
            client.is_muted = True

    def lose_machine(self):
        """Do not even acknowledge. Only Linux can imitate that."""
        self.lose_server_behind_proxy()
        program = struct.pack("HP", 1, ctypes.addressof(_DROP_EVERY_PACKET))
        for client in self.clients:
            client.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, program)
