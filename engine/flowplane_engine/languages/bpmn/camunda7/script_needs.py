"""Finds what a JavaScript task uses that the example worker, `examples/script_worker`, lacks.

It reads names and not types, and names whatever it does not know. A test holds these lists equal to the worker.
"""

from __future__ import annotations

import re
from typing import Final

LANGUAGES: Final = frozenset({"javascript", "js", "ecmascript", "graal.js", "nashorn"})


def _split(text: str) -> frozenset[str]:
    return frozenset(text.split())


EXECUTION: Final = _split("""
    getVariable hasVariable setVariable removeVariable
    getId getProcessInstanceId getProcessDefinitionId getBusinessKey getProcessBusinessKey getCurrentActivityId
""")
CLASSES: Final = _split("""
    java.util.ArrayList java.util.LinkedList java.util.HashSet java.util.LinkedHashSet java.util.TreeSet
    java.util.HashMap java.util.LinkedHashMap java.util.TreeMap java.util.Date
    org.camunda.bpm.engine.delegate.BpmnError org.operaton.bpm.engine.delegate.BpmnError
    org.cibseven.bpm.engine.delegate.BpmnError
""")
# Those of Java's collections, strings, dates and exceptions, and of Spin.
METHODS: Final = _split("""
    add addAll clear contains containsAll equals get indexOf isEmpty iterator lastIndexOf remove removeAll removeIf
    retainAll getFirst getLast set size sort subList toArray toString hasNext next push pop
    containsKey containsValue entrySet forEach getOrDefault keySet put putAll putIfAbsent values
    getKey getValue setValue equalsIgnoreCase
    prop hasProp elements isArray isNull value stringValue numberValue boolValue
    after before compareTo getDate getDay getHours getMinutes getMonth getSeconds getTime getTimezoneOffset getYear
    setDate setHours setMinutes setMonth setSeconds setTime toGMTString getErrorCode getMessage
""")
FUNCTIONS: Final = _split("S print")
JAVASCRIPT_FUNCTIONS: Final = _split("""
    Array BigInt Boolean Date Error Function Map Number Object RangeError RegExp Set String Symbol TypeError
    decodeURI decodeURIComponent encodeURI encodeURIComponent escape eval isFinite isNaN parseFloat parseInt unescape
""")
JAVASCRIPT_METHODS: Final = _split("""
    apply assign bind call create defineProperty entries freeze fromEntries getOwnPropertyNames hasOwnProperty keys
    valueOf at concat every fill filter find findIndex flat flatMap from includes join map of pop push reduce
    reduceRight reverse shift slice some sort splice unshift delete has parse stringify exec test
    charAt charCodeAt codePointAt endsWith fromCharCode localeCompare match matchAll normalize padEnd padStart repeat
    replace replaceAll search split startsWith substr substring toLocaleLowerCase toLocaleUpperCase toLowerCase
    toUpperCase trim trimEnd trimStart
    isFinite isInteger isNaN parseFloat parseInt toExponential toFixed toLocaleString toPrecision
    abs ceil cos exp floor log log10 max min pow random round sign sin sqrt tan trunc
    UTC now getDate getDay getFullYear getHours getMilliseconds getMinutes getMonth getSeconds getTime getTimezoneOffset
    getUTCDate getUTCDay getUTCFullYear getUTCHours getUTCMinutes getUTCMonth getUTCSeconds
    setDate setFullYear setHours setMilliseconds setMinutes setMonth setSeconds setTime
    setUTCDate setUTCFullYear setUTCHours setUTCMinutes setUTCMonth setUTCSeconds
    toDateString toISOString toJSON toLocaleDateString toLocaleTimeString toTimeString toUTCString debug error info warn
""")
_KEYWORDS: Final = _split("""
    async await case catch delete do else for function if in instanceof of return super switch this throw typeof void
    while with yield
""")
# Each alternative consumes what it begins, so the time is linear even for a literal that never ends.
_NO_CODE: Final = re.compile(
    r"""//[^\n]* | /\*.*?(?:\*/|\Z) | "(?:[^"\\\n]|\\.)*+"? | '(?:[^'\\\n]|\\.)*+'?
    | (?P<template>`(?:[^`\\]|\\.)*+`?)
    | (?P<before>[(,=:!&|?]\s*+)/(?![/*])(?:[^/\\\n]|\\.)*+/?""",
    re.DOTALL | re.VERBOSE,
)
_SUBSTITUTION: Final = re.compile(r"\$\{([^}]*+)")
_CLASS_NAME: Final = re.compile(r"""["']([\w$.\[\]]++)["']""")
_NAME: Final = r"(?<![\w$])[A-Za-z_$][\w$]*+"
_JAVA_TYPE: Final = re.compile(r"(?<![\w$.])Java\.type\s*+\(\s*+'([^']++)'\s*+\)")
_TEXT: Final = re.compile(r"'[^']*+'")
_PACKAGE: Final = re.compile(r"(?<![\w$.])(?:Java|Packages|java|javax|jakarta|org|com)(?:\.[\w$]++)++")
_EXECUTION_MEMBER: Final = re.compile(rf"(?<![\w$.])execution\s*+\??\.\s*+({_NAME})")
_STORED_DATE: Final = re.compile(r"execution\.setVariable ?\([^,()]*+, ?new Date ?(?:\((?:[^()]|\(\))*+\))? ?\)")
_CALL: Final = re.compile(rf"(\.\s*+)?({_NAME})\s*+\(")
# A function, a class, a variable or a property that the script defines.
_DEFINITION: Final = re.compile(rf"\b(?:function|class|var|let|const)\s++({_NAME})|({_NAME})\s*+(?:=(?!=)|:)")
_PARAMETERS: Final = re.compile(rf"({_NAME})?\s*+\(([\w$\s,]*+)\)\s*+(?:\{{|=>)")
_ACCESSOR: Final = re.compile(r"(?:get|is|set)[A-Z]\w*\(\)")
# The arguments of a call, which may have calls with calls inside.
_ARGUMENTS: Final = re.compile(r"\((?:[^()]|\((?:[^()]|\([^()]*+\))*+\))*+\)")
_INDEX: Final = r"\[(?:[^\[\]]|\[[^\[\]]*+\])*+\]"
_ASSIGNMENT: Final = r"(?:[-+*/%&|^]|\*\*|&&|\|\||\?\?|<<|>>>?)?=(?![=>])|\+\+|--"
# The properties, calls and indexes behind a value, and the sign of an assignment to those.
_STEPS: Final = rf"((?:\.[\w$]++|{_ARGUMENTS.pattern}|{_INDEX})++\(?)( ?(?:{_ASSIGNMENT}))?"
_PATH: Final = re.compile(rf"(?<!\.)({_NAME})(?={_STEPS})")
# The same for an expression in parentheses, as in `(a || b).add(1)`.
_GROUP_PATH: Final = re.compile(rf"(?<![\w$)\]])(?=({_ARGUMENTS.pattern}){_STEPS})")
_KEYWORD: Final = re.compile(rf"(?<![\w$.])(?:{'|'.join(sorted(_KEYWORDS))})(?=\()")
_ROOT: Final = re.compile(rf"(?<!\.){_NAME}")
# A method whose name is computed has none here.
_METHOD_CALL: Final = re.compile(r"(?:\.([\w$]++)|\])\(")
# What does not change the meaning of a path: spaces, and the signs of optional chaining.
_PADDING: Final = re.compile(r" (?=\??\.|\()|(?<=\.) |\?\.(?=[(\[])|\?(?=\.\D)")
# The methods that are known to leave their object as it is. Any other may change it.
_READING_METHODS: Final = _split("""
    get size contains containsAll containsKey containsValue indexOf lastIndexOf iterator next forEach subList
    entrySet keySet entries keys values has equals equalsIgnoreCase after before compareTo valueOf
    elements value stringValue numberValue boolValue intValue longValue doubleValue hashCode from of
    at concat every filter find findIndex flat flatMap includes join map reduce reduceRight slice some exec test
    charAt charCodeAt codePointAt endsWith localeCompare match matchAll normalize padEnd padStart repeat replace
    replaceAll search split startsWith substr substring trim trimEnd trimStart
""")
_READING_PREFIX: Final = re.compile(r"(?:get|is|has|to)[A-Z]")
# With a second argument, this method of Spin sets the property.
_READ_OF_SPIN: Final = re.compile(r"\.prop\([^,()]*+\)")
# `Array` is missing because of calls such as `Array.prototype.push.call(list, item)`.
_BUILT_IN: Final = _KEYWORDS | _split("Date JSON Java Math Number Object Packages S String com console java new org")
_CHANGED_BY_PREFIX: Final = re.compile(
    rf"(?:\bdelete |\+\+|--)({_NAME})[.\[]|\bObject\.(?:assign|defineProperty)\( ?({_NAME})"
)
_PROPERTY: Final = re.compile(r"\.(?!length\b)[A-Za-z_$][\w$]*+(?!\()|[\w$)\]]\[(?!\d)|\} ?=(?![=>])")
_NEW_OBJECT: Final = re.compile(rf"({_NAME}) ?= ?(?:new\b|[\[{{])")


