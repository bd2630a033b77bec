"""The table of the deliberate differences in how a model of Camunda 7.24.0 runs.

It gives both the warnings of a deployment and docs/reference/camunda7-differences.md, whose Markdown the rows hold.
`bpmn/camunda7/differences.py` and `dmn/differences.py` find the elements to which a row applies.
"""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple

from flowplane_engine.languages.bpmn.warnings import WarningCode


class Warned(NamedTuple):
    """A difference that a model reveals.

    Attributes:
        place: the elements that get the warning, for the manual.
        warning: it follows the element's name, and may have fields in braces.
    """

    title: str
    text: str
    place: str
    warning: str
    code: WarningCode = WarningCode.RUNS_DIFFERENTLY


class Unwarned(NamedTuple):
    """A difference without a warning. `reason` completes the sentence "None, because …"."""

    title: str
    text: str
    reason: str


class Finding(NamedTuple):
    """The warning for one element, without that element's name."""

    code: WarningCode
    text: str


class Difference(Enum):
    """A row of the table. Each subclass is a section of the manual's page."""

    def describe(self, **fields: str) -> Finding:
        """Return the row's warning."""
        row: Warned = self.value
        return Finding(row.code, row.warning.format(**fields))


_FAILS_THERE = "it concerns only what fails in Camunda 7, on which no working application relies"
_DEPENDS_ON_VALUES = "it depends on the values of variables, which a model does not show"


class Execution(Difference):
    """Steps and failures."""

    FAILING_EXPRESSION = Unwarned(
        "A failing expression is an incident.",
        "Camunda 7 returns 500 and rolls the request back. Here the request succeeds, as if every element were "
        "asynchronous. Only a failing `complete` listener, a failing `out` mapping on the way of a worker's error, a "
        "failing error definition at a completion, or the failing end of a task whose error nothing catches, refuses "
        "the request.",
        reason="any expression can fail, and the incident shows it",
    )
    INTERRUPTION = Unwarned(
        "An interruption always succeeds.",
        "The interrupted elements evaluate their end listeners and output parameters, within one step's limits. If one "
        "fails, the element skips the rest, and the next step, such as the boundary event, gets an incident. Set the "
        "missing variables, and retry it. A cancellation evaluates none, and neither does a modification outside of "
        "`/engine-rest`.",
        reason="it takes a failure, which the incident shows, or a request",
    )
    JAVA_EXCEPTION = Warned(
        "An error event catches no Java exception.",
        "Camunda 7 matches a delegate's exception to an error code that is its class's name. Let the delegate's worker "
        "throw a BPMN error with that code.",
        place="an event that catches a code such as `java.io.IOException`",
        warning="catches no Java exception, unlike in Camunda 7: let a worker throw a BPMN error with the code {code}",
    )
    KEPT_BOUNDARY_EVENT = Warned(
        "A subprocess keeps its boundary events while its interrupting event subprocess runs.",
        "Camunda 7 stops waiting for its message, signal, timer and conditional events, unless the subprocess is "
        "multi-instance.",
        place="such a subprocess",
        warning="still waits for {event} while its interrupting event subprocess runs, unlike in Camunda 7",
    )
    END_AT_START = Warned(
        "An interrupted subprocess ends once.",
        "Camunda 7 repeats its end listeners when a conditional event subprocess interrupts it at its very start.",
        place="a subprocess that has both",
        warning="runs its end listeners once. Camunda 7 runs them twice if a condition interrupts it at its very start",
    )
    VERSION_NUMBER = Warned(
        "A version may have another number.",
        "That matters for [a binding to a number](camunda7-models.md#bindings-to-a-versions-number).",
        place="an element with such a binding",
        warning="is bound to a version's number. An import keeps the numbers of Camunda 7. "
        "Without one, a cluster counts from 1, and gives an unchanged file no new version",
    )
    COMPUTED_FORM = Warned(
        "A task's computed form key or form version is evaluated once,",
        "when the task is created, or migrated to an element with other form settings. A migration is refused if the "
        "expression fails. Camunda 7 evaluates the expression for each request.",
        place="such a task",
        warning="computes its form once, when the task is created. Camunda 7 computes it for each request, "
        "which matters if its variables change meanwhile",
    )
    LENIENT_STEPS = Unwarned(
        "Some steps work that fail in Camunda 7.",
        "The inputs of a multi-instance user task see its item and `loopCounter`. The message name of an event "
        "subprocess sees the variables of the start. A task with output parameters can throw an error that nothing "
        "catches. Most of [the lenient rules for Camunda 8](../build/camunda.md#more-lenient-rules) accept what "
        "Camunda 7 refuses too.",
        reason=_FAILS_THERE,
    )
    LIMITS = Unwarned(
        "The engine's limits apply,",
        "as they do to [Camunda 8 models](bpmn.md).",
        reason="a model beyond a limit is refused, and an instance gets an incident",
    )


