// Gives the three editors one interface. Each opens a text, and returns its warnings, `write` and `commands`.
// None delays its input, because a change that is still waiting would be missing from a save.
window.editorLibraries = (() => {
  const container = document.getElementById("editor-canvas");

  const fit = (canvas) => {
    const { inner, outer } = canvas.viewbox();
    const [palette, margin] = [130, 40];
    const scale = Math.min(1, (outer.width - palette - margin) / inner.width, (outer.height - 2 * margin) / inner.height);
    const [width, height] = [outer.width / scale, outer.height / scale];
    canvas.viewbox({ x: inner.x - palette / scale, y: inner.y - (height - inner.height) / 2, width, height });
  };

  // A label that is being typed is not yet part of the model.
  const labelOf = (editor) => {
    const editing = editor?.get("directEditing", false);
    return editing?.isActive() ? editing : null;
  };

  const withLayout = (text, layout) => {
    const [model, diagram] = [text, layout].map((it) => new DOMParser().parseFromString(it, "text/xml").documentElement);
    for (const empty of [...model.getElementsByTagNameNS("*", "BPMNDiagram")]) empty.remove();
    model.append(diagram);
    return new XMLSerializer().serializeToString(model);
  };

  const bpmn = async (text, onChange, { layout }) => {
    const propertiesPanel = { parent: "#editor-properties" };
    const modeler = new BpmnModeler({ container, propertiesPanel, debounceInput: false, disableAdjustOrigin: true });
    const { warnings } = await modeler.importXML(layout ? withLayout(text, layout) : text);
    fit(modeler.get("canvas"));
    modeler.on("commandStack.changed", onChange);
    return {
      warnings,
      write: async () => (await modeler.saveXML({ format: true })).xml,
      commands: () => modeler.get("commandStack"),
      openLabel: () => labelOf(modeler),
    };
  };

  // The library has no way to a decision without a position, and no field for the id by which a process calls it.
  const connectDecisionBar = (modeler) => {
    const [choice, field] = ["decision-view", "decision-id"].map((id) => document.getElementById(id));
    document.getElementById("decision-bar").hidden = false;
    const show = () => {
      const active = modeler.getActiveView();
      const nameOf = ({ type, element }) => (type === "drd" ? "Diagram" : element.name || element.id);
      choice.replaceChildren(...modeler.getViews().map((it) => new Option(nameOf(it), "", false, it.element === active.element)));
      // The corner above the rules' numbers is empty, so screen readers must not announce it as a heading.
      container.querySelector("th.index-column")?.setAttribute("role", "cell");
      field.value = active.element.id;
      field.parentElement.hidden = active.type === "drd";
    };
    modeler.on("views.changed", show);
    choice.addEventListener("change", () => modeler.open(modeler.getViews()[choice.selectedIndex]));
    field.addEventListener("change", () => {
      const [{ element }, id] = [modeler.getActiveView(), field.value.trim()];
      const isTaken = modeler.getDefinitions().drgElement.some((it) => it.id === id && it !== element);
      field.setCustomValidity(isTaken || !/^[a-z_][\w.-]*$/i.test(id) ? "Enter an unused ID that begins with a letter and has no spaces." : "");
      if (field.reportValidity()) modeler.getActiveViewer().get("commandStack").execute("element.updateProperties", { element, properties: { id } });
    });
    show();
  };

  // The library reads only DMN 1.3. The engine reads all versions alike.
  const asDmn13 = (text) => text.replace(
    /(xmlns[\w:.-]*\s*=\s*["'])https?:\/\/www\.omg\.org\/spec\/DMN\/\d+\/(MODEL|DMNDI|dmn\d*\.xsd)\/?/g,
    (_, start, part) => `${start}https://www.omg.org/spec/DMN/20191111/${part === "DMNDI" ? part : "MODEL"}/`,
  );

  const dmn = async (text, onChange) => {
    const modeler = new DmnJS({ container, common: { debounceInput: false } });
    modeler.on("viewer.created", ({ viewer }) => viewer.on("commandStack.changed", ({ trigger }) => trigger !== "clear" && onChange()));
    const { warnings } = await modeler.importXML(asDmn13(text));
    const decisions = modeler.getViews().filter((it) => it.type !== "drd");
    if (decisions.length === 1) await modeler.open(decisions[0]);
    else if (modeler.getActiveView().type === "drd") fit(modeler.getActiveViewer().get("canvas"));
    connectDecisionBar(modeler);
    return {
      warnings,
      write: async () => (await modeler.saveXML({ format: true })).xml,
      commands: () => modeler.getActiveViewer().get("commandStack"),
      openLabel: () => labelOf(modeler.getActiveViewer()),
    };
  };

  const form = async (text, onChange) => {
    const editor = new FormEditor.FormEditor({ container, debounce: false });
    const { warnings } = await editor.importSchema(JSON.parse(text));
    editor.on("commandStack.changed", onChange);
    return {
      warnings,
      write: async () => `${JSON.stringify(editor.saveSchema(), null, 2)}\n`,
      commands: () => editor.get("commandStack"),
      openLabel: () => null,
    };
  };

  return { bpmn, dmn, form };
})();