def list_changed(script: str) -> list[str]:
    """Return the names whose objects it may change in place, unless it has made those itself."""
    # The methods of `execution` itself change no object, but one that it returns may be changed.
    code = _EXECUTION_MEMBER.sub("execution", _blank_literals(script))
    code = _PADDING.sub("", code)
    own = set(_NEW_OBJECT.findall(code))
    changed = [name for name, path, sign in _PATH.findall(code) if sign or _may_change(path)]
    for group, path, sign in _GROUP_PATH.findall(_KEYWORD.sub(";", code)):
        if sign or _may_change(path):
            changed += _ROOT.findall(_TEXT.sub("", group))
    changed += map("".join, _CHANGED_BY_PREFIX.findall(code))
    return [name for name in dict.fromkeys(changed) if name not in own and name not in _BUILT_IN]


def _may_change(path: str) -> bool:
    methods = _METHOD_CALL.findall(_ARGUMENTS.sub("()", _READ_OF_SPIN.sub("", path)))
    return any(name not in _READING_METHODS and not _READING_PREFIX.match(name) for name in methods)


def reads_property(script: str) -> bool:
    """Return whether it uses a member that it does not call, as in `order.total`."""
    code = _PADDING.sub("", _PACKAGE.sub("0", _TEXT.sub("''", _blank_literals(script))))
    return _PROPERTY.search(code) is not None