class ParallelPaths(Difference):
    """Parallel paths."""

    ORDER = Warned(
        "Parallel paths alternate,",
        "step by step, and workers run their delegates and scripts at the same time. Camunda 7 runs each path until it "
        "waits.",
        place="a fork whose paths, before they wait, may use a variable that another sets, or end each other",
        warning="starts paths that alternate, but Camunda 7 runs each until it waits. That matters because {cause}: "
        "put these steps on one path",
    )
    LOCAL_VARIABLES = Warned(
        "Parallel paths have no variables of their own.",
        "On a flow, or on an element that is no scope in Camunda 7, `setVariableLocal` writes to the subprocess or "
        "process, and `getVariableLocal` reads from it. So the paths overwrite each other's values. Put each path into "
        "a subprocess, which keeps its variables apart in both engines.",
        place="each such flow or element that can run beside another path",
        warning="uses the local variable {name} on a parallel path. Camunda 7 keeps it for that path, but here all "
        "paths share it, and overwrite the variable of that name around them: put the path into a subprocess",
    )
    COUNTED_TOKENS = Warned(
        "A parallel gateway needs a token on each incoming flow.",
        "Camunda 7 only counts the tokens.",
        place="a gateway that several tokens can reach on one flow",
        warning="can get several tokens from {source}, and still waits for one on each flow. "
        "Camunda 7 only counts them: give each path a flow of its own to the gateway",
    )
    ENDED_PATH = Warned(
        "An inclusive gateway stops waiting for a path that has ended.",
        "Camunda 7 waits forever if the path ends after the others have arrived. An uncaught error ends a path too.",
        place="a gateway from which a flow or an event leads a path away",
        warning="continues when a path has turned away from it at {exit}. Camunda 7 may then wait forever",
    )


class Variables(Difference):
    """Variables."""

    EXECUTION_ID = Warned(
        "`execution.id` is the key of the element instance,",
        "so it changes from step to step. In Camunda 7, it stays the same along a path, and is often the id of the "
        "process instance.",
        place="an element that reads it, or `task.executionId`",
        warning="reads the id of its execution, which changes from step to step, unlike in Camunda 7: "
        "use execution.processInstanceId to name the instance",
    )
    ITEM_VARIABLES = Warned(
        "Each item of a multi-instance activity has its own local variables.",
        "In Camunda 7, those of a sequential user task belong to the whole loop.",
        place="a sequential user task that sets a local variable of its execution",
        warning="sets the local variable {name} for one item. In Camunda 7, the next item still sees it",
    )
    COLLECTION_READ_ONCE = Warned(
        "A collection is read once,",
        "when a multi-instance activity begins, even if that is sequential.",
        place="a sequential activity with an element variable",
        warning="reads its collection once. Camunda 7 reads it for each item, which matters if it changes meanwhile",
    )
    LOCAL_INPUT = Warned(
        "A local `in` with an expression sees all variables,",
        "and not only the local ones.",
        place="a call activity whose local `in` reads more than its input parameters",
        warning="reads {name} in a local in mapping. Camunda 7 shows that mapping only the local variables",
    )


class Scripts(Difference):
    """Scripts."""

    REMOVED_VARIABLE = Warned(
        "A script cannot remove a variable.",
        "In [the example worker](../../examples/script_worker/README.md), `execution.removeVariable` gives an incident "
        "if the task has that variable. Otherwise it works as in Camunda 7.",
        place="a JavaScript task that calls it",
        warning="has a script that removes a variable, which gives an incident if that exists: set it to null instead",
        code=WarningCode.MISSING_IN_WORKER,
    )
    CHANGE_IN_PLACE = Warned(
        "A script that changes an object in place changes only that variable's JSON.",
        "Until the next wait state, Camunda 7 shares one object between a variable and its copies, such as a loop's "
        "item, an input parameter or a called process's variable. It also computes a getter such as `getLineCount()` "
        "anew. Change the original variable, and set what a getter derives.",
        place="a JavaScript task that may change a variable in place",
        warning="has a script that may change {name} in place. Here that reaches neither an object that it was copied "
        "from, nor a property that a getter computes",
    )


