// Gives the three editors one interface. Each opens a text, and returns its warnings, `write` and `commands`.
// `rename` passes the draft's name on to a model that has none of its own.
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

  const COLOURS = { defaultFillColor: "var(--paper)", defaultStrokeColor: "var(--ink)", defaultLabelColor: "var(--ink)" };
  // Labels are measured with the spacing that the page draws them with. That also keeps their widths off whole pixels:
  // the library rounds a label's box up to its text, and then breaks a text that is not narrower than the box.
  const textRenderer = { defaultStyle: { fontFamily: "Recursive, sans-serif", letterSpacing: "-0.112px" } };

  const loadScript = (src) => new Promise((onload, reject) => {
    const onerror = () => reject(new Error("Its script could not be loaded. Reload the page."));
    document.head.append(Object.assign(document.createElement("script"), { src, onload, onerror }));
  });

  // Returns the function that writes the model, once that has proved to keep the file's settings.
  const makeWriter = async (modeler, dialect) => {
    const write = async () => dialect.fromLibrary((await modeler.saveXML({ format: true })).xml);
    dialect.refuseLosses(await write());
    return write;
  };

  const markElements = (editor, problems) => {
    const overlays = editor?.get("overlays", false);
    if (!overlays) return;
    overlays.remove({ type: "problem" });
    for (const [id, found] of Map.groupBy(problems, (it) => it.element_id)) {
      const element = id && editor.get("elementRegistry").get(id);
      if (!element?.parent) continue;
      const html = Object.assign(document.createElement("span"), {
        className: `editor-mark is-${found[0].severity}`,
        textContent: found[0].severity === "error" ? "Error" : "Warning",
        title: found.map((it) => it.message).join("\n"),
      });
      overlays.add(element, "problem", { position: { top: -20, left: 0 }, scale: { min: 0.8 }, html });
    }
  };

  // Other models link to an ID, so only a new model's first name changes it.
  const isNew = (draft) => !draft.id && !draft.version;
  const toId = (name) => name.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase().replaceAll("ß", "ss")
    .replace(/^[^a-z]+/, "").match(/[a-z0-9]+/g)?.join("_");

  // An ID keeps its random end unless it is known to be free, or the model would become another one's next version.
  const makeIdChooser = async (draft, isInFile) => {
    if (!isNew(draft)) return (id) => id;
    const address = document.getElementById("editor-link").dataset.choices;
    const known = await fetch(address, { signal: AbortSignal.timeout(10_000) }).then((it) => it.json()).catch(() => null);
    return (id, name) => {
      const wanted = id === draft.name && name && toId(name);
      if (!wanted || wanted === id) return id;
      const isFree = known?.items.length < 1000 && known.items.every((it) => it.id !== wanted) && !isInFile(wanted);
      return isFree ? wanted : id.replace("process", wanted);
    };
  };

  const bpmn = async (text, onChange, draft) => {
    const { layout } = draft;
    const dialect = readDialect(text);
    const scripts = document.querySelector("meta[name=bpmn-libraries]").dataset;
    await Promise.all([loadScript(dialect.product ? scripts.camunda7 : scripts.camunda8), document.fonts.ready]);
    const chooseId = await makeIdChooser(draft, (id) => modeler.get("moddle").ids.assigned(id));
    const modeler = new BpmnModeler({
      container,
      propertiesPanel: { parent: "#editor-properties" },
      debounceInput: false,
      disableAdjustOrigin: true,
      bpmnRenderer: COLOURS,
      textRenderer,
    });
    const { warnings } = await modeler.importXML(dialect.toLibrary(layout ? withLayout(text, layout) : text));
    const write = await makeWriter(modeler, dialect);
    modeler.on("elementTemplates.errors", ({ errors }) => console.error(errors.join("\n")));
    if (!dialect.product) modeler.get("elementTemplatesLoader").setTemplates(connectorTemplates);
    const canvas = modeler.get("canvas");
    fit(canvas);
    modeler.on("commandStack.changed", onChange);
    connectLinks(modeler, Boolean(dialect.product));
    const deriveId = () => {
      const root = canvas.getRootElement();
      const id = chooseId(root.id, root.businessObject.name);
      if (id !== root.id) modeler.get("modeling").updateProperties(root, { id });
    };
    document.getElementById("editor-properties").addEventListener("focusout", () => setTimeout(deriveId));
    return {
      warnings,
      write,
      product: dialect.product,
      commands: () => modeler.get("commandStack"),
      openLabel: () => labelOf(modeler),
      mark: (problems) => markElements(modeler, problems),
      findElement(id, message) {
        const element = modeler.get("elementRegistry").get(id);
        return element?.parent && (() => {
          container.scrollIntoView({ block: "nearest" });
          openErrorField(modeler, element, message);
        });
      },
      modeler,
      nameElement: (id) => modeler.get("elementRegistry").get(id)?.businessObject.name || id,
      listProcesses: () => modeler.getDefinitions().rootElements.filter((it) => it.$type === "bpmn:Process"),
      // A diagram that was wholly in view stays so.
      resize(changeLayout) {
        const { x, y, width, height, inner } = canvas.viewbox();
        const wasInView = inner.x >= x && inner.y >= y && inner.x + inner.width <= x + width && inner.y + inner.height <= y + height;
        changeLayout();
        canvas.resized();
        if (wasInView) fit(canvas);
      },
      rename(before, name) {
        const [process, other] = modeler.getDefinitions().rootElements.filter((it) => it.isExecutable);
        if (!process || other || (process.name && process.name !== before)) return;
        modeler.get("modeling").updateModdleProperties(canvas.getRootElement(), process, { name });
        deriveId();
      },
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
    const modeler = new DmnJS({ container, common: { debounceInput: false }, drd: { drdRenderer: COLOURS, textRenderer } });
    modeler.on("viewer.created", ({ viewer }) => viewer.on("commandStack.changed", ({ trigger }) => trigger !== "clear" && onChange()));
    const { warnings } = await modeler.importXML(asDmn13(text));
    const decisions = modeler.getViews().filter((it) => it.type !== "drd");
    // The diagram keeps this position while a decision is open.
    if (modeler.getActiveView().type === "drd") fit(modeler.getActiveViewer().get("canvas"));
    if (decisions.length === 1) await modeler.open(decisions[0]);
    const write = await makeWriter(modeler, { ...readDialect(text), fromLibrary: (written) => written });
    connectDecisionBar(modeler);
    let marked = [];
    const mark = (problems) => {
      marked = problems;
      markElements(modeler.getActiveViewer(), problems);
    };
    modeler.on("views.changed", () => mark(marked));
    return {
      warnings,
      write,
      mark,
      findElement(id) {
        const view = modeler.getViews().find((it) => it.element.id === id);
        return view && (() => modeler.open(view));
      },
      rename(before, name) {
        const definitions = modeler.getDefinitions();
        const [only, other] = definitions.get("drgElement").filter((it) => it.$type === "dmn:Decision");
        const follows = (it) => [before, "New decision", "New decisions"].includes(it.name);
        if (follows(definitions)) {
          definitions.name = name;
          onChange();
        }
        if (!only || other || !follows(only)) return;
        const viewer = modeler.getActiveViewer();
        const element = modeler.getActiveView().type === "drd" ? viewer.get("elementRegistry").get(only.id) : only;
        if (element) viewer.get("commandStack").execute("element.updateProperties", { element, properties: { name } });
      },
      commands: () => modeler.getActiveViewer().get("commandStack"),
      openLabel: () => labelOf(modeler.getActiveViewer()),
    };
  };

  const form = async (text, onChange, draft) => {
    const editor = new FormEditor.FormEditor({ container, debounce: false });
    const { warnings } = await editor.importSchema(JSON.parse(text));
    editor.on("commandStack.changed", onChange);
    const write = async () => `${JSON.stringify(editor.saveSchema(), null, 2)}\n`;
    connectFormPreview(write);
    const isUnnamed = isNew(draft);
    return {
      warnings,
      write,
      // A form has only its ID.
      rename(before, name) {
        const root = isUnnamed && editor.get("formFieldRegistry").get(draft.name);
        if (root && toId(name)) editor.get("modeling").editFormField(root, "id", root.id.replace("form", toId(name)));
      },
      commands: () => editor.get("commandStack"),
      openLabel: () => null,
    };
  };

  return { bpmn, dmn, form };
})();