def is_accessor(need: str) -> bool:
    """Return whether a need may be a getter or a setter of an application's class."""
    return _ACCESSOR.fullmatch(need) is not None


def removes_variable(script: str) -> bool:
    """Return whether it uses `execution.removeVariable`, which the worker has only for a variable that is missing."""
    return "removeVariable" in _EXECUTION_MEMBER.findall(_blank_literals(script))


def list_needs(script: str) -> list[str]:
    """Return the members of `execution`, the Java classes, and the methods and functions that the worker lacks."""
    code = _blank_literals(script)
    defined = _list_defined(code)
    needs = [name for name in _JAVA_TYPE.findall(code) if name not in CLASSES]
    code = _TEXT.sub("0", _JAVA_TYPE.sub("0", code))
    paths = dict.fromkeys(it for it in _PACKAGE.findall(code) if it.partition(".")[0] not in defined)
    needs += [path for path in paths if path not in CLASSES]
    needs += [f"execution.{name}" for name in _EXECUTION_MEMBER.findall(code) if name not in EXECUTION]
    if _STORED_DATE.search(code):
        needs.append("new Date() as a variable's value")
    code = _PACKAGE.sub(lambda it: "0" if it[0] in paths else it[0], code)
    code = _EXECUTION_MEMBER.sub("0", code)
    known_methods = METHODS | JAVASCRIPT_METHODS | defined
    known_functions = FUNCTIONS | JAVASCRIPT_FUNCTIONS | _KEYWORDS | defined
    for dot, name in _CALL.findall(code):
        if name not in (known_methods if dot else known_functions):
            needs.append(f"{name}()")
    return list(dict.fromkeys(needs))


def _blank_literals(script: str) -> str:
    return " ".join(_NO_CODE.sub(_keep_code, script).split())


def _keep_code(found: re.Match[str]) -> str:
    """Blank a comment or a literal, except for the expressions in a template, and a text that may name a class."""
    if found["template"]:
        return f"[{', '.join(_SUBSTITUTION.findall(found[0]))}]"
    if found["before"]:
        return f"{found['before']}0"
    if name := _CLASS_NAME.fullmatch(found[0]):
        return f"'{name[1]}'"
    return " " if found[0].startswith("/") else "''"


def _list_defined(code: str) -> set[str]:
    defined = {declared or assigned for declared, assigned in _DEFINITION.findall(code)}
    for name, parameters in _PARAMETERS.findall(code):
        if name == "function" or name not in _KEYWORDS:
            defined.update((name, *parameters.replace(",", " ").split()))
    return defined
