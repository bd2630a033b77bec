"""Java's collections whose serialized form is known. Any class that is not listed here refuses its instance."""

from __future__ import annotations

import re
from typing import Any, Final, NamedTuple

from flowplane_engine.core.imports.java_streams import PRIMITIVE_LAYOUTS, JavaObject, NotConvertible
from flowplane_engine.languages.juel.object_types import ANY, CLASSES, PRIMITIVES

MAX_VALUES: Final = 200_000
TOO_MANY_VALUES: Final = f"has more than {MAX_VALUES:,} values"

_LIST: Final = "ArrayList"
_SET: Final = "LinkedHashSet"
_MAP: Final = "LinkedHashMap"
# These write their items, or each key and its value, after their fields.
_ORDERED: Final = (_LIST, "LinkedList", "concurrent.CopyOnWriteArrayList", _SET, _MAP, "TreeMap")
_HASHED: Final = ("HashSet", "HashMap", "Hashtable")
# No JSON reader can create the classes below, so each becomes the usual class of its kind.
_BY_FIELDS: Final = {
    "Collections$EmptyList": (_LIST, ()),
    "Collections$EmptySet": (_SET, ()),
    "Collections$EmptyMap": (_MAP, ()),
    "Collections$SingletonList": (_LIST, ("element",)),
    "Collections$SingletonSet": (_SET, ("element",)),
    "Collections$SingletonMap": (_MAP, ("k", "v")),
}
_WRAPPERS: Final = {
    f"Collections${purpose}{kind}": name
    for purpose in ("Unmodifiable", "Synchronized")
    for kind, name in {"List": "list", "Set": "c", "Map": "m"}.items()
}
# What `List.of`, `Set.of`, `Map.of` and `Stream.toList` have made, by the low byte of its tag.
_IMMUTABLE: Final = {1: _LIST, 2: _SET, 3: _MAP, 4: _LIST}
_MAX_WRAPPERS: Final = 10
_ARRAY: Final = re.compile(r"(\[{1,32})(?:L(.+);|([BCDFIJSZ]))")
_PRIMITIVE_NAMES: Final = dict(
    zip("BCDFIJSZ", ("byte", "char", "double", "float", "int", "long", "short", "boolean"), strict=True)
)


class Collection(NamedTuple):
    """A list, a set, a map or an array.

    Attributes:
        name: the class that it gets in a cluster, below `java.util` unless it is an array.
        parts: its items, or each key followed by its value.
        is_hashed: whether Java gives it a new order when it reads the stream.
        is_shuffled: whether that order can differ at each reading.
    """

    name: str
    parts: list[Any]
    is_hashed: bool = False
    is_shuffled: bool = False

    @property
    def is_array(self) -> bool:
        """Whether it is no class of `java.util`."""
        return self.name.startswith("[")

    @property
    def class_name(self) -> str:
        """The whole name of its class."""
        return self.name if self.is_array else f"java.util.{self.name}"

    @property
    def is_map(self) -> bool:
        """Whether its parts have keys."""
        return self.name.endswith(("Map", "Hashtable"))


def name_class(class_name: str) -> str:
    """Return a class's name as a programmer writes it, such as `long[]` for `[J`."""
    if array := _ARRAY.fullmatch(class_name):
        class_name = (array[2] or _PRIMITIVE_NAMES[array[3]]) + "[]" * len(array[1])
    return class_name[:200]


def _open_array(found: JavaObject) -> Collection | None:
    array = _ARRAY.fullmatch(found.class_name)
    if array is None or not (array[3] in PRIMITIVES or array[2] in (ANY.name, *CLASSES.values())):
        return None
    code = found.class_name[1:]
    if code not in PRIMITIVES:
        return Collection(found.class_name, found.objects)
    if len(found.data) > MAX_VALUES * PRIMITIVE_LAYOUTS[code].size:
        raise NotConvertible(TOO_MANY_VALUES)
    numbers = PRIMITIVE_LAYOUTS[code].iter_unpack(found.data)
    return Collection(found.class_name, [JavaObject(CLASSES[PRIMITIVES[code]], {"value": it}) for (it,) in numbers])


def open_collection(found: JavaObject) -> Collection:
    """Return what a collection holds. Raises `NotConvertible`, and other errors if its form is not the known one."""
    if array := _open_array(found):
        return array
    for _ in range(_MAX_WRAPPERS):
        if inner := _WRAPPERS.get(found.class_name.removeprefix("java.util.")):
            found = found.fields[inner]
    name = found.class_name.removeprefix("java.util.")
    fields = found.fields
    objects = found.objects
    if fields.get("comparator") or (name == "TreeSet" and objects[0]):
        raise NotConvertible(f"holds a {found.class_name} with a comparator")
    if fields.get("accessOrder"):
        raise NotConvertible(f"holds a {found.class_name} whose order changes when it is read")
    if name in _ORDERED + _HASHED:
        return Collection(name, objects, is_hashed=name in _HASHED)
    if name in _BY_FIELDS:
        usual, names = _BY_FIELDS[name]
        return Collection(usual, [fields[it] for it in names])
    match name:
        case "TreeSet":
            return Collection(name, objects[1:])
        case "Arrays$ArrayList":
            return Collection(_LIST, fields["a"].objects)
        case "Vector":
            return Collection(name, fields["elementData"].objects[: fields["elementCount"]])
        case "concurrent.ConcurrentHashMap":
            # Two nulls end its entries.
            return Collection(name, objects[:-2], is_hashed=True)
        case "CollSer":
            usual = _IMMUTABLE[fields["tag"] & 0xFF]
            return Collection(usual, objects, is_hashed=usual != _LIST, is_shuffled=usual != _LIST)
    raise NotConvertible(f"holds a value of the class {name_class(found.class_name)}")
