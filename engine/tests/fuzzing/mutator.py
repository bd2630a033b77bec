"""Changes inputs within their syntax. Random bytes alone would seldom get past the parsers of XML and JSON."""

import re
from contextlib import suppress
from copy import deepcopy

from lxml import etree

ODD_TEXTS = [
    "", " ", "0", "-1", "1.5", "1e400", "NaN", "²", "٣", "ß", "İ", "😀", "true", "null", "9999", "2147483648",
    "9223372036854775808", "9" * 40, "9" * 4400, "(" * 400, "\\", "\\ud800", "'", '"', "%", "*", "[", ",", "/", "#",
    "0001-01-01T00:00:00+14:00", "9999-12-31T23:59:59-14:00",
]  # fmt: skip
ODD_VALUES = [None, True, False, 0, -1, 1, 0.5, 2**31, 2**63, -(2**64), 1e308, [], {}, [None], [[]], "\0", "\ud800"]
_TOKEN = re.compile(r"\d+|[^\W\d]+|.", re.DOTALL)


class Mutator:
    """Makes one change. `change_bytes` is the fuzzer's own mutation, which knows what the code has compared."""

    def __init__(self, random, seeds, change_bytes):
        self.random = random
        self.seeds = seeds
        self.change_bytes = change_bytes

    def change_text(self, text, words):
        """Replace the text or one of its tokens, or insert a word."""
        chance = self.random.random()
        if chance < 0.3:
            return self.change_bytes(text.encode(errors="replace")).decode(errors="ignore")
        word = self.random.choice(self.random.choice([words, words, ODD_TEXTS]))
        if chance < 0.5:
            return word
        tokens = _TOKEN.findall(text)
        place = self.random.randint(0, len(tokens))
        tokens[place : place + self.random.choice([0, 1, 1])] = [word]
        return "".join(tokens)

    def change_json(self, value, words):
        """Change one part of a decoded document."""
        choice = self.random.choice
        if value and isinstance(value, dict | list) and self.random.random() < 0.75:
            key = choice(list(value) if isinstance(value, dict) else range(len(value)))
            value[key] = self.change_json(value[key], words)
            return value
        if isinstance(value, str) and self.random.random() < 0.6:
            return self.change_text(value, words)
        other = choice(choice([ODD_VALUES, ODD_TEXTS, words]))
        if isinstance(value, dict) and self.random.random() < 0.8:
            return choice([value, {}]) | {choice(words): other}
        return choice([other, other, [value, other], {choice(words): value}])

    def change_xml(self, data, words):
        """Change one element, often with a part of another file."""
        if self.random.random() < 0.95:
            with suppress(etree.XMLSyntaxError, ValueError, IndexError):
                root = etree.fromstring(data, etree.XMLParser(resolve_entities=False))
                self._change_tree(root, words)
                return etree.tostring(root)
        return self.change_bytes(data)

    def _change_tree(self, root, words):
        choice = self.random.choice
        elements = root.findall(".//*")
        element = choice(elements)
        donor = choice(etree.fromstring(choice(self.seeds)).findall(".//*"))
        match self.random.randrange(10):
            case 0:
                element.getparent().remove(element)
            case 1:
                parents = list(root.iter(donor.getparent().tag))
                choice(parents or elements).append(deepcopy(donor))
            case 2:
                element.tag = choice(donor.getparent().findall("*")).tag
            case 3:
                element.set(*choice(donor.items()))
            case 4:
                del element.attrib[choice(element.keys())]
            case 5:
                element.set(choice(element.keys()), choice(root.xpath("//@id")))
            case 6 | 7:
                element = choice([it for it in elements if it.attrib])
                name, text = choice(element.items())
                element.set(name, self.change_text(text, words))
            case _:
                element = choice([it for it in elements if (it.text or "").strip()])
                element.text = self.change_text(element.text, words)
