"""Generates Camunda 7 models that also have timers, cycles, conditional events, compensation and decisions."""

from tests.core.camunda7.build import decisions, flow, listener, parameters, table, tag, undo_with
from tests.node.camunda7.generator import COUNT, NAMES, Block, Generator

# None is due during a walk, which fires them by request.
_TIMES = (
    ("timeDuration", "P${n + 20}D"),
    ("timeDuration", "R3/P2W"),
    ("timeDate", "2140-02-29T10:00:00+02:00"),
    ("timeCycle", "R/P1M"),
    ("timeCycle", "R3/P10D"),
    ("timeCycle", "R/2024-01-31T06:00:00Z/P100Y"),
    ("timeCycle", "R2/2140-01-01T00:00:00Z/P1D"),
    ("timeCycle", "R2/P7D/2140-01-01T00:00:00Z"),
)
_CELLS = "-", "< 2", "[1..5]", "not(1, 5)", '""', 'not("")', "null", "not(null)", "true", "? > n", "n", ">= n / 0"
_RESULTS = "1", "n * 2", 'if n > "a" then 3 else 4'
_NULL_RESULTS = "null", 'number("x")'


class WideGenerator(Generator):
    """The base class keeps the models of its seeds."""

    def _list_kinds(self, place):
        return [*super()._list_kinds(place), self._catch, self._decide, self._saga, self._saga]

    # Timers and conditions --------------------------------------------------------------------------------------------

    def _occurrence(self, *, interrupts=True, has_variables=True):
        if self._maybe(0.5):
            return tag("timerEventDefinition", tag(*self._random.choice(_TIMES[not has_variables :])))
        # The walk sends only a `flag` with a task's result. A `note` would then start a path beside the task's own.
        flag = self._name("flag" if interrupts else "note")
        # Without a name, Camunda 7 would repeat an event that does not interrupt for every other variable.
        named = {} if interrupts and self._maybe(0.5) else {"c_variableName": flag}
        text = f"${{n == 3 or {flag}}}" if interrupts and self._maybe() else f"${{{flag}}}"
        return tag("conditionalEventDefinition", tag("condition", text), **named)

    def _trigger(self, *, has_escalations, has_messages=True):
        if self._maybe():
            return super()._trigger(has_escalations=has_escalations, has_messages=has_messages)
        interrupts = self._maybe(0.5)
        return self._occurrence(interrupts=interrupts, has_variables=has_messages), interrupts

    def _guard(self, activity, place, *, has_escalations=False):
        guarded = super()._guard(activity, place, has_escalations=has_escalations)
        if 'isInterrupting="true"' in activity.xml:
            # That its boundary events outlast an interrupting event subprocess is a documented difference.
            # So is the number of times that its end listener then runs.
            head, start, body = activity.xml.partition("<startEvent")
            return activity._replace(xml=head.replace('event="end"', 'event="start"') + start + body)
        return guarded

    def _catch(self, place):
        return self._element("intermediateCatchEvent", self._occurrence(), *self._settings(place))

    def _race(self, place):
        race = super()._race(place)
        event = self._element("intermediateCatchEvent", self._occurrence(), *self._listeners(place))
        return race._replace(xml=race.xml + event.xml + flow(race.first, event.first) + flow(event.last, race.last))

    # Compensation -----------------------------------------------------------------------------------------------------

    def _saga(self, place):
        """It has a subprocess of its own, so that no handler is left inside a completed item of a loop."""
        activities = [self._compensable(place, 2) for _ in range(self._random.randint(1, 2))]
        first = activities[0]
        # The import refuses a subprocess that is compensated in part.
        if self._maybe(0.5) and first.xml.count("<association") == 1:
            named = tag("compensateEventDefinition", activityRef=first.first)
            activities.append(self._element("intermediateThrowEvent", named))
        end = self._element("endEvent", tag("compensateEventDefinition"))
        path = self._connect(self._element("startEvent"), *activities, end)
        return self._guard(self._enclose(path), place)

    def _enclose(self, path):
        """Camunda 7 would repeat end listeners and outputs when it drops a subprocess that it has not compensated."""
        return self._element("subProcess", parameters({"n": "${(n + 1) % 4}"}), path.xml)

    def _compensable(self, place, depth):
        if depth and self._maybe(0.4):
            path = self._connect(self._element("startEvent"), self._compensable(place, depth - 1))
            activity = self._enclose(path)
            if self._maybe(0.6):
                return activity
        elif self._maybe(0.5):
            is_sequential = str(self._maybe(0.5)).lower()
            loop = tag("multiInstanceLoopCharacteristics", tag("loopCardinality", "${n}"), isSequential=is_sequential)
            activity = self._wait(loop)
        else:
            activity = self._wait(*self._settings(place))
        handler = self._wait(parameters({"own": self._value()}), listener("end", COUNT))
        self.must_complete.update((activity.first, handler.first))
        return Block(activity.first, activity.last, activity.xml + undo_with(activity.first, handler.xml))

    # Decisions --------------------------------------------------------------------------------------------------------

    def _decide(self, place):
        choose = self._random.choice
        decision_id = self._name("decision")
        policy, shape = choose([("FIRST", "singleEntry"), ("FIRST", "singleResult"), ("RULE ORDER", "collectEntries")])
        # Camunda 7 cannot store a collection that begins with null.
        results = _RESULTS + _NULL_RESULTS * (shape == "singleEntry")
        rules = [(choose(_CELLS), choose(results)) for _ in range(4)]
        columns = {"result": choose(["integer", "long", "string"])}
        decision = table(decision_id, choose(["n", *NAMES]), columns, rules, source_type="", hitPolicy=policy)
        self.files.append(decisions(decision.replace(' typeRef=""', "")))
        attributes = {"c_decisionRef": decision_id, "c_mapDecisionResult": shape, "c_resultVariable": choose(NAMES)}
        return self._element("businessRuleTask", *self._settings(place), **attributes)
