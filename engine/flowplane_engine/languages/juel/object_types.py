"""The classes inside a list or a map, which its JSON does not tell.

The type of an Object names them as Java does: `java.util.ArrayList<java.lang.Long>`. Java has no such name for items of
several classes. Braces then give the classes by key or position, as in
`java.util.HashMap<java.lang.String,java.lang.Object>{"id":java.lang.Long}`. Clients get the name without the braces.

Two members say something about the collection itself:

- `"$longs":java.lang.Long` makes a Long of each whole number in the items that have no member, at any depth.
- `"$copyOf":java.lang.Class<com.example.Order>` names the classes of the objects whose fields a decision has copied.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.juel.java_times import CONSTANT_KINDS, TIME_KINDS
from flowplane_engine.languages.variable_types import GUESS_MARK

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

OBJECT: Final = "Object:"
# The single values that have no type of their own in Camunda 7, and so are Objects.
VALUE_CLASSES: Final = {
    "Float": "java.lang.Float",
    "BigDecimal": "java.math.BigDecimal",
    "BigInteger": "java.math.BigInteger",
    "UUID": "java.util.UUID",
    **{name: f"java.time.{name}" for name in (*TIME_KINDS, *CONSTANT_KINDS)},
}
# The classes of single values, by the names that variables have for them.
CLASSES: Final = {
    **{name: f"java.lang.{name}" for name in ("String", "Boolean", "Short", "Integer", "Long", "Double")},
    "Date": "java.util.Date",
    **VALUE_CLASSES,
}
# Java names an array's class by a bracket, and then one of these letters or `Lclass;`.
PRIMITIVES: Final = {"Z": "Boolean", "S": "Short", "I": "Integer", "J": "Long", "F": "Float", "D": "Double"}
MAX_DEPTH: Final = 32

_LONGS_KEY: Final = "$longs"
_ORIGINS_KEY: Final = "$copyOf"
_NOT_EVIDENT: Final = {
    **{CLASSES[name]: name for name in ("Short", "Long", "Double", "Date")},
    **{class_name: OBJECT + class_name for class_name in VALUE_CLASSES.values()},
}
_MAP: Final = re.compile(r"java\.util\.[\w.$]*(Map|Hashtable)")
_SET: Final = re.compile(r"java\.util\.[\w.$]*Set")
# Besides Java's own, these are the collections of Camunda 7, its forks and its scripts, and the script worker's mark.
_KNOWN_CLASS: Final = re.compile(
    r"(java|org\.(camunda|operaton|cibseven)\.(spin|bpm\.engine)|com\.oracle\.truffle)\..*|javascript|Object|\W?"
)
_TOKEN: Final = re.compile(r'"(?:[^"\\]|\\.)*"|\[{0,32}[\w.$]+;?|\S')


@dataclass(frozen=True)
class ObjectType:
    """A class, with those of its keys and items. `members` has the items that differ, by their keys or positions."""

    name: str
    arguments: tuple[ObjectType, ...] = ()
    members: Mapping[str, ObjectType] = field(default_factory=dict)

    @cached_property
    def is_set(self) -> bool:
        """Whether the order of its items makes no difference to `equals`."""
        return _SET.fullmatch(self.name) is not None

    @cached_property
    def is_array(self) -> bool:
        """Whether its name has the class of its items."""
        return self.name.startswith("[")

    @cached_property
    def key_type(self) -> str:
        """The type of a map's keys if they are whole numbers, and otherwise ""."""
        if _MAP.fullmatch(self.name) and self.arguments:
            return next((it for it in ("Short", "Integer", "Long") if CLASSES[it] == self.arguments[0].name), "")
        return ""

    @cached_property
    def item(self) -> ObjectType:
        """The class of all items that are not among the `members`."""
        if self.is_array:
            name = self.name[1:]
            if name in PRIMITIVES:
                return ObjectType(CLASSES[PRIMITIVES[name]])
            return ObjectType(name[1:-1] if name.startswith("L") else name)
        # The arguments of an application's generic class say nothing about its properties.
        is_collection = self.name.startswith("java.util.") or len(self.arguments) == 1
        return self.arguments[-1] if self.arguments and is_collection else ANY

    @cached_property
    def has_evident_items(self) -> bool:
        """Whether the JSON of its keys and items tells all that an expression can observe of them."""
        names_items = self.arguments or self.is_array
        has_parts = self.key_type or self.members or self.is_own_class
        return not has_parts and not (names_items and self.item.stored_type)

    @cached_property
    def has_guesses(self) -> bool:
        """Whether Java may have other classes for parts of its JSON: inside an own class, or as a map's keys.

        Its `members` do not count, because each has its own type, and says nothing about the items beside it.
        """
        is_map = _MAP.fullmatch(self.name) is not None and bool(self.arguments)
        has_other_keys = is_map and not self.key_type and self.arguments[0].name not in (CLASSES["String"], ANY.name)
        common = (self.item,) if self.is_array else self.arguments
        return has_other_keys or self.is_own_class or any(it.has_guesses for it in common)

    @cached_property
    def parts(self) -> tuple[ObjectType, ...]:
        """The classes that it names inside itself."""
        return (*((self.item,) if self.is_array else self.arguments), *self.members.values())

    @cached_property
    def is_own_class(self) -> bool:
        """Whether it is a class of the application."""
        return not self.is_array and _KNOWN_CLASS.fullmatch(self.name) is None

    @cached_property
    def has_own_class(self) -> bool:
        """Whether it or one of its parts is a class of the application."""
        return self.is_own_class or any(it.has_own_class for it in self.parts)

    @cached_property
    def stored_type(self) -> str:
        """The type that a variable needs for such a value, or "" if its JSON decides."""
        if self.name in _NOT_EVIDENT:
            return _NOT_EVIDENT[self.name]
        return "" if self.has_evident_items and not self.is_set and not self.is_array else OBJECT + self.write()

    @cached_property
    def origins(self) -> tuple[str, ...]:
        """The application's classes whose fields a map has."""
        return tuple(it.name for it in self.members.get(_ORIGINS_KEY, ANY).arguments)

    def find_item(self, key: str | int) -> ObjectType:
        """Return the class of the item with a key or a position."""
        if not self.members:
            return self.item
        return self.members.get(str(key), LONGS if _LONGS_KEY in self.members else self.item)

    def write(self, *, with_members: bool = True) -> str:
        """Return the text that `read_object_type` reads. Without the members, Java reads it too."""
        text = self.name
        if self.arguments:
            text += f"<{','.join(it.write(with_members=with_members) for it in self.arguments)}>"
        if self.members and with_members:
            members = (f"{msgspec.json.encode(key).decode()}:{it.write()}" for key, it in self.members.items())
            text += f"{{{','.join(members)}}}"
        return text


