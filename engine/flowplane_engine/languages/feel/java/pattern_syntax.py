"""Translates a regular expression of Java to the syntax of the package `regex`.

The two share most of their syntax, but not its meaning. So nothing is passed through: each part is written out as Java
understands it.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from flowplane_engine.languages.feel.errors import EvaluationError
from flowplane_engine.languages.feel.pattern_limits import check_pattern_size

_QUOTED: Final = re.compile(r"\\Q(.*?)(?:\\E|\Z)|\\.", re.DOTALL)
_IGNORED: Final = re.compile(r"(?:[ \t-\r]|#[^\n\r\x85\u2028\u2029]*)*")
_FLAGS: Final = re.compile(r"\(\?(?P<added>[idmsuxU]*)(?:-(?P<removed>[idmsuxU]*))?(?P<end>[:)])")
_GROUP: Final = re.compile(r"\((?:\?(?:[=!>]|<[=!]|<(?P<name>[a-zA-Z][a-zA-Z0-9]*)>)|(?!\?))")
_QUANTIFIER: Final = re.compile(r"[*+?]|\{(?P<least>[0-9]+)(?:,(?P<most>[0-9]*))?\}")
_GREED: Final = re.compile(r"[?+]?")
_DASH_OF_RANGE: Final = re.compile(r"-(?![\[\]])")
_REFERENCE: Final = re.compile(r"\\(?:(?P<number>[1-9])|k<(?P<name>[a-zA-Z][a-zA-Z0-9]*)>)")
_ANCHOR: Final = re.compile(r"[$^]|\\[AbBGzZ]")
_SEQUENCE: Final = re.compile(r"\\[RX]")
_CASED: Final = re.compile(r"(?:Is|gc=)?L[ult]|Is(?:Lower|Upper|Title)(?:case)?")
_NAMED_CLASS: Final = re.compile(r"\\(?:(?P<letter>[dDhHsSvVwW])|(?P<kind>[pP])(?:\{(?P<name>[^}]+)\}|(?P<one>\w)))")
_UNICODE_NAME: Final = re.compile(r"[CLMNPSZ][a-zC]?|(?:I[ns]|java|\w+=)[\w -]*", re.ASCII)
_CHARACTER: Final = re.compile(
    r"\\u(?P<high>[dD][89abAB][0-9a-fA-F]{2})\\u(?P<low>[dD][c-fC-F][0-9a-fA-F]{2})"
    r"|\\(?:x(?P<two>[0-9a-fA-F]{2})|x\{(?P<many>[0-9a-fA-F]+)\}|u(?P<four>[0-9a-fA-F]{4}))"
    r"|\\0(?P<octal>[0-3][0-7]{2}|[0-7]{1,2})|\\c(?P<control>.)|\\(?P<letter>[aefnrt])"
    r"|\\(?P<escaped>[^a-zA-Z0-9])|(?P<plain>[^\\])",
    re.DOTALL,
)
# Compiling takes about 5 microseconds for each character.
_MAX_LENGTH: Final = 50_000
# So many characters of a translation take about the memory of one letter.
_CHARACTERS_PER_SIZE: Final = 4
_CONTROLS: Final = {"a": "\a", "e": "\x1b", "f": "\f", "n": "\n", "r": "\r", "t": "\t"}
# Java takes the Turkish letters for the same one.
_ALL_I: Final = "iI\u0131\u0130"
_LINE_ENDS: Final = r"\n\r\x85\u2028\u2029"
_NOT_INSIDE_LINE_END: Final = r"(?<!\r(?=\n))"
# An accent that follows a letter of any script belongs to a word.
_WORD_BEFORE: Final = r"[a-zA-Z0-9_]|[\p{L}\p{Nd}]\p{Mn}+"
_WORD_AFTER: Final = r"[a-zA-Z0-9_]|\p{Mn}(?<=[\p{L}\p{Nd}]\p{Mn}+)"
# The members of a class, and its members with the flag U.
_CLASSES: Final = {
    "d": ("0-9", r"\d"),
    "s": (r" \t-\r", r"\s"),
    "w": ("a-zA-Z0-9_", r"\w"),
    "h": (r" \t\xa0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000",) * 2,
    "v": (r"\n-\r\x85\u2028\u2029",) * 2,
    "ASCII": (r"\x00-\x7f",) * 2,
    "L1": (r"\x00-\xff",) * 2,
    "LD": (r"\p{L}\p{Nd}",) * 2,
    "all": (r"\x00-\U0010ffff",) * 2,
    **{
        name: (rf"[\p{{{name}}}&&\p{{ASCII}}]", rf"\p{{{name}}}")
        for name in ("Alnum", "Alpha", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Space", "Upper", "XDigit")
    },
    "Punct": (r"\x21-\x2f\x3a-\x40\x5b-\x60\x7b-\x7e", r"\p{P}"),
}


class _OpenGroup(NamedTuple):
    outer_flags: frozenset[str]
    is_lookbehind: bool


def translate(pattern: str, flags: str, *, is_whole: bool) -> str:
    """Return the pattern for version 1 of the package's syntax. With `is_whole`, it matches only a whole text.

    Raises:
        ValueError: Java refuses it too.
        EvaluationError: Java may accept it.
    """
    return _Translation(_QUOTED.sub(_escape_quoted, pattern), flags).run(is_whole=is_whole)


def _escape_quoted(found: re.Match[str]) -> str:
    if found[1] is None:
        return found[0]
    return "".join(f"\\x{{{ord(it):x}}}" for it in found[1])


def _write_character(character: str) -> str:
    if character.isalnum():
        return character
    return f"\\x{ord(character):02x}" if character.isascii() else f"\\U{ord(character):08x}"


class _Translation:
    """Reads one pattern from its start to its end."""

    def __init__(self, pattern: str, flags: str) -> None:
        self._pattern = pattern
        self._position = 0
        self._flags = frozenset(flags)
        self._open: list[_OpenGroup] = []
        self._group_count = 0
        self._group_names: set[str] = set()
        self._parts: list[str] = []
        # The groups and quantifiers, with letters for the size of the other parts.
        self._outline: list[str] = []
        self._can_repeat = False
        self._needs_unicode = False

    def run(self, *, is_whole: bool) -> str:
        try:
            while self._peek():
                self._read_part()
        except ValueError as error:
            if "x" in self._flags:
                # Java then ignores white space in more places, such as inside a quantifier.
                raise EvaluationError(f"a regular expression with the flag x cannot be read: {error}") from None
            raise
        if self._open:
            raise ValueError("a group is not closed")
        try:
            check_pattern_size("".join(self._outline))
        except ValueError as error:
            raise EvaluationError(str(error)) from None
        translated = "".join(self._parts)
        if len(translated) > _MAX_LENGTH:
            raise EvaluationError("the regular expression has too many anchors and classes")
        if is_whole:
            translated = rf"\A(?:{translated})\Z"
        # Only this flag of the whole pattern lets a reference to a group ignore the case of ASCII alone.
        return translated if self._needs_unicode else f"(?a){translated}"

    def _peek(self, length: int = 1) -> str:
        """Return the next characters, after what the flag x ignores."""
        if "x" in self._flags and (ignored := _IGNORED.match(self._pattern, self._position)):
            self._position = ignored.end()
        return self._pattern[self._position : self._position + length]

    def _take(self, part: re.Pattern[str]) -> re.Match[str] | None:
        self._peek()
        found = part.match(self._pattern, self._position)
        if found:
            self._position = found.end()
        return found

    def _skip(self, text: str) -> bool:
        is_next = self._peek(len(text)) == text
        if is_next:
            self._position += len(text)
        return is_next

    def _add(self, part: str, outline: str, *, can_repeat: bool) -> None:
        self._parts.append(part)
        self._outline.append(outline)
        self._can_repeat = can_repeat

    # Groups and quantifiers

    def _read_part(self) -> None:
        if found := self._take(_FLAGS):
            self._change_flags(found)
        elif found := self._take(_GROUP):
            self._open_group(found)
        elif found := self._take(_QUANTIFIER):
            self._repeat(found)
        elif self._skip("|"):
            self._add("|", "|", can_repeat=False)
        elif self._skip(")"):
            if not self._open:
                raise ValueError("a group is not opened")
            self._flags = self._open.pop().outer_flags
            self._add(")", ")", can_repeat=True)
        else:
            atom = self._read_atom()
            self._needs_unicode |= r"\p" in atom or atom == r"\X" or not self._flags.isdisjoint("uU")
            self._add(atom, "a" * (1 + len(atom) // _CHARACTERS_PER_SIZE), can_repeat=True)

    def _change_flags(self, found: re.Match[str]) -> None:
        if found["end"] == ":":
            self._open.append(_OpenGroup(self._flags, is_lookbehind=False))
            self._add("(?:", "(", can_repeat=False)
        self._can_repeat = False
        added = found["added"].replace("U", "Uu")
        removed = (found["removed"] or "").replace("U", "Uu")
        self._flags = self._flags.union(added).difference(removed)

    def _open_group(self, found: re.Match[str]) -> None:
        if name := found["name"]:
            if name in self._group_names:
                raise ValueError(f"two groups have the name {name}")
            self._group_names.add(name)
        if name or found[0] == "(":
            self._group_count += 1
        self._open.append(_OpenGroup(self._flags, is_lookbehind=found[0] in ("(?<=", "(?<!")))
        self._add(found[0], "(", can_repeat=False)

    def _repeat(self, found: re.Match[str]) -> None:
        if found["most"] and int(found["most"]) < int(found["least"]):
            raise ValueError(f"{found[0]} is no range")
        greed = self._take(_GREED)
        if not self._can_repeat:
            if found["least"] is None:
                raise ValueError(f"there is nothing to repeat before {found[0]}")
            # Java repeats an empty text there.
            return
        is_endless = found[0] in "*+" or found["most"] == ""
        has_many_parts = self._outline[-1] == ")" and self._outline[-3:-2] != ["("]
        if is_endless and has_many_parts and any(group.is_lookbehind for group in self._open):
            # Java refuses most of these, but not all.
            raise EvaluationError("a lookbehind of a regular expression cannot repeat a group without a limit")
        self._add(found[0] + (greed[0] if greed else ""), found[0], can_repeat=False)

    # Single parts

    def _read_atom(self) -> str:
        if self._skip("."):
            return "(?s:.)" if "s" in self._flags else f"[^{self._line_ends}]"
        if self._peek(5) == r"\b{g}":
            raise EvaluationError(r"a regular expression cannot have \b{g}")
        if found := self._take(_ANCHOR):
            return f"(?:{self._write_anchor(found[0])})"
        if found := self._take(_SEQUENCE):
            # A repeated line break is never taken apart.
            group = "(?>" if self._peek() in ("{", "*", "+", "?") else "(?:"
            return r"\X" if found[0] == r"\X" else rf"{group}\r\n|[{_CLASSES['v'][0]}])"
        if found := self._take(_REFERENCE):
            return self._read_reference(found)
        if self._peek() in "({":
            raise ValueError(f"{self._peek(3)!r} is not valid there")
        if self._skip("["):
            return self._ignore_case(self._read_class())
        if named := self._read_named_class():
            return self._ignore_case(named)
        character = self._read_character()
        if "i" in self._flags and "u" in self._flags:
            return f"[{_ALL_I}]" if character in _ALL_I else f"(?i-f:{_write_character(character)})"
        if "i" in self._flags and character.isascii() and character.isalpha():
            return f"[{character}{character.swapcase()}]"
        return _write_character(character)

    @property
    def _line_ends(self) -> str:
        return r"\n" if "d" in self._flags else _LINE_ENDS

    def _write_anchor(self, anchor: str) -> str:
        ends = self._line_ends
        whole = "" if "d" in self._flags else _NOT_INSIDE_LINE_END
        if anchor == "^":
            return rf"(?<![^{ends}]){whole}(?!\Z)" if "m" in self._flags else r"\A"
        if anchor == "$" and "m" in self._flags:
            return rf"(?![^{ends}]){whole}"
        if anchor in ("$", r"\Z"):
            return r"(?=\n?\Z)" if "d" in self._flags else rf"(?=(?:\r\n|[{ends}])?\Z){whole}"
        if anchor in (r"\b", r"\B") and "U" not in self._flags:
            branches = (f"(?!{_WORD_AFTER})", f"(?={_WORD_AFTER})")
            return f"(?(?<={_WORD_BEFORE}){'|'.join(branches if anchor == r'\b' else reversed(branches))})"
        return r"\Z" if anchor == r"\z" else anchor

    def _read_reference(self, found: re.Match[str]) -> str:
        group = found["name"]
        if not group:
            group = found["number"]
            # A further digit is text, unless there are that many groups.
            while (digit := self._peek()).isdecimal() and int(group + digit) <= self._group_count:
                self._position += 1
                group += digit
            if int(group) > self._group_count:
                raise EvaluationError(f"a regular expression cannot refer to its group {group} before that begins")
        elif group not in self._group_names:
            raise ValueError(f"there is no group {group}")
        return rf"(?i-f:\g<{group}>)" if "i" in self._flags else rf"\g<{group}>"

    def _ignore_case(self, members: str) -> str:
        if "i" not in self._flags:
            return members
        if "u" in self._flags:
            return f"(?i-f:{members})"
        return rf"(?:(?=[\x00-\x7f])(?i-f:{members})|(?![\x00-\x7f]){members})"

    # Classes and characters

    def _read_class(self) -> str:
        negation = ""
        if self._pattern.startswith("^", self._position):
            self._position += 1
            negation = "^"
        operands = [""]
        # A bracket at the very beginning is a member.
        while operands == [""] or not self._skip("]"):
            if self._skip("&&"):
                operands.append("")
            elif self._skip("["):
                operands[-1] += self._read_class()
            else:
                operands[-1] += self._read_named_class() or self._read_range()
        if not any(operands):
            raise ValueError("a class is empty")
        return f"[{negation}{'&&'.join(f'[{it}]' for it in operands if it)}]"

    def _read_named_class(self) -> str:
        found = self._take(_NAMED_CLASS)
        if found is None:
            return ""
        negation = "^" if (found["letter"] or found["kind"]).isupper() else ""
        name = found["name"] or found["one"]
        if found["letter"]:
            return f"[{negation}{_CLASSES[found['letter'].lower()]['U' in self._flags]}]"
        if len(name) > 1 and name in _CLASSES:
            return f"[{negation}{_CLASSES[name]['U' in self._flags]}]"
        if "i" in self._flags and _CASED.fullmatch(name):
            return rf"[{negation}\p{{LC}}]"
        is_other_spelling = "U" in self._flags and name.lower() in map(str.lower, _CLASSES)
        if not (is_other_spelling or _UNICODE_NAME.fullmatch(name)):
            raise ValueError(f"there is no class {found[0]}")
        return rf"[{negation}\p{{{name.removeprefix('Is')}}}]"

    def _read_range(self) -> str:
        low = self._read_character()
        if not self._take(_DASH_OF_RANGE):
            return _write_character(low)
        high = self._read_character()
        if high < low:
            raise ValueError(f"{low}-{high} is no range")
        return f"{_write_character(low)}-{_write_character(high)}"

    def _read_character(self) -> str:
        found = self._take(_CHARACTER)
        if found is None:
            if self._peek(3) == r"\N{":
                raise EvaluationError(r"a regular expression cannot name a character with \N")
            raise ValueError(f"{self._peek(2)!r} is not valid there" if self._peek() else "a class is not closed")
        if found["high"]:
            return bytes.fromhex(found["high"] + found["low"]).decode("utf-16-be")
        if digits := found["two"] or found["many"] or found["four"]:
            return chr(int(digits, 16))
        if found["octal"]:
            return chr(int(found["octal"], 8))
        if found["control"]:
            return chr(ord(found["control"]) ^ 64)
        return _CONTROLS[found["letter"]] if found["letter"] else found["escaped"] or found["plain"]