class Events(Difference):
    """Events and timers."""

    REPEATED_CONDITION = Warned(
        "A conditional event is checked when a value changes:",
        "that of its `variableName`, or else of a variable in its condition. Camunda 7 also checks it when a variable "
        "is set to the same value, and for unrelated variables.",
        place="an event that does not interrupt, or whose condition reads the clock",
        warning="is checked again only when a variable that it watches changes its value. In Camunda 7, the same value "
        "repeats it too, and so does any other variable unless the event has a variable name",
    )
    CORRELATION_KEY = Unwarned(
        "A message subscription has a correlation key:",
        "the business key, or else the process instance's key. With it, gRPC, `/v2` and the console can send the "
        "message too, and a message that they have buffered is received. The correlation key of a message that starts "
        "an instance becomes its business key.",
        reason="it concerns only the messages of interfaces that Camunda 7 lacks",
    )
    CATCHING_UP = Unwarned(
        "An instance [catches up](../build/guarantees.md#deadlines-during-an-outage) after an outage or a suspension.",
        "A timer that follows an overdue one counts from when it would have begun, and a cycle may fire for each "
        "repetition that it has missed. Meanwhile `now()` gives the time at which each step would have run.",
        reason="it takes an outage or a suspension, and then concerns every timer",
    )
    TIME_ZONE = Warned(
        "Times without an offset are in [the cluster's time zone](../build/camunda7-time-zone.md),",
        "and so are cron expressions and the dates of expressions. That is UTC until you choose one. Camunda 7 uses "
        "the zone of its JVM.",
        place="a timer, a task's date, a form's date field, an expression or a decision that may depend on the zone, "
        "until you choose one",
        warning="reads its {noun} in UTC, but Camunda 7 uses the zone of its JVM: "
        "choose the cluster's time zone, also if it is UTC",
        code=WarningCode.NO_TIME_ZONE,
    )
    REPEATED_HOUR = Unwarned(
        "A daily cron expression runs once when the clocks go back,",
        "at [the first of the two equal times](../build/camunda7-time-zone.md#when-the-clocks-change). Camunda 7 may "
        "take the second one, or both.",
        reason="the zone decides which hour that is, and a model does not show the zone",
    )
    PASSED_CYCLE = Warned(
        "A cycle whose times have all passed gives an incident,",
        "or refuses its deployment at a start event. So does a cycle of months or years that began more than 2,400 "
        "intervals ago.",
        place="a timer inside a process whose cycle has a last date",
        warning="has a cycle with a last date. An instance that arrives after it gets an incident, unlike in Camunda 7",
    )
    CRON_FIELDS = Warned(
        "A cron expression may have seven fields.",
        "Camunda 7.24 refuses these. They are read as Quartz reads them, with Sunday as 1 and the years last. After "
        "those years, a start or boundary event no longer fires. Six fields are read as 7.24 reads them, with Monday "
        "as 1.",
        place="a timer of six fields that has a weekday's number",
        warning="counts weekdays from Monday as 1, as Camunda 7.24 does, but Quartz begins on Sunday: "
        "write names such as MON",
        code=WarningCode.NOT_PORTABLE,
    )


