"""Suggests an expression in place of a short script. Only the author can tell whether both mean the same."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.reading.source import UNSUPPORTED_JUEL
from flowplane_engine.languages.juel import JuelExpression

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement

_LANGUAGES: Final = ("groovy", "javascript", "js", "ecmascript", "juel")
_MAX_LENGTH: Final = 200
_STRING: Final = re.compile(r"""("[^"]*"|'[^']*')""")
# JUEL would read these with another meaning: as a variable, or as a property that no value has.
_SCRIPT_ONLY: Final = re.compile(r"[{}\n]|\b(undefined|this)\b|\.(length|size)\b(?!\()|(?<![.\w])[A-Z]\w*\.")


def suggest_expression(script: XmlElement, *, can_write: bool = False, task_object: str = "") -> str:
    """Return a sentence to append to a script's problem, or "" if no similar expression would deploy."""
    language = (script.get("scriptFormat") or script.get("language", "")).lower()
    text = document.text(script).removeprefix("return ").rstrip("; ")
    if language == "juel" and text.startswith(("${", "#{")):
        text = text[2:].removesuffix("}")
    elif language == "juel" or language not in _LANGUAGES:
        return ""
    if len(text) > _MAX_LENGTH:
        return ""
    parts = _STRING.split(text)
    parts[::2] = (part.replace("===", "==").replace("!==", "!=") for part in parts[::2])
    code = " ".join(parts[::2])
    # Groovy fills in "$name", and only scripts join texts with a plus.
    if _SCRIPT_ONLY.search(code) or "$" in text or re.search(r"""["']\s*\+|\+\s*["']""", text):
        return ""
    formula = f"${{{''.join(parts)}}}"
    if JuelExpression(formula, can_write=can_write, task_object=task_object, unsupported=UNSUPPORTED_JUEL).error:
        return ""
    return f". Try {formula}, and test it, because its operators convert types: '1' == 1 is true"
