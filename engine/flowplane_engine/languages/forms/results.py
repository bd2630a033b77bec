"""The fields of a form-js form: which variables they show, and which ones a submission changes."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from typing import Any, Final

import msgspec

from flowplane_engine.languages.forms.list_revisions import LISTS, digest_lists, list_changed, pop_revisions
from flowplane_engine.languages.forms.merging import NotInForm, Slot, merge_members, refusing_malformed
from flowplane_engine.languages.variable_json import split

# Old files give a button a key too.
WITHOUT_VALUE: Final = ("button", "text", "html", "image", "iframe", "table", "spacer", "separator", "documentPreview")
# A string, a member or a comment. The group keeps a range's dots and a quoted name from being read as one of them.
_NO_VARIABLE: Final = re.compile(r'(\.\.|`[^`]*`)|"(?:[^"\\]|\\.)*+"?|\.\s*\w+|/\*.*?(?:\*/|\Z)|//[^\n]*', re.DOTALL)
# In form-js, the members of these can be the variables themselves.
_WHOLE_DATA: Final = re.compile(r"\b_?(?:this|parent)_?\b")


class FormFields:
    """The fields of a schema. One that cannot be read has none."""

    def __init__(self, schema: str) -> None:
        self.takes_files = False
        self.root = Slot()
        self._texts: list[str] = []
        with suppress(ValueError, RecursionError):
            self._add(json.loads(schema, object_hook=self._note_texts), self.root)

    def select_used(self, variables: bytes) -> bytes:
        """Return the variables that a key, an expression or a template may mean."""
        text = "\n".join(map(_keep_variables, self._texts))
        words = {*re.findall(r"\w+", text), *self.root.members}
        values = split(variables)
        used = (it for it in values if it in words or (not re.fullmatch(r"\w*", it) and it in text))
        return msgspec.json.encode({it: values[it] for it in used})

    def list_revisions(self, variables: bytes) -> dict[str, str]:
        """Return a digest of each list that is not inside another, by its path."""
        return dict(digest_lists(self.root, split(variables)))

    def merge(self, variables: bytes, submission: bytes) -> bytes:
        """Return the variables that a submission names, with all that it leaves out of them. Raises `NotInForm`."""
        with refusing_malformed():
            given = split(submission)
            # Programs of earlier releases send no revisions.
            if LISTS in given:
                seen = pop_revisions(given)
                if changed := list_changed(given, seen, self.list_revisions(variables)):
                    raise NotInForm(f"The list {changed[0][:100]!r} has changed meanwhile. Load the form again.")
            return msgspec.json.encode(merge_members(self.root, split(variables), given, ""))

    def _note_texts(self, members: dict[str, Any]) -> dict[str, Any]:
        for name, it in members.items():
            if isinstance(it, str) and (name == "valuesKey" or it.startswith("=")):
                self._texts.append(it)
            elif isinstance(it, str):
                self._texts += [part.rpartition("}}")[0] for part in it.split("{{")[1:]]
        return members

    def _add(self, component: Any, slot: Slot) -> None:
        if not isinstance(component, dict) or (kind := component.get("type")) in WITHOUT_VALUE:
            return
        # In form-js, a group does not pass these on to its fields.
        is_locked = component.get("readonly") is True or component.get("disabled") is True
        children = component.get("components")
        path = component.get("path" if isinstance(children, list) else "key")
        names = path.split(".") if path and isinstance(path, str) else []
        for name in names:
            slot = slot.members.setdefault(name, Slot())
        if isinstance(children, list):
            if kind == "dynamiclist" and component.get("isRepeating"):
                slot.is_list = True
                slot.may_resize |= bool(component.get("allowAddRemove")) and not is_locked
            for child in children:
                self._add(child, slot)
        elif names:
            slot.is_writable |= not is_locked
            slot.defaults += [component.get("defaultValue"), None, "", False, []]
            self.takes_files |= kind == "filepicker" and not is_locked


def _keep_variables(expression: str) -> str:
    """`order.salary` and `"salary"` must not show a task worker the variable `salary`."""
    rest = _NO_VARIABLE.sub(r" \1 ", expression)
    return expression if _WHOLE_DATA.search(rest) else rest
