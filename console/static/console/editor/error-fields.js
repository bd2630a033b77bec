// Selects the element that an error of the engine is about, and opens its field in the properties panel.
// The engine names only the element. So the field is found by the expression that the message quotes, or by its words.
window.openErrorField = (() => {
  // The first words that a message has decide. Each has the ends of the ids of its fields, in both dialects.
  const FIELDS = [
    [/listener/, /Listener-\d+-(listenerType|eventType|expression|javaClass|delegateExpression)$/],
    [/input (mapping|parameter)/, /-input\w*-\d+-(source|target|name|stringOrExpression)$/],
    [/output (mapping|parameter)/, /-output\w*-\d+-(source|target|name|stringOrExpression)$/],
    [/retries/, /^(taskDefinitionRetries|retryTimeCycle)$/],
    [/job type|job needs a type|topic|Java|implementation/, /^(taskDefinitionType|externalTopic|javaClass|delegateExpression|expression|implementationType)$/],
    [/correlation key/, /^messageSubscriptionCorrelationKey$/],
    [/timer|cycle/, /timerEventDefinitionValue$/, /timerEventDefinitionType$/],
    [/completion condition/, /completionCondition$/],
    [/condition/, /^(conditionExpression|condition|conditionType)$/],
    [/version tag/, /versionTag$/i],
    [/decision/, /^(decisionId|resultVariable|decisionRef)$/, /^(businessRuleImplementation|implementationType)$/],
    [/script/, /^(scriptExpression|resultVariable)$|scriptValue$/, /^scriptImplementation$|scriptFormat$/],
    [/output (collection|element)/, /output(Collection|Element)$/i],
    [/active elements/, /^activeElementsCollection$/],
    [/collection/, /^(multiInstance-inputCollection|collection)$/],
    [/priority/, /priority$/i],
    [/assignee/, /assignee$/i],
    [/candidate.?groups/i, /candidateGroups$/i],
    [/candidate.?users/i, /candidateUsers$/i],
    [/due.?date/i, /dueDate$/i],
    [/follow.?up/i, /followUpDate$/i],
    [/\bform\b/, /^(formId|formRef|formKey|customFormKey|externalReference)$/, /^formType$/],
    [/process (id|it calls|with)|cannot be called/, /^(targetProcessId|calledElement)$/, /^calledElementType$/],
    [/message/, /^messageName$/, /^messageRef$/],
    [/signal/, /^signalName$/, /^signalRef$/],
    [/escalation/, /^escalationCode$/, /^escalationRef$/],
    [/error/, /^errorCode$/, /^errorRef$/],
    [/link/, /^linkName$/],
    [/an id with|shares its id/, /^id$/],
  ];
  const QUOTED = /(?<!\w)(?:'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*")/g;
  // A problem of a file begins with its element, as in "The script task 'Add up' has …".
  const SUBJECT = /^The [a-z ]+ \0 (?=has|needs|does|is|repeats|refers|calls|shares)/;
  // The engine shortens a long text.
  const COMPARED_LENGTH = 40;

  // The panel shows an expression without its "=", and a message escapes its quotes and line breaks.
  const simplify = (text) => text.replace(/\\[nrt]|[\s\\='"]/g, "").slice(0, COMPARED_LENGTH);
  const listQuoted = (message) => (message.match(QUOTED) ?? []).map(simplify).filter(Boolean);
  const findControl = (entry) => entry.querySelector(".cm-content, textarea, select, input");
  const readValue = (entry) => simplify(findControl(entry).value ?? findControl(entry).textContent);
  // A message quotes a name only to say where the error is.
  const isSetting = (entry) => !/^id$|(^|-)(name|target)$/.test(entry.dataset.entryId);
  const afterPaint = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));

  const hasText = (element, text) => {
    const { flowElements, name, id, ...settings } = element.businessObject;
    const named = settings.eventDefinitions?.map((it) => it.messageRef ?? it.signalRef);
    let isFound = false;
    JSON.stringify([settings, named], (_, value) => {
      isFound ||= typeof value === "string" && simplify(value) === text;
      return value;
    });
    return isFound;
  };

  // An incident is at the step that evaluates an expression, which may be that of a flow or of an event beside it.
  const findOwner = (element, message, expression) => {
    const flows = element.outgoing ?? [];
    if (message.startsWith("No condition")) return flows.find((it) => it.businessObject.conditionExpression) ?? element;
    const awaited = element.type === "bpmn:EventBasedGateway" ? flows.map((it) => it.target) : [];
    const near = [element, ...flows, ...(element.attachers ?? []), ...awaited];
    return near.find((it) => expression && hasText(it, expression)) ?? element;
  };

  const findEntry = (message, expression) => {
    const entries = [...document.querySelectorAll("#editor-properties .bio-properties-panel-entry[data-entry-id]")].filter(findControl);
    const settings = entries.filter(isSetting);
    const quoting = expression && settings.find((it) => readValue(it) === expression);
    if (quoting) return quoting;
    const words = message.replace(QUOTED, "\0").replace(SUBJECT, "");
    const quoted = listQuoted(message);
    const isQuoted = (entry) => quoted.includes(readValue(entry));
    for (const [phrase, ...patterns] of FIELDS) {
      if (!phrase.test(words)) continue;
      for (const pattern of patterns) {
        const fields = entries.filter((it) => pattern.test(it.dataset.entryId));
        // Of several mappings, the message names one.
        const item = fields.find(isQuoted)?.closest(".bio-properties-panel-list-item");
        const meant = item ? fields.filter((it) => item.contains(it)) : fields;
        const wrong = meant.find((it) => isSetting(it) && isQuoted(it)) ?? meant.find((it) => !readValue(it));
        if (meant.length) return wrong ?? meant.find(isSetting) ?? meant[0];
      }
    }
    return settings.find(isQuoted);
  };

  return async (modeler, element, message) => {
    const expression = /^['"]/.test(message) ? listQuoted(message)[0] : "";
    const owner = findOwner(element, message, expression);
    showSideTab("properties");
    modeler.get("canvas").scrollToElement(owner);
    modeler.get("selection").select(owner);
    // The panel draws its fields in one frame, and their editors of expressions in the next.
    await afterPaint();
    await afterPaint();
    const entry = findEntry(message, expression);
    if (!entry) {
      // The control that was pressed may be in the tab that is now hidden.
      document.getElementById("side-properties-tab").focus();
      return;
    }
    modeler.get("eventBus").fire("propertiesPanel.showEntry", { id: entry.dataset.entryId });
    await afterPaint();
    findControl(entry).focus();
  };
})();