class Compensation(Difference):
    """Compensation."""

    UNCAUGHT_ERROR = Warned(
        "A compensation continues if a handler's worker throws an error that nothing catches.",
        "Camunda 7 may wait forever, or skip the steps after the throwing event. A handler that is a subprocess or a "
        "call works alike in both.",
        place="the throwing event, unless an error event without a code surrounds its handlers",
        warning="continues if the worker of a handler such as {handler} throws a BPMN error that nothing catches. "
        "Camunda 7 may then wait forever. An error event without a code catches them all",
    )
    OWN_ITEM = Warned(
        "A handler inside a multi-instance subprocess sees its own item and `loopCounter`.",
        "Camunda 7 shows every run the last item, or none if the items ran in parallel.",
        place="such a subprocess",
        warning="shows each compensation handler in it its own item and loopCounter. "
        "Camunda 7 shows all of them the last one, which is thus undone repeatedly, or none",
    )
    CAUGHT_ERROR = Warned(
        "A compensation continues after a completed subprocess has caught the error of a handler inside it.",
        "Camunda 7 waits forever if no other handler is left, and repeats the steps after the subprocess if an event "
        "subprocess caught it.",
        place="a subprocess with handlers that catches errors or escalations",
        warning="lets a compensation continue after it has caught the error of a handler in it. "
        "Camunda 7 may then wait forever, or repeat the steps after the subprocess",
    )
    BOTH_HANDLERS = Warned(
        "Each handler runs once.",
        "If a subprocess has handlers inside it, and its own handler is a subprocess too, Camunda 7 runs only the "
        "latter, twice.",
        place="such a subprocess",
        warning="is compensated by {handler} and the handlers inside it. Camunda 7 runs only the former, twice",
    )
    DROPPED_SUBPROCESS = Warned(
        "A subprocess that is not compensated ends once.",
        "Camunda 7 may repeat its end listeners and output parameters when it drops the subprocess's handlers.",
        place="a subprocess with handlers that has such listeners or parameters",
        warning="runs its end listeners and output parameters once. "
        "Camunda 7 may repeat them when it drops the compensation handlers in it",
    )


class Expressions(Difference):
    """Expressions."""

    LANGUAGE = Warned(
        "Dates have English names and the years 1 to 9999.",
        "Camunda 7 uses the language of its JVM. A zone without a common abbreviation is written here as its offset, "
        "such as `-03`.",
        place="an element whose date pattern writes a name, as `MMM` does",
        warning="writes a date with English names in {pattern}. Camunda 7 uses the language of its JVM",
    )
    NOT_A_NUMBER = Unwarned(
        "NaN and infinity are an error as a result.",
        "They can be compared and written into a text.",
        reason=_DEPENDS_ON_VALUES,
    )
    LARGE_NUMBERS = Unwarned(
        "A BigDecimal or a BigInteger has at most 2,000 digits on each side of its point.",
        "One that a client sends as JSON keeps all its places, where Camunda 7 reads `100.10` as 100.1. "
        "`JSON(x)` makes a Double of a Float, and writes times as Jackson "
        "does by default.",
        reason=_DEPENDS_ON_VALUES,
    )
    DOUBLE_AS_TEXT = Unwarned(
        "The text of a Double or a Float has the fewest digits that identify it.",
        "So has that of Camunda 7 on Java 21 or later, but Java 17 writes `2.0E23` as `1.9999999999999998E23`.",
        reason=_DEPENDS_ON_VALUES,
    )
    OWN_CLASSES = Unwarned(
        "An Object of your own class has no methods.",
        "Its properties are those of its JSON and its declared initial values. Reading any other gives an incident, "
        "also in a map that a decision has made of it, and so does a call of the object's `equals` or `toString`. "
        "An enum in it is the text of its name, also for a worker, and so equals that text.",
        reason=_DEPENDS_ON_VALUES,
    )
    UNDECLARED_CLASSES = Warned(
        "Until you [set `JAVA_CLASSES`](../build/camunda7-classes.md), an Object of your own class is a map.",
        "Each field is what its JSON suggests, so a Date is a text or a number, and a BigDecimal computes as a Double. "
        "A property that the JSON lacks is null. The object has the text of a map, and equals one with its entries.",
        place="the first element of a process, or decision of a file, that reads a property, "
        "until you set that cluster variable",
        warning="reads a property. If that belongs to your own Java class, it may have another value than in Camunda "
        "7. Declare your classes in the cluster variable JAVA_CLASSES, or set it to an empty object if you have none",
        code=WarningCode.UNDECLARED_CLASSES,
    )
    INNER_COLLECTIONS = Unwarned(
        "A list or map from inside another value is stored as an `ArrayList` or a `LinkedHashMap`,",
        "unless it needs its type to keep its items' classes.",
        reason=_DEPENDS_ON_VALUES,
    )
    CLASS_OF_RESULT = Warned(
        "Some results have another class.",
        "A set, an array and the results of `split`, `keySet` and `values` behave as lists. But a set or a `keySet` "
        "equals only another set, in any order, and an array in a variable only itself. The result of `elements()` is "
        "stored as its JSON, and a DateTime as a Date.",
        place="an element that stores the result of such a method in a variable",
        warning="stores the result of {method}() as {stored}. In Camunda 7, that variable has another class",
    )
    CHARACTER_NUMBER = Warned(
        "`indexOf`, `lastIndexOf` and `replace` of a String take strings,",
        "and a character's number is an error.",
        place="an element that gives `lastIndexOf` or `replace` a number",
        warning="gives {method}() a number, which is an error here: write the character as a string",
    )
    HALF_EMOJI = Unwarned(
        "If `substring` cuts an emoji in half,",
        "the half becomes `U+FFFD`.",
        reason=_DEPENDS_ON_VALUES,
    )
    JAVA_PATTERN = Warned(
        "Regular expressions lack Java's own classes,",
        r"such as `\p{javaLowerCase}`. These fail, and so do `\N{…}`, `\b{g}`, a reference to a group that has not "
        "ended, and a group that repeats without a limit in a lookbehind.",
        place="an element whose pattern has such a class",
        warning="has one of Java's own classes in the pattern {pattern}, which fails here: use a Unicode class",
    )
    TYPED_VALUE_AS_TEXT = Warned(
        "The result of `getVariableTyped` cannot be written into a text.",
        "Camunda 7 writes a description of the value and its type.",
        place="an element that writes it into one",
        warning="writes the result of {method}() into a text, which is an error here: add .value to it",
    )
    FILE_CONTENT = Unwarned(
        "A File's content cannot be read,",
        "and `${file}` copies a File, which Camunda 7 turns into Bytes.",
        reason=_DEPENDS_ON_VALUES,
    )
    SPIN_FUNCTION = Unwarned(
        "`S(x)` accepts all that `JSON(x)` accepts,",
        "including a map.",
        reason=_FAILS_THERE,
    )


