"""Decoding header blocks (HPACK, RFC 7541).

`hpack.Decoder` does the same, but takes longer for a call's headers than all the rest of the server for the call. Its
table and its Huffman code serve here as well.
"""

from __future__ import annotations

import logging
from typing import Final

from hpack.exceptions import HPACKError
from hpack.huffman_table import decode_huffman
from hpack.table import HeaderTable

from flowplane_engine.node.server.frames import DEFAULT_TABLE_BYTES, ConnectionFault, ErrorCode

# The library would write each header to a log at debug level, and with them tokens.
logging.getLogger("hpack").setLevel(logging.INFO)

# What a header counts beyond its text (section 4.1).
FIELD_OVERHEAD: Final = 32
# The first byte of a field tells its kind, and what its other bits are.
_FROM_TABLE: Final = 0x80
_INTO_TABLE: Final = 0x40
_TABLE_SIZE: Final = 0x20
_HUFFMAN: Final = 0x80
_MAX_NUMBER_BYTES: Final = 5


class FieldDecoder:
    """Decodes the header blocks of one connection, each of which can refer to those before."""

    def __init__(self, limit_bytes: int) -> None:
        # Whether the last block changed the table, so that the same block may mean other headers now.
        self.has_changed_table = False
        self._limit_bytes = limit_bytes
        self._table = HeaderTable()
        self._block = b""
        self._position = 0

    def decode(self, block: bytes) -> list[tuple[bytes, bytes]]:
        """Return the names and values in a block.

        Raises:
            ConnectionFault: the block cannot be decoded, nor any after it.
        """
        self._block = block
        self._position = 0
        self.has_changed_table = False
        try:
            return self._read_fields()
        except HPACKError, IndexError:
            raise ConnectionFault(ErrorCode.COMPRESSION_ERROR, "The headers cannot be decoded.") from None

    def _read_fields(self) -> list[tuple[bytes, bytes]]:
        fields: list[tuple[bytes, bytes]] = []
        size = 0
        end = len(self._block)
        while self._position < end:
            first = self._block[self._position]
            if first & _FROM_TABLE:
                field = self._table.get_by_index(self._read_number(0x7F))
            elif first & _INTO_TABLE:
                field = self._read_field(0x3F)
                self._table.add(*field)
                self.has_changed_table = True
            elif first & _TABLE_SIZE:
                self._resize_table(is_first=not fields)
                continue
            else:
                field = self._read_field(0x0F)
            fields.append(field)
            size += len(field[0]) + len(field[1]) + FIELD_OVERHEAD
            if size > self._limit_bytes:
                raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "The headers are far too long.")
        return fields

    def _read_field(self, mask: int) -> tuple[bytes, bytes]:
        """Read a field with a literal value, and a literal or indexed name."""
        index = self._read_number(mask)
        if index:
            name = self._table.get_by_index(index)[0]
        else:
            name = self._read_text()
        return name, self._read_text()

    def _read_text(self) -> bytes:
        is_packed = self._block[self._position] & _HUFFMAN
        length = self._read_number(0x7F)
        text = self._block[self._position : self._position + length]
        if len(text) < length:
            raise IndexError
        self._position += length
        if is_packed:
            return decode_huffman(text)
        return text

    def _read_number(self, mask: int) -> int:
        """Read a number that begins in the masked bits of a byte and may continue in the bytes that follow."""
        number = self._block[self._position] & mask
        self._position += 1
        if number < mask:
            return number
        for shift in range(0, 7 * _MAX_NUMBER_BYTES, 7):
            byte = self._block[self._position]
            self._position += 1
            number += (byte & 0x7F) << shift
            if byte < 0x80:
                return number
        raise IndexError

    def _resize_table(self, *, is_first: bool) -> None:
        size = self._read_number(0x1F)
        if size > DEFAULT_TABLE_BYTES or not is_first:
            raise IndexError
        self._table.maxsize = size
        self.has_changed_table = True
