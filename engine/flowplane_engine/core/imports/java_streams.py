"""Reads the grammar of the Java Object Serialization Specification into plain records. It loads and runs no class."""

from __future__ import annotations

import struct
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, Final, NamedTuple

_HEADER: Final = b"\xac\xed\x00\x05"
_FIRST_HANDLE: Final = 0x7E0000
# The flags of a class that writes more than its fields, and of one that writes its own format instead.
_WRITES_MORE: Final = 0x01
_EXTERNALIZABLE: Final = 0x04
# Each level takes a few of Python's frames.
_MAX_DEPTH: Final = 120
_MAX_SUPERCLASSES: Final = 10
PRIMITIVE_LAYOUTS: Final = {code: struct.Struct(f">{it}") for code, it in zip("BCDFIJSZ", "bHdfiqh?", strict=True)}
_BYTE: Final = struct.Struct(">B")
_SHORT: Final = struct.Struct(">H")
_INT: Final = struct.Struct(">I")
_LONG: Final = struct.Struct(">Q")


class _Tag(IntEnum):
    NULL = 0x70
    REFERENCE = 0x71
    CLASS_DESCRIPTION = 0x72
    OBJECT = 0x73
    STRING = 0x74
    ARRAY = 0x75
    BLOCK = 0x77
    END_OF_BLOCKS = 0x78
    LONG_BLOCK = 0x7A
    LONG_STRING = 0x7C
    ENUM = 0x7E


class NotConvertible(Exception):
    """A serialized value has no faithful form in a cluster. The message continues a sentence about its variable."""


@dataclass(slots=True, eq=False)
class JavaObject:
    """An object, an enum's constant or an array.

    Attributes:
        fields: those of its class and of all superclasses.
        objects: an array's items, or the objects that its classes have written after their fields.
        data: the primitive values that they have written there.
    """

    class_name: str
    fields: dict[str, Any] = field(default_factory=dict)
    objects: list[Any] = field(default_factory=list)
    data: bytearray = field(default_factory=bytearray)


class _Level(NamedTuple):
    """What one class of a hierarchy writes. A field without a format is an object."""

    flags: int
    fields: list[tuple[str, struct.Struct | None]]


@dataclass(slots=True)
class _Class:
    name: str
    levels: list[_Level] = field(default_factory=list)


def read_stream(content: bytes) -> Any:
    """Return the only value of a stream: None, a `str` or a `JavaObject`. Raises `NotConvertible`."""
    try:
        return _Reader(content).read()
    except UnicodeError:
        raise NotConvertible("holds a text that is not valid Unicode") from None
    except ValueError, IndexError, struct.error:
        raise NotConvertible("has serialized data that a cluster cannot read") from None


class _Reader:
    def __init__(self, content: bytes) -> None:
        self._content = content
        self._position = 0
        self._handles: list[Any] = []

    def read(self) -> Any:
        if self._take(len(_HEADER)) != _HEADER:
            raise ValueError("This is another format.")
        value = self._read_value(0)
        if self._position != len(self._content):
            raise ValueError("More follows the value.")
        return value

    def _take(self, length: int) -> bytes:
        end = self._position + length
        if end > len(self._content):
            raise ValueError("The stream ends early.")
        taken = self._content[self._position : end]
        self._position = end
        return taken

    def _unpack(self, layout: struct.Struct) -> Any:
        (value,) = layout.unpack_from(self._content, self._position)
        self._position += layout.size
        return value

    def _read_text(self, length: struct.Struct = _SHORT) -> str:
        """Java writes U+0000 in two bytes, and each half of a surrogate pair on its own."""
        content = self._take(self._unpack(length))
        if content.isascii():
            return content.decode()
        halves = content.replace(b"\xc0\x80", b"\0").decode("utf-8", "surrogatepass")
        return halves.encode("utf-16-le", "surrogatepass").decode("utf-16-le")

    def _remember[T](self, value: T) -> T:
        self._handles.append(value)
        return value

    def _read_value(self, depth: int) -> Any:
        value = self._read_content(depth)
        if isinstance(value, _Class):
            raise ValueError("A class stands in place of a value.")
        return value

    def _read_content(self, depth: int) -> Any:
        if depth > _MAX_DEPTH:
            raise NotConvertible("is nested too deeply")
        match tag := self._unpack(_BYTE):
            case _Tag.REFERENCE if (handle := self._unpack(_INT)) >= _FIRST_HANDLE:
                return self._handles[handle - _FIRST_HANDLE]
            case _Tag.OBJECT:
                return self._read_object(depth + 1)
            case _Tag.STRING | _Tag.LONG_STRING:
                return self._remember(self._read_text(_SHORT if tag == _Tag.STRING else _LONG))
            case _Tag.NULL:
                return None
            case _Tag.CLASS_DESCRIPTION:
                return self._read_description(depth + 1)
            case _Tag.ARRAY:
                return self._read_array(depth + 1)
            case _Tag.ENUM:
                constant = self._remember(JavaObject(self._read_class(depth + 1).name))
                constant.fields["name"] = self._read_value(depth + 1)
                return constant
        raise ValueError("No collection of values has this tag.")

    def _read_class(self, depth: int) -> _Class:
        found = self._read_content(depth)
        if not isinstance(found, _Class):
            raise ValueError("A value stands in place of a class.")
        return found

    def _read_description(self, depth: int) -> _Class:
        described = self._remember(_Class(self._read_text()))
        _serial_version = self._unpack(_LONG)
        level = _Level(self._unpack(_BYTE), [])
        for _ in range(self._unpack(_SHORT)):
            layout = PRIMITIVE_LAYOUTS.get(chr(self._unpack(_BYTE)))
            level.fields.append((self._read_text(), layout))
            if layout is None:
                _declared_class = self._read_value(depth)
        self._read_additions(JavaObject(described.name), depth)
        superclass = self._read_content(depth)
        inherited = superclass.levels if isinstance(superclass, _Class) else []
        if len(inherited) > _MAX_SUPERCLASSES:
            raise ValueError("No collection has so many superclasses.")
        described.levels = [*inherited, level]
        return described

    def _read_object(self, depth: int) -> JavaObject:
        described = self._read_class(depth)
        found = self._remember(JavaObject(described.name))
        for level in described.levels:
            for name, layout in level.fields:
                found.fields[name] = self._unpack(layout) if layout else self._read_value(depth)
            if level.flags & (_WRITES_MORE | _EXTERNALIZABLE):
                self._read_additions(found, depth)
        return found

    def _read_additions(self, owner: JavaObject, depth: int) -> None:
        while (tag := self._content[self._position]) != _Tag.END_OF_BLOCKS:
            if tag in (_Tag.BLOCK, _Tag.LONG_BLOCK):
                self._position += 1
                owner.data += self._take(self._unpack(_BYTE if tag == _Tag.BLOCK else _INT))
            else:
                owner.objects.append(self._read_value(depth))
        self._position += 1

    def _read_array(self, depth: int) -> JavaObject:
        array = self._remember(JavaObject(self._read_class(depth).name))
        length = self._unpack(_INT)
        if layout := PRIMITIVE_LAYOUTS.get(array.class_name[1:]):
            array.data += self._take(length * layout.size)
        else:
            array.objects = [self._read_value(depth) for _ in range(length)]
        return array
