"""Reads a text with `${…}` or `#{…}` in it."""

from __future__ import annotations

import re
from typing import Final

from flowplane_engine.languages.feel.parser import MAX_LENGTH, MAX_NESTED
from flowplane_engine.languages.juel.syntax import JuelSyntaxError, Kind, Node
from flowplane_engine.languages.juel.values import Long, fits

_OPENING: Final = re.compile(r"\\?[$#]\{")
_TOKEN: Final = re.compile(
    r"""\s*(?:
        (?P<number>(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][-+]?[0-9]+)?)
        | (?P<name>[\w$]+)
        | (?P<string>"(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+')
        | (?P<sign>[=!<>]=|&&|\|\||.|\Z)
    )""",
    re.VERBOSE | re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\(.)", re.DOTALL)
_CONSTANTS: Final = {"true": True, "false": False, "null": None}
_WORDS: Final = {
    "and": "&&",
    "or": "||",
    "not": "!",
    "eq": "==",
    "ne": "!=",
    "lt": "<",
    "le": "<=",
    "gt": ">",
    "ge": ">=",
    "div": "/",
    "mod": "%",
    "empty": "empty",
    "instanceof": "instanceof",
}
_LEVELS: Final = ("||", "&&", "== !=", "< <= > >=", "+ -", "* / %")
_PRECEDENCE: Final = {sign: level for level, signs in enumerate(_LEVELS) for sign in signs.split()}
_MAX_DIGITS: Final = 100


def parse(text: str) -> Node:
    """Return the tree of a text. Unless the text is exactly one expression, its value is a string.

    Raises:
        JuelSyntaxError: It cannot be read.
    """
    parts = []
    openings = set()
    position = 0
    while found := _OPENING.search(text, position):
        if len(text) > MAX_LENGTH:
            raise JuelSyntaxError(f"an expression can have at most {MAX_LENGTH:,} characters")
        if found.start() > position:
            parts.append(Node(Kind.LITERAL, text[position : found.start()]))
        position = found.end()
        if found[0].startswith("\\"):
            parts.append(Node(Kind.LITERAL, found[0][1:]))
            continue
        openings.add(found[0])
        parser = _Parser(text, position)
        parts.append(parser.read_to_brace())
        position = parser.position
    if len(openings) > 1:
        raise JuelSyntaxError("one text cannot use both ${…} and #{…}")
    if position < len(text) or not parts:
        parts.append(Node(Kind.LITERAL, text[position:]))
    if len(parts) == 1:
        return parts[0]
    return Node(Kind.TEMPLATE, parts=tuple(parts))


class _Parser:
    """Reads one expression. `position` is the end of the current token."""

    def __init__(self, text: str, position: int) -> None:
        self.position = position
        self._text = text
        self._depth = 0
        self._token = ""
        self._group = ""
        self._advance()

    def read_to_brace(self) -> Node:
        node = self._read_choice()
        if self._token != "}":  # noqa: S105 - a token of the language
            raise self._refuse("'}'")
        return node

    def _advance(self) -> str:
        passed = self._token
        found = _TOKEN.match(self._text, self.position)
        assert found is not None
        self.position = found.end()
        self._group = str(found.lastgroup)
        self._token = found[self._group]
        if self._token in _WORDS:
            self._group = "sign"
            self._token = _WORDS[self._token]
        return passed

    def _accept(self, sign: str) -> bool:
        if self._token != sign:
            return False
        self._advance()
        return True

    def _expect(self, sign: str) -> None:
        if not self._accept(sign):
            raise self._refuse(repr(sign))

    def _refuse(self, expected: str) -> JuelSyntaxError:
        if not self._token:
            return JuelSyntaxError(f"expected {expected}, but the text ends")
        return JuelSyntaxError(f"expected {expected}, but found {self._token[:40]!r} at character {self.position}")

    def _read_choice(self) -> Node:
        self._depth += 1
        if self._depth > MAX_NESTED:
            raise JuelSyntaxError("this is nested too deeply")
        node = self._read_binary(0)
        if self._accept("?"):
            chosen = self._read_choice()
            self._expect(":")
            node = Node(Kind.CHOICE, parts=(node, chosen, self._read_choice()))
        self._depth -= 1
        return node

    def _read_binary(self, lowest: int) -> Node:
        node = self._read_unary()
        while _PRECEDENCE.get(self._token, -1) >= lowest:
            sign = self._advance()
            node = Node(Kind.BINARY, sign, (node, self._read_binary(_PRECEDENCE[sign] + 1)))
        return node

    def _read_unary(self) -> Node:
        signs = []
        while self._token in ("!", "-", "empty"):
            signs.append(self._advance())
        node = self._read_members(self._read_value())
        for sign in reversed(signs):
            node = Node(Kind.UNARY, sign, (node,))
        return node

    def _read_members(self, node: Node) -> Node:
        while True:
            if self._accept("."):
                if self._group != "name":
                    raise self._refuse("a name")
                key = Node(Kind.LITERAL, self._advance())
            elif self._accept("["):
                key = self._read_choice()
                self._expect("]")
            else:
                return node
            if not self._accept("("):
                node = Node(Kind.PROPERTY, parts=(node, key))
            elif key.kind is Kind.LITERAL:
                node = Node(Kind.METHOD, str(key.value), (node, *self._read_arguments()))
            else:
                raise JuelSyntaxError("the name of a method cannot be computed")

    def _read_arguments(self) -> tuple[Node, ...]:
        if self._accept(")"):
            return ()
        arguments = [self._read_choice()]
        while self._accept(","):
            arguments.append(self._read_choice())
        self._expect(")")
        return tuple(arguments)

    def _read_value(self) -> Node:
        if self._group == "number":
            return Node(Kind.LITERAL, _read_number(self._advance()))
        if self._group == "string":
            return Node(Kind.LITERAL, _read_string(self._advance()))
        if self._token in _CONSTANTS:
            return Node(Kind.LITERAL, _CONSTANTS[self._advance()])
        if self._group == "name":
            name = self._advance()
            if self._accept("("):
                return Node(Kind.FUNCTION, name, self._read_arguments())
            return Node(Kind.NAME, name)
        if not self._accept("("):
            raise self._refuse("a value")
        node = self._read_choice()
        self._expect(")")
        return node


def _read_number(text: str) -> Long | float:
    if not text.isdigit():
        return float(text)
    if len(text) > _MAX_DIGITS or not fits(int(text), 64):
        raise JuelSyntaxError(f"{text[:40]} is too large for a Long")
    return Long(text)


def _read_string(quoted: str) -> str:
    for escaped in _ESCAPE.findall(quoted):
        if escaped not in ("\\", quoted[0]):
            raise JuelSyntaxError(f"a string cannot contain \\{escaped}. Write a backslash as \\\\")
    return _ESCAPE.sub(r"\1", quoted[1:-1])
