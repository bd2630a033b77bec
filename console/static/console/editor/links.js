// Offers the deployed and drafted models that the selected step can call, and the code of its worker.
window.connectLinks = (modeler, isCamunda7) => {
  const FORM = { kind: "form", file: "form", extension: "zeebe:FormDefinition", property: "formId", attribute: "camunda:formRef" };
  const LINKS = {
    "bpmn:UserTask": FORM,
    "bpmn:StartEvent": FORM,
    "bpmn:BusinessRuleTask": { kind: "decision", file: "dmn", extension: "zeebe:CalledDecision", property: "decisionId", attribute: "camunda:decisionRef" },
    "bpmn:CallActivity": { kind: "process", file: "bpmn", extension: "zeebe:CalledElement", property: "processId", attribute: "calledElement" },
  };
  // A step has either a link or these settings.
  const ALTERNATIVES = {
    form: ["formKey", "externalReference"],
    decision: ["class", "expression", "delegateExpression", "type", "topic"],
    process: ["caseRef"],
  };

  const byId = (id) => document.getElementById(`editor-${id}`);
  const modeling = modeler.get("modeling");
  const choice = byId("link-choice");
  let models = [];

  const findSelected = () => {
    const selected = modeler.get("selection").get();
    return selected.length === 1 ? selected[0].labelTarget ?? selected[0] : null;
  };
  const findExtension = (step, type) => step.extensionElements?.values?.find((it) => it.$type === type);
  const findLink = (step) => {
    const isTriggered = step.$type === "bpmn:StartEvent" && (step.eventDefinitions?.length || step.$parent?.$type !== "bpmn:Process");
    return isTriggered ? null : LINKS[step.$type];
  };

  const showWorker = (step) => {
    const type = step && (isCamunda7 ? step.topic : findExtension(step, "zeebe:TaskDefinition")?.type);
    byId("worker").hidden = !type || /^(=|[$#]\{|io\.camunda:http-json:)/.test(type);
    byId("worker").firstElementChild.search = new URLSearchParams({ type: type ?? "", ...(isCamunda7 && { dialect: "camunda7" }) });
  };

  const show = () => {
    const step = findSelected()?.businessObject;
    const link = step && findLink(step);
    showWorker(step);
    byId("link").hidden = !link;
    if (!link) return;
    const id = (isCamunda7 ? step.get(link.attribute) : findExtension(step, link.extension)?.[link.property]) ?? "";
    const offered = models.filter((it) => it.kind === link.kind);
    const linked = offered.find((it) => it.id === id);
    const nameOf = (model) => (offered.some((it) => it !== model && it.name === model.name) ? `${model.name}: ${model.id}` : model.name);
    choice.replaceChildren(...offered.map((it) => new Option(`${nameOf(it)} (${it.state})`, it.id)));
    if (!linked) choice.prepend(new Option(id || `Choose a ${link.kind}`, id));
    choice.value = id;
    choice.labels[0].textContent = `Linked ${link.kind}`;
    Object.assign(byId("link-edit"), { hidden: !linked, href: linked?.url ?? "" });
    Object.assign(byId("link-new"), { textContent: `New ${link.kind}`, href: `?new=${link.file}` });
  };

  const create = (type, parent) => Object.assign(modeler.get("bpmnFactory").create(type), { $parent: parent });
  const provideExtension = (element, type) => {
    const step = element.businessObject;
    if (!step.extensionElements) modeling.updateProperties(element, { extensionElements: create("bpmn:ExtensionElements", step) });
    if (!findExtension(step, type)) {
      const others = step.extensionElements.get("values").filter((it) => it.$type !== "zeebe:TaskDefinition");
      modeling.updateModdleProperties(element, step.extensionElements, { values: [...others, create(type, step.extensionElements)] });
    }
    return findExtension(step, type);
  };

  // As one command, it is undone in one step.
  modeler.get("commandStack").register("model.link", {
    preExecute({ element, id }) {
      const link = findLink(element.businessObject);
      const holder = isCamunda7 ? element.businessObject : provideExtension(element, link.extension);
      const properties = { [isCamunda7 ? link.attribute : link.property]: id };
      for (const name of ALTERNATIVES[link.kind]) if (holder[name] !== undefined) properties[name] = undefined;
      if (link.kind === "decision") properties.resultVariable = holder.resultVariable || "result";
      modeling.updateModdleProperties(element, holder, properties);
    },
  });
  choice.addEventListener("change", () => modeler.get("commandStack").execute("model.link", { element: findSelected(), id: choice.value }));

  const load = async () => {
    const answer = await fetch(byId("link").dataset.choices, { redirect: "manual" }).then((it) => it.json()).catch(() => null);
    byId("link-problem").hidden = Boolean(answer?.items);
    models = answer?.items ?? models;
    show();
  };
  modeler.on(["selection.changed", "commandStack.changed"], show);
  document.addEventListener("visibilitychange", () => document.hidden || load());
  // Another tab saves its draft only as it is left.
  new BroadcastChannel("draft-saved").addEventListener("message", ({ data: fileUrl }) => fileUrl !== location.href && load());
  load();
};