class Decisions(Difference):
    """Decisions."""

    WRITTEN_CONTEXT = Warned(
        "`list contains`, `index of` and `in` find a context by its entries.",
        "Camunda 7 finds no equal of a context that the expression itself has written, as in `{id: 7} in items`.",
        place="a decision with an expression that has both a context and such a search",
        warning="may search a list for a context that it has written itself, which Camunda 7 does not find: "
        "compare each item with = instead, which is the same in both",
    )
    SEARCH_OF_INPUT = Warned(
        '`"a" in ?` searches the input of its cell,',
        "and so does a search in the input variable, such as `cellInput`. In Camunda 7, these names stand for the "
        "left side of `in` there, so the result does not depend on the input. `? in true` differs too.",
        place="a decision with such a search",
        warning="searches the input of a cell with in, which works here, but not in Camunda 7: "
        "write list contains(?, value), which is the same in both",
    )
    HIDDEN_INPUT = Warned(
        "`sum(?) > 100` reads the input of its cell.",
        "In Camunda 7, `?` has no value inside a list, a context, a function or the result of `for`, or as an argument "
        "of a function that takes any number of them, such as `sum` and `max`.",
        place="a decision with `?` at such a place",
        warning="reads ? in {part}, which works here. In Camunda 7, such a rule can match other inputs: "
        "write the column's expression in place of ?, which is the same in both",
    )
    ORDER_OF_ENTRIES = Warned(
        "A context keeps the order of its entries,",
        "also as a result or a text. In Camunda 7, hash codes decide the order of more than four entries, "
        "and of any that come from a Json variable.",
        place="a decision that calls `get entries`",
        warning="calls get entries(), whose order differs in Camunda 7 for more than four entries: "
        "sort the entries if their order matters",
    )
    STRING_OF_DOUBLE = Warned(
        "`string()` writes a Double without needless zeros and without an exponent,",
        "such as `2` and `12000000`. Camunda 7 writes `2.0` and `1.2E+7`.",
        place="a decision that calls `string()` with what may be a Double",
        warning="calls string(), which writes the Double 2.0 as 2, unlike in Camunda 7: "
        "choose the decimal places, as in string(decimal(x, 2)), which is the same in both",
    )
    FURTHER_FUNCTION = Warned(
        "FEEL has functions that Camunda 7 lacks,",
        "and for which it gives null: `cycle`, `from base64`, `from json`, `fromAi`, `is`, `list replace`, `range` and "
        "`to json`. So it does for `sort` without a function, `round up` and its relatives without a scale, `count` of "
        "several arguments, and for the names of some parameters, such as those of `sublist`.",
        place="a decision with such a call",
        warning="calls {part}() in a way that works here, and can give null in Camunda 7: check the decision's results",
    )
    GROUPING = Warned(
        "`x in list and y` means `(x in list) and y`,",
        "while Camunda 7 reads `x in (list and y)`, and likewise with any other operator after the list. It also reads "
        "`a + b instance of number` as `(a + b) instance of number`.",
        place="a decision with such an expression",
        warning="has {part}, whose operators Camunda 7 applies in another order: "
        "write parentheses, as in (x in list) and y, which is the same in both",
    )
    DEPENDENT_LOOP = Warned(
        "A list of a loop can read the loop's earlier variables,",
        "as in `for order in orders, line in order.lines`. In Camunda 7, it does not see them.",
        place="a decision with such a loop",
        warning="has the loop {part}, in which a list depends on an earlier variable of the loop, which Camunda 7 does "
        "not see there: nest the loops, as in flatten(for a in x return for b in a return b), "
        "which is the same in both",
    )
    RANGE_AS_VALUE = Warned(
        "A range can be an item of a list or a context, or an operand.",
        "Camunda 7 has ranges only as a test, in a loop, and as arguments of functions such as `during`.",
        place="a decision with a range at another place",
        warning="uses {part} as a value, which works here, but not in Camunda 7: check the decision's results",
    )
    FUNCTION_AS_VALUE = Warned(
        "A function in a context is a value,",
        "which can call itself and be passed to another function. In Camunda 7, only later entries can call it.",
        place="a decision that defines a function outside of `sort`",
        warning="defines {part}, which Camunda 7 can neither pass on nor let call itself: check the decision's results",
    )
    NAME_WITH_SPACES = Warned(
        "A name can have several words without backticks.",
        "Camunda 7 fails then, or finds an operator in a word, and so reads `gross income` as `gross in come`.",
        place="a decision in which Camunda 7 would find such an operator",
        warning="has the name {part}, in which Camunda 7 reads an operator: "
        "put it between backticks, which is the same in both",
    )
    ESCAPE = Warned(
        r"`\u00e4` in a text is the letter ä, and `\b` and `\f` stay as they are.",
        r"Camunda 7 keeps the first, and makes control characters of the others. It also keeps an escape after `\\`.",
        place="a decision with such a text",
        warning="has the text {part}, whose backslash Camunda 7 reads in another way: "
        r"write a letter itself in place of \u, and \\b in a pattern",
    )
    JAVA_OBJECT = Unwarned(
        "FEEL fails when it looks into a Java set, array, UUID or Instant.",
        "Camunda 7 finds no items there, so its `count` and `list contains` give null, and it calls Java's methods, as "
        "in `tags.size`. Store such a value as a list or a text, or read it with JUEL. As a whole input or output, and "
        "in a comparison with a constant, it is an empty context in both engines.",
        reason="it depends on the values of variables, and the incident shows it",
    )
    OFFSET_OF_TEXT = Warned(
        "A text in a column of the type `date` keeps its offset.",
        "Camunda 7 ignores the offset, and so reads `2027-01-01T10:00:00Z` as 10:00 in the zone of its JVM.",
        place="a decision in which such a column has a text with an offset, or reads a variable",
        warning="follows the offset if the date column {name} gets a text such as 2027-01-01T10:00:00Z. "
        "Camunda 7 ignores it. A Date, or a text without an offset, is the same in both",
    )
    LAST_DIGIT = Warned(
        "The last digit of `log`, `exp`, `stddev` or a fractional power can differ,",
        "because Java does not always round it correctly.",
        place="a decision with such a calculation",
        warning="has a logarithm, a power or a deviation whose last digit can differ from Camunda 7's: "
        "round it, as in decimal(x, 10), if the decision compares it",
    )
    DETAILS_OF_VALUES = Unwarned(
        "A position beyond 2,147,483,647 does not wrap around,",
        "and `split` does not cut an emoji in half.",
        reason=_DEPENDS_ON_VALUES,
    )
    REFUSED_FEEL = Unwarned(
        "Unknown functions and repeated keys of a context refuse the deployment.",
        "Correct them before you move.",
        reason="the refusal names the decision",
    )
    LENIENT_RULES = Unwarned(
        "Some decisions work that fail in Camunda 7.",
        "`PRIORITY`, `OUTPUT ORDER` and cells such as `!= 5` work. `SUM`, `MIN` and `MAX` skip null, `SUM` does not "
        "overflow, and `COUNT` can be 0. `modulo(1, 0)` is null, and a `substring` beyond the end is empty.",
        reason=_FAILS_THERE,
    )
