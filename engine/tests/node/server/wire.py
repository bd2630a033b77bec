"""A client that sends single frames, for what gRPC's own client never does."""

import socket
import struct

from flowplane_engine.node.server import frames
from flowplane_engine.node.server.frames import CLIENT_PREFACE, FrameReader, encode_frame, encode_settings
from hpack import Decoder, Encoder

END = frames.END_HEADERS | frames.END_STREAM


def pack_message(data=b"", *, is_compressed=0):
    """A message as gRPC frames it."""
    return struct.pack(">BI", is_compressed, len(data)) + data


class Wire:
    """A connection on which the test sends individual frames."""

    def __init__(self, port, settings=None, *, sends_preface=True):
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=20)
        self._frames = FrameReader()
        self._received = []
        self.encoder, self.decoder = Encoder(), Decoder()
        if sends_preface:
            self.send(CLIENT_PREFACE + encode_settings(settings or {}))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._socket.close()

    def send(self, *pieces):
        self._socket.sendall(b"".join(pieces))

    def repeat_until_refused(self, data):
        """Send the same forever, without reading, until the server has closed the connection."""
        while True:
            try:
                self.send(data)
            except ConnectionError:
                return True

    def headers(self, stream_id, path="/test.Service/Echo", *, flags=frames.END_HEADERS, extra=(), **replaced):
        """The frame that opens a call."""
        fields = {
            "method": "POST",
            "scheme": "http",
            "path": path,
            "authority": "localhost",
        }
        block = self.encoder.encode(
            [
                *((f":{name}", value) for name, value in {**fields, **replaced}.items()),
                ("te", "trailers"),
                ("content-type", "application/grpc"),
                *extra,
            ]
        )
        return encode_frame(frames.HEADERS, flags, stream_id, block)

    def call(self, stream_id, path="/test.Service/Echo", data=b"", **more):
        """The frames of a whole call."""
        body = encode_frame(frames.DATA, frames.END_STREAM, stream_id, pack_message(data))
        return self.headers(stream_id, path, **more) + body

    def receive(self):
        """The next frame as type, flags, stream and payload; None at the connection's end."""
        while not self._received:
            try:
                data = self._socket.recv(65_536)
            except ConnectionResetError:
                return None
            if not data:
                return None
            self._received += self._frames.read(data)
        return self._received.pop(0)

    def wait_for(self, expected, stream_id=None):
        """The payload of the next frame of a type; others are passed over."""
        while (frame := self.receive()) is not None:
            kind, _, stream, payload = frame
            if kind == expected and stream_id in (None, stream):
                return payload
        raise AssertionError("The server closed the connection.")

    def wait_for_end(self):
        """The error code of the GOAWAY before the server closes the connection; None without one."""
        code = None
        while (frame := self.receive()) is not None:
            if frame[0] == frames.GOAWAY:
                code = struct.unpack_from(">I", frame[3], 4)[0]
        return code

    def read_response(self, stream_id):
        """The headers and trailers of a call as one mapping, with the data as `data`."""
        found, data = {}, b""
        while (frame := self.receive()) is not None:
            kind, flags, stream, payload = frame
            if kind == frames.HEADERS:
                fields = dict(self.decoder.decode(payload))
                found.update(fields if stream == stream_id else {})
            elif stream == stream_id and kind == frames.DATA:
                data += payload
            elif stream == stream_id and kind == frames.RST_STREAM:
                return {"reset": struct.unpack(">I", payload)[0]}
            if stream == stream_id and kind in (frames.HEADERS, frames.DATA) and flags & frames.END_STREAM:
                return {**found, "data": data}
        raise AssertionError("The server closed the connection.")

    def ping(self):
        """Return when the server has taken all that was sent before."""
        self.send(encode_frame(frames.PING, 0, 0, b"are here"))
        self.wait_for(frames.PING)
