"""Reads the text of an expression into its syntax tree.

Operators are read by how tightly they bind; everything else by the token that it begins with.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from flowplane_engine.languages.feel import syntax, tokens
from flowplane_engine.languages.feel.arithmetic import read_number
from flowplane_engine.languages.feel.errors import FeelSyntaxError
from flowplane_engine.languages.feel.temporal_text import parse_temporal
from flowplane_engine.languages.feel.tokens import Token, error_at, read_tokens, shorten, unquote

_COMPARISON: Final = 3
_SUM: Final = 4
_NEGATION: Final = 7
_BINDING = {
    "or": 1, "and": 2,
    **dict.fromkeys(("=", "!=", "<", "<=", ">", ">=", "between", "in"), _COMPARISON),
    "+": _SUM, "-": _SUM, "*": 5, "/": 5, "**": 6, "instance of": 8,
}  # fmt: skip
_TESTS = frozenset(("=", "!=", "<", "<=", ">", ">="))
# After `[`, one of these shows that the bracket ends a range, as in [1..5[, and begins no filter.
_NO_BEGIN = frozenset(("", ")", "]", "}", ",", ":", "then", "else", "return", "satisfies", *_BINDING)) - {"-"}
# Common mistakes of users who know other languages.
_HINTS = {
    "'": "write strings in double quotation marks",
    "&": "write 'and'",
    "|": "write 'or'",
    "!": "write 'not( )'",
    "%": "write 'modulo(a, b)'",
    "?": "write 'if a then b else c'",
    "${": "write the expression without ${ }",
    "#{": "write the expression without #{ }",
}
_KEY_SIGNS = frozenset("+-*/.'")

MAX_NESTED = 100
"""The maximum nesting depth of parentheses, brackets and calls."""

MAX_LENGTH = 100_000
"""How many characters an expression may have."""


class Parser:
    """Reads one expression, token by token."""

    def __init__(self, text: str) -> None:
        if len(text) > MAX_LENGTH:
            raise FeelSyntaxError(f"{shorten(text)!r}: an expression can have at most {MAX_LENGTH:,} characters")
        self.text = text
        self._tokens = read_tokens(text)
        # Releases before 1.7.0 take a "$" in a name only between backticks.
        self.is_recent = "$" in text and any(
            it.kind == tokens.NAME and "$" in it.text and text[it.start] != "`" for it in self._tokens
        )
        self._position = 0
        self._nesting = 0
        self.token = self._tokens[0]

    # Parsing primitives

    def advance(self) -> Token:
        """Consume and return the current token."""
        token = self.token
        if token.kind != tokens.END:
            self._position += 1
            self.token = self._tokens[self._position]
        return token

    def skip(self, text: str) -> bool:
        """Consume the token if it is this symbol or keyword, and return whether it was."""
        if self.token.text != text or self.token.kind in (tokens.STRING, tokens.NAME):
            return False
        self.advance()
        return True

    def expect(self, text: str) -> None:
        """Consume this symbol or keyword.

        Raises:
            FeelSyntaxError: A different token was found.
        """
        if not self.skip(text):
            raise self.error(f"expected {text!r}")

    def error(self, expected: str) -> FeelSyntaxError:
        """Return an error with the expected and the actual token."""
        found = repr(self.token.text) if self.token.text else "the end"
        hint = _HINTS.get(self.text[self.token.start :][:2]) or _HINTS.get(self.token.text, "")
        if self.token.text == "=" and self._tokens[self._position - 1].text == "=":
            hint = "compare with a single '='"
        return error_at(self.text, self.token.start, f"{expected}, found {found}" + (f" ({hint})" if hint else ""))

    def peek(self) -> str:
        """Return the text of the token after this one."""
        return self._tokens[min(self._position + 1, len(self._tokens) - 1)].text

    def separated(self, close: str) -> Iterator[int]:
        """Iterate over comma-separated items and consume the closing symbol. "" is the end of the text."""
        count = 0
        while not (self.skip(close) if close else self.token.kind == tokens.END):
            if count and not self.skip(","):
                raise self.error(f"expected ',' or {close!r}" if close else "expected ','")
            yield count
            count += 1

    def source_from(self, start: int) -> str:
        """Return the text from a position to the token before this one."""
        return self.text[start : self._tokens[self._position - 1].end]

    # Operators

    def parse(self) -> syntax.Node:
        """Read the whole text as one expression.

        Raises:
            FeelSyntaxError: The text is not a valid expression.
        """
        expression = self.parse_expression()
        if self.token.kind != tokens.END:
            raise self.error("expected an operator or the end")
        return expression

    def parse_expression(self, binding: int = 1) -> syntax.Node:
        """Read operands and the operators between them that bind at least so tightly."""
        self._nesting += 1
        if self._nesting > MAX_NESTED:
            raise self.error("this is nested too deeply")
        start = self.token.start
        left = self._parse_operand()
        while self.token.kind != tokens.NAME and (tightness := _BINDING.get(self.token.text, 0)) >= binding:
            left = self._parse_operation(left, self.advance().text, tightness, start)
        self._nesting -= 1
        return left

    def _parse_operation(self, left: syntax.Node, operator: str, tightness: int, start: int) -> syntax.Node:
        if operator == "instance of":
            checked_type = self.parse_type()
            return syntax.InstanceOf(self.source_from(start), left, checked_type)
        if operator == "in":
            test = self.parse_test(_SUM)
            return syntax.Membership(self.source_from(start), left, test)
        right = self.parse_expression(tightness + 1)
        if operator == "between":
            self.expect("and")
            high = self.parse_expression(_SUM)
            return syntax.Between(self.source_from(start), left, right, high)
        return syntax.Operation(self.source_from(start), operator, left, right)

    def parse_test(self, binding: int = 1) -> syntax.Node:
        """Read a test with one side, such as `< 5`, or any expression."""
        if self.token.text not in _TESTS or self.token.kind != tokens.SIGN:
            return self.parse_expression(binding)
        start = self.token.start
        operator = self.advance().text
        operand = self.parse_expression(_SUM)
        return syntax.Comparison(self.source_from(start), operator, operand)

    def _parse_operand(self) -> syntax.Node:
        """Read a value with what follows it closely: properties, filters and arguments."""
        start = self.token.start
        if self.token.kind == tokens.NAME or (self.token.text in ("and", "or") and self.peek() == "("):
            name = self.advance().text
            return self._parse_suffixes(syntax.Name(name, name), start)
        if self.token.kind == tokens.NUMBER:
            return self._parse_suffixes(self._parse_number(), start)
        if self.token.kind == tokens.STRING:
            text = self.advance().text
            return self._parse_suffixes(syntax.Literal(text, unquote(text)), start)
        rule = _RULES.get(self.token.text)
        if rule is None:
            raise self.error("expected a value")
        opening = self.advance().text
        operand = rule(self, start)
        # These keywords consume as much as they can, so no suffix can follow.
        return operand if opening in _OPEN_ENDED else self._parse_suffixes(operand, start)

    def _parse_suffixes(self, subject: syntax.Node, start: int) -> syntax.Node:
        links = 0
        while (sign := self.token.text) in (".", "[", "("):
            if sign == "[" and self.peek() in _NO_BEGIN:
                break
            links += 1
            if links > MAX_NESTED:
                raise self.error("expected fewer properties and filters in a row")
            self.advance()
            if sign == ".":
                name = self._parse_name()
                subject = syntax.Property(self.source_from(start), subject, name)
            elif sign == "[":
                condition = self.parse_expression()
                self.expect("]")
                subject = syntax.Filter(self.source_from(start), subject, condition)
            else:
                arguments, names = self._parse_arguments()
                subject = syntax.Call(self.source_from(start), subject, arguments, names)
        return subject

    def _parse_name(self) -> str:
        if self.token.kind not in (tokens.NAME, tokens.KEYWORD):
            raise self.error("expected a name")
        return self.advance().text

    def _parse_number(self) -> syntax.Node:
        token = self.advance()
        try:
            return syntax.Literal(token.text, read_number(token.text))
        except ArithmeticError:
            raise error_at(self.text, token.start, "this number is too large") from None

    def _parse_arguments(self) -> tuple[list[syntax.Node], list[str]]:
        start = self.token.start
        arguments, names = [], []
        for _ in self.separated(")"):
            if self.peek() == ":" and self.token.kind != tokens.STRING:
                names.append(self._parse_name())
                self.expect(":")
            arguments.append(self.parse_expression())
        if names and len(set(names)) != len(arguments):
            raise error_at(self.text, start, "arguments must be all positional or all uniquely named")
        return arguments, names

    # Constructs that start with a keyword or symbol, already consumed at position `start`

    def _parse_constant(self, start: int) -> syntax.Node:
        word = self.source_from(start)
        return syntax.Literal(word, {"true": True, "false": False, "null": None}[word])

    def _parse_minus(self, start: int) -> syntax.Node:
        operand = self.parse_expression(_NEGATION)
        return syntax.Negation(self.source_from(start), operand)

    def _parse_temporal(self, start: int) -> syntax.Node:
        if self.token.kind != tokens.STRING:
            raise self.error("expected a date, time or duration in quotation marks")
        try:
            value = parse_temporal(unquote(self.advance().text))
        except ValueError as error:
            raise error_at(self.text, start, str(error)) from None
        return syntax.Literal(self.source_from(start), value)

    def _parse_conditional(self, start: int) -> syntax.Node:
        condition = self.parse_expression()
        self.expect("then")
        first = self.parse_expression()
        self.expect("else")
        second = self.parse_expression()
        return syntax.Conditional(self.source_from(start), condition, first, second)

    def _parse_loop(self, start: int) -> syntax.Node:
        kind = self.source_from(start)
        sources: list[tuple[str, syntax.Node]] = []
        while not sources or self.skip(","):
            name = self._parse_name()
            self.expect("in")
            source_start = self.token.start
            source = self.parse_expression()
            if self.skip(".."):
                high = self.parse_expression()
                text = self.source_from(source_start)
                source = syntax.RangeLiteral(text, source, high, low_included=True, high_included=True, is_bare=True)
            sources.append((name, source))
        self.expect("return" if kind == "for" else "satisfies")
        body = self.parse_expression()
        return syntax.Loop(self.source_from(start), kind, sources, body)

    def _parse_function(self, start: int) -> syntax.Node:
        self.expect("(")
        parameters: list[tuple[str, syntax.Type | None]] = []
        for _ in self.separated(")"):
            name = self._parse_name()
            parameters.append((name, self.parse_type() if self.skip(":") else None))
        body = self.parse_expression()
        return syntax.FunctionDefinition(self.source_from(start), parameters, body)

    def _parse_context(self, start: int) -> syntax.Node:
        entries: dict[str, syntax.Node] = {}
        for _ in self.separated("}"):
            key_start = self.token.start
            key = self._parse_key()
            if key in entries:
                raise error_at(self.text, key_start, f"the key {key!r} appears twice in this context")
            self.expect(":")
            entries[key] = self.parse_expression()
        return syntax.ContextLiteral(self.source_from(start), entries)

    def _parse_key(self) -> str:
        if self.token.kind == tokens.STRING:
            return unquote(self.advance().text)
        start = self.token.start
        key = self._parse_name()
        if self.token.text == ":":
            return key
        while self.token.kind != tokens.SIGN or self.token.text in _KEY_SIGNS:  # the standard lets names hold signs
            if self.advance().kind == tokens.END:
                break
        return " ".join(self.source_from(start).split())

    def _parse_group(self, start: int) -> syntax.Node:
        """Read the contents of parentheses: an expression, a range, or after `in` several tests."""
        parts = []
        for index in self.separated(")"):
            parts.append(self.parse_test())
            if index == 0 and self.skip(".."):
                return self._parse_range(parts[0], start, low_included=False)
        if not parts:
            raise error_at(self.text, start, "there is nothing in these parentheses")
        return parts[0] if len(parts) == 1 else syntax.TestList(self.source_from(start), parts)

    def _parse_list(self, start: int) -> syntax.Node:
        items = []
        for index in self.separated("]"):
            items.append(self.parse_test())
            if index == 0 and self.skip(".."):
                return self._parse_range(items[0], start, low_included=True)
        return syntax.ListLiteral(self.source_from(start), items)

    def _parse_open_range(self, start: int) -> syntax.Node:
        low = self.parse_expression()
        self.expect("..")
        return self._parse_range(low, start, low_included=False)

    def _parse_range(self, low: syntax.Node, start: int, *, low_included: bool) -> syntax.Node:
        high = self.parse_expression()
        if self.token.text not in ("]", "[", ")"):
            raise self.error("expected the end of the range: ']' or ')'")
        high_included = self.advance().text == "]"
        return syntax.RangeLiteral(self.source_from(start), low, high, low_included, high_included, is_bare=False)

    # Types

    def parse_type(self) -> syntax.Type:
        """Read a type, as after `instance of`."""
        start = self.token.start
        name = self._parse_name()
        while name in ("date", "years", "days") and self.skip("and"):  # "date and time" holds a keyword
            name += f" and {self._parse_name()}"
        arguments: dict[str, syntax.Type] = {}
        if self.skip("<"):
            for index in self.separated(">"):
                key = str(index)
                if self.peek() == ":":
                    key = self._parse_name()
                    self.expect(":")
                arguments[key] = self.parse_type()
        if self.skip("->"):
            self.parse_type()
        return syntax.Type(self.source_from(start), name, arguments)


_OPEN_ENDED = frozenset(("-", "if", "for", "some", "every", "function"))
_RULES: dict[str, Callable[[Parser, int], syntax.Node]] = {
    "true": Parser._parse_constant,
    "false": Parser._parse_constant,
    "null": Parser._parse_constant,
    "-": Parser._parse_minus,
    "@": Parser._parse_temporal,
    "if": Parser._parse_conditional,
    "for": Parser._parse_loop,
    "some": Parser._parse_loop,
    "every": Parser._parse_loop,
    "function": Parser._parse_function,
    "{": Parser._parse_context,
    "(": Parser._parse_group,
    "[": Parser._parse_list,
    "]": Parser._parse_open_range,
}
