"""Ends a node abruptly, and damages its files."""

import signal


def block(node):
    (file,) = node.folder.glob("log/jetstream/LOG/streams/*/msgs/*.blk")
    return file


def flip(file, at):
    content = bytearray(file.read_bytes())
    content[at] ^= 0x10
    file.write_bytes(content)


def flip_record(node, mark):
    flip(block(node), block(node).read_bytes().index(f"<{mark}>".encode()))


def cut_in_record(node, mark):
    content = block(node).read_bytes()
    block(node).write_bytes(content[: content.index(f"<{mark}>".encode())])


def crash(node):
    """Kill node and log server so that neither closes its files."""
    server = node.log_server()
    node.process.send_signal(signal.SIGSTOP)
    server.kill()
    node.kill()
    server.wait(30)


def kill_node(node):
    """Kill only the node, so that its log server closes its files."""
    server = node.log_server()
    node.kill()
    server.wait(30)
