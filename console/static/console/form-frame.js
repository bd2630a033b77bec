// Shows a form with form-js, in a frame without origin, cookies or storage. forms.js is its only way to the console.
(() => {
  const { DocumentPreview, FilePicker, Form, Html, IFrame } = FormViewer;
  const PICTURE = /^image\/(png|jpeg|gif|webp|avif)$/i;
  const container = document.getElementById("form");
  const tell = (type, content, ports) => parent.postMessage({ type, ...content }, new URL(location.href).origin, ports);
  const ask = (type, content) => new Promise((resolve, reject) => {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = ({ data }) => (data ? resolve(data) : reject(new Error("refused")));
    tell(type, content, [port2]);
  });
  const escape = (text) => String(text).replace(/[^\w ]/gu, (it) => `&#${it.codePointAt(0)};`);
  let form;
  let inputs;

  // form-js fetches documents itself, which this frame cannot.
  const documentEndpointBuilder = ["value", { buildUrl: (it) => `document:${encodeURIComponent(it.documentId)}` }];
  // It asks for each picture again after every keystroke.
  const downloads = new Map();
  window.fetch = async (url) => {
    if (!downloads.has(url)) downloads.set(url, ask("download", { id: decodeURIComponent(url.split(":")[1]) }));
    downloads.get(url).catch(() => downloads.delete(url));
    return { ok: true, blob: () => downloads.get(url) };
  };
  // It would also revoke the address of a picture that is still loading.
  const [addresses, createAddress] = [new WeakMap(), URL.createObjectURL.bind(URL)];
  URL.createObjectURL = (blob) => addresses.get(blob) ?? addresses.set(blob, createAddress(blob)).get(blob);
  URL.revokeObjectURL = () => {};

  const replacements = new Map([
    // It would clear the references of files that are stored already.
    [FilePicker, (props) => {
      if (typeof props.value === "string") return FilePicker(props);
      const stored = [props.value].flat().filter((it) => it?.documentId);
      const key = stored.length ? `files::${props.domId}:${stored.map((it) => it.documentId)}` : "";
      const files = form.get("fileRegistry");
      if (key && !files.hasKey(key)) files.setFiles(key, stored.map((it) => new File([], it.metadata?.fileName)));
      return FilePicker({ ...props, value: key });
    }],
    // Anything but a plain picture is offered as a download.
    [DocumentPreview, (props) => {
      const node = DocumentPreview(props);
      for (const { props: item } of node.props.children[1].props.children.filter(Boolean)) {
        const { contentType, fileName } = item.documentMetadata.metadata;
        if (!PICTURE.test(contentType)) item.documentMetadata = { metadata: { fileName } };
      }
      return node;
    }],
    // Another site's page would run its scripts here, and could pass for the console.
    [IFrame, (props) => {
      const [url, label] = [props.field.url, props.field.label].map((it) => FormViewer.useSingleLineTemplateEvaluation(it ?? ""));
      const content = `<p><a href="${escape(url)}">${escape(label || url)}</a> (opens in a new tab)</p>`;
      return Html({ ...props, field: { content: /^https?:\/\//i.test(url) ? content : "" } });
    }],
  ]);

  const uploadFiles = async (data) => {
    const files = form.get("fileRegistry");
    for (const key of files.getKeys().filter((it) => JSON.stringify(data).includes(JSON.stringify(it)))) {
      const references = [];
      for (const file of files.getFiles(key)) references.push(file.reference ??= await ask("upload", { file }));
      form._setState({ data: JSON.parse(JSON.stringify(form._getState().data), (_, it) => (it === key ? references : it)) });
      files.deleteFiles(key);
    }
  };

  // A draft and a submission may both ask for the same file. The page says why an upload has failed.
  let uploads = Promise.resolve();
  const finishUploads = (data) => (uploads = uploads.then(() => uploadFiles(data)).then(() => true, () => false));

  // What a form computes as it opens is nobody's entry.
  let isTouched = false;
  for (const name of ["input", "change", "click", "keydown", "pointerdown"]) addEventListener(name, () => { isTouched = true; }, true);

  // As in HTML, a read-only field is not checked, because nobody could correct it. Another field may write its key, though.
  const dropUnmeetableRules = () => {
    const fields = form.get("formFieldRegistry");
    const isFixed = (field) => field && (field.readonly === true || isFixed(fields.get(field._parent)));
    const written = new Set(fields.getAll().filter((it) => it.type === "expression" || !isFixed(it)).map((it) => it.key));
    const validator = form.get("validator");
    const validate = validator.validateFieldInstance.bind(validator);
    validator.validateFieldInstance = (it, value) => (written.has(fields.get(it.id)?.key) ? validate(it, value) : []);
  };

  const refuseUnreadable = (kind) => {
    const validator = form.get("validator");
    const validate = validator.validateFieldInstance.bind(validator);
    validator.validateFieldInstance = (it, value) => {
      const problems = kind.listProblems(it, value);
      return problems.length ? problems : validate(it, value);
    };
    const submit = form.submit.bind(form);
    form.submit = () => kind.finishTyping().then(submit);
  };

  const show = async ({ schema: text, variables, listRevisions, draft, isReadOnly }) => {
    const schema = JSON.parse(text);
    const revisions = JSON.parse(listRevisions || "{}");
    const stored = formValues.markRows(schema, formValues.parse(variables));
    const properties = { readOnly: isReadOnly, ariaLabel: "Fields" };
    form = new Form({ container, properties, debounce: false, additionalModules: [{ documentEndpointBuilder }] });
    inputs = [createFormInputs(form), createFormChoices(form)];
    for (const [{ config }, it] of [...replacements, ...inputs.flatMap((kind) => kind.replacements)]) {
      form.get("formFields").register(config.type, Object.assign(it, { config }));
    }
    await form.importSchema(schema, stored);
    dropUnmeetableRules();
    inputs.forEach(refuseUnreadable);
    const first = form._getState().initialData;
    let lacksList = false;
    if (draft) {
      const changes = formValues.parse(draft);
      lacksList = formValues.dropChangedLists(changes, revisions);
      form._setState({ data: formValues.applyChanges(schema, structuredClone(first), changes) });
    }
    const listEntries = (now) => {
      const changes = formValues.listChanges(schema, { stored: first, first, now, shown: now });
      return formValues.addRevisions(formValues.dropUntouchedLists(changes, { first, now }, revisions), revisions);
    };
    let entries = listEntries(form._getState().data);
    // Otherwise the page would save the dropped rows again.
    if (lacksList) tell("changed", { draft: entries });
    form.on("changed", ({ data: now, errors }) => {
      if (!Object.keys(errors).length) tell("valid");
      const before = JSON.stringify(entries);
      entries = listEntries(now);
      if (isTouched && JSON.stringify(entries) !== before) tell("changed", { draft: entries });
    });
    let isUploading = false;
    form.on("submit", async ({ data: shown, errors }) => {
      if (isUploading) return;
      if (Object.keys(errors).length) {
        tell("invalid");
        setTimeout(() => container.querySelector(".fjs-has-errors :is(input:not(.fjs-hidden), textarea, button, [tabindex])")?.focus());
        return;
      }
      isUploading = true;
      const isUploaded = await finishUploads(shown);
      isUploading = false;
      if (isUploaded) tell("submitted", { json: formValues.toSubmission(schema, { stored, first, now: form._getState().data, shown }, revisions) });
    });
    tell("shown", { lacksList });
  };

  // The text of a number is data even if it is unreadable, so no value is passed.
  const findIncomplete = () => {
    const fields = form.get("formFieldInstanceRegistry").getAllKeyed();
    return fields.some((it) => inputs.some((kind) => kind.listProblems(it, null).length)) ? "an incomplete date or choice" : "";
  };
  // Such an entry changes no data, so the page would go on saying that all is saved.
  const checkSoon = () => setTimeout(() => tell("checked", { omitted: findIncomplete() }));
  for (const name of ["change", "focusout"]) addEventListener(name, checkSoon, true);

  // Returns what a draft would lack.
  const collect = async (isLeaving) => {
    if (isLeaving) await Promise.all(inputs.map((kind) => kind.finishTyping()));
    return await finishUploads(form._getState().data) ? findIncomplete() : "a file";
  };

  addEventListener("message", async ({ source, data }) => {
    if (source !== parent) return;
    if (data.type === "theme") document.documentElement.dataset.theme = data.theme;
    try {
      if (data.type === "show") await show(data);
      if (data.type === "submit") await form.submit();
      if (data.type === "collect") tell("collected", { omitted: await collect(data.isLeaving) });
    } catch (error) {
      tell("failed", { reason: error.message });
    }
  });

  // A link must not replace the form. The bpmn.io mark handles its own clicks.
  addEventListener("click", (event) => {
    const link = event.target.closest("a, area");
    if (!link || event.defaultPrevented) return;
    event.preventDefault();
    if (/^(https?|mailto|tel):/.test(link.href)) open(link.href, "_blank", "noopener,noreferrer");
  });
  // A button in a form's markup is not the form's own, whatever it says.
  addEventListener("submit", (event) => {
    if (!form._getState().properties.readOnly && !event.submitter?.closest(".fjs-form-field-html, .fjs-form-field-text")) return;
    event.preventDefault();
    event.stopPropagation();
  }, true);

  // The mark of form-js must stay on top, so it moves below an open calendar instead of covering a day.
  const moveMark = () => {
    const bottomOf = (selector) => container.querySelector(selector)?.getBoundingClientRect().bottom ?? 0;
    const overhang = Math.max(bottomOf(".flatpickr-calendar.open") - bottomOf(".fjs-form > .fjs-element"), 0);
    document.documentElement.style.setProperty("--calendar-overhang", `${overhang}px`);
  };

  // An open list or calendar reaches beyond the form.
  const tellHeight = () => {
    moveMark();
    tell("resized", { height: container.scrollHeight });
  };
  new ResizeObserver(tellHeight).observe(container);
  new MutationObserver(tellHeight).observe(container, { subtree: true, childList: true, attributes: true });
  tell("ready");
})();