ANY: Final = ObjectType("java.lang.Object")
# Any value whose JSON tells its classes, except that each whole number is a Long.
LONGS: Final = ObjectType(ANY.name, (), {_LONGS_KEY: ObjectType(CLASSES["Long"])})


def mark_origins(class_names: Collection[str]) -> dict[str, ObjectType]:
    """Return the members that give a map's type its `origins`."""
    if not class_names:
        return {}
    return {_ORIGINS_KEY: ObjectType("java.lang.Class", tuple(map(ObjectType, sorted(class_names))))}


@lru_cache(maxsize=1000)
def read_object_type(stored_type: str) -> ObjectType:
    """Return the classes that a variable's type names. A client may send any name, so an unreadable one gives `ANY`."""
    if not stored_type.startswith(OBJECT):
        return ANY
    tokens = ["", *reversed(_TOKEN.findall(stored_type.removeprefix(OBJECT).removesuffix(GUESS_MARK)))]
    try:
        found = _read(tokens, 0)
    except ValueError, IndexError, msgspec.DecodeError:
        return ANY
    return found if tokens == [""] else ANY


def _read(tokens: list[str], depth: int) -> ObjectType:
    """Take one class from the end of the reversed tokens."""
    if depth > MAX_DEPTH:
        raise ValueError("The classes are nested too deeply.")
    name = tokens.pop()
    arguments: list[ObjectType] = []
    members: dict[str, ObjectType] = {}
    if tokens[-1] == "<":
        while tokens[-1] == ("," if arguments else "<"):
            tokens.pop()
            arguments.append(_read(tokens, depth + 1))
        _expect(tokens, ">")
    if tokens[-1] == "{":
        while tokens[-1] == ("," if members else "{"):
            tokens.pop()
            key = msgspec.json.decode(tokens.pop(), type=str)
            _expect(tokens, ":")
            members[key] = _read(tokens, depth + 1)
        _expect(tokens, "}")
    return ObjectType(name, tuple(arguments), members)


def _expect(tokens: list[str], sign: str) -> None:
    if tokens.pop() != sign:
        raise ValueError(f"The name lacks {sign}.")


def has_guesses(stored_type: str) -> bool:
    """Return whether a value of this type may have other classes in Camunda 7."""
    return stored_type.endswith(GUESS_MARK) or read_object_type(stored_type).has_guesses


def hide_members(stored_type: str) -> str:
    """Return a variable's type as clients get it, which Java's JSON readers understand."""
    stored_type = stored_type.removesuffix(GUESS_MARK)
    if "{" not in stored_type or (found := read_object_type(stored_type)) is ANY:
        return stored_type
    return OBJECT + found.write(with_members=False)
