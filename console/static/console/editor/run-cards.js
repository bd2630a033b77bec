// Shows the cards with which a person answers a test run, and turns what is entered there into inputs.
// `onAnswer` takes an input, and resolves to why it was not played, or to "".
window.makeRunCards = (library, onAnswer) => {
  const list = document.getElementById("run-cards");
  const served = new WeakMap();
  const formEntries = new WeakMap();
  // What was typed into the cards that have gone. A card is gone while an edit leaves the model with an error, too.
  const typed = new Map();
  const listFields = (card) => [...card.querySelectorAll("[name]")];

  // Texts stay as they were typed, so that no number loses a digit.
  const readFields = (card) => {
    const values = {};
    for (const field of listFields(card)) {
      if (field.type !== "checkbox") values[field.name] = field.value;
      else if (field.checked) (values[field.name] ??= []).push(field.value);
    }
    return values;
  };

  const writeFields = (card, values) => {
    formEntries.set(card, values.form_data);
    for (const field of listFields(card)) {
      if (field.type === "checkbox") field.checked = values[field.name]?.includes(field.value) ?? false;
      else field.value = values[field.name] ?? "";
      if (field.value) field.closest("details")?.toggleAttribute("open", true);
    }
  };

  const say = (card, text) => {
    card.querySelector("[role=alert]")?.remove();
    if (!text) return;
    const note = Object.assign(document.createElement("p"), { className: "note stops", role: "alert", textContent: text });
    card.append(note);
    note.scrollIntoView({ block: "nearest" });
  };

  const readInput = (card, button, formData) => {
    const { processId = "", elementId = "", number = 1, label, event } = card.dataset;
    const isCalled = processId !== library.findProcessId();
    const input = { process_id: isCalled ? processId : "", element_id: elementId, number: Number(number), label, event };
    return { ...input, ...readFields(card), ...button.dataset, ...(formData && { form_data: formData, variables: "" }) };
  };

  const answer = async (card, button, formData) => {
    say(card, "");
    say(card, await onAnswer(readInput(card, button, formData)));
  };

  // The model gets the kind of value that it expects, although nothing is stored.
  const makeReference = ({ file }) => ({
    "camunda.document.type": "camunda",
    storeId: "test-run",
    documentId: "not-uploaded",
    metadata: { fileName: file.name, contentType: file.type, size: file.size },
  });

  const connectForm = (card, form) => {
    const frame = form.querySelector("iframe");
    if (!frame) return ({ submitter }) => answer(card, submitter);
    const { schema, variables, src } = frame.dataset;
    let isShown = false;
    const submit = hostForm(frame, () => ({ schema, variables, draft: formEntries.get(card) }), {
      shown() { isShown = true; },
      changed({ draft }) { formEntries.set(card, JSON.stringify(draft)); },
      failed: ({ reason }) => say(card, `This form has an error: ${reason}`),
      invalid: () => say(card, "Correct the marked fields."),
      submitted: ({ json }) => answer(card, form.querySelector("button"), json),
      upload: makeReference,
    });
    frame.src = src;
    return () => (isShown ? submit() : say(card, "The form has not loaded. Try again, or use variables instead."));
  };

  const connect = (card) => {
    for (const form of card.querySelectorAll("form")) {
      form.addEventListener("submit", (event) => event.preventDefault());
      form.addEventListener("submit", connectForm(card, form));
    }
    const { processId, elementId } = card.dataset;
    if (processId && !library.isInFile(processId)) return;
    for (const name of card.querySelectorAll("[data-name-of]")) name.textContent = library.nameElement(name.dataset.nameOf);
    const button = card.querySelector("[data-reveal]");
    const findElement = () => library.findElement(elementId, button.dataset.reveal);
    if (!button || !elementId || !findElement()) return;
    button.hidden = false;
    button.addEventListener("click", () => findElement()?.());
  };

  return {
    // A card that stays is not even moved, because its frame would then load again.
    show(html) {
      const template = Object.assign(document.createElement("template"), { innerHTML: html });
      const wanted = [...template.content.children];
      const unused = [...list.children];
      const cards = wanted.map((card) => {
        const index = unused.findIndex((it) => served.get(it) === card.outerHTML);
        return index < 0 ? card : unused.splice(index, 1)[0];
      });
      for (const card of unused) {
        typed.set(served.get(card), { ...readFields(card), form_data: formEntries.get(card) });
        card.remove();
      }
      for (const [index, card] of cards.entries()) {
        if (served.has(card)) continue;
        served.set(card, card.outerHTML);
        if (index) cards[index - 1].after(card);
        else list.prepend(card);
        writeFields(card, typed.get(served.get(card)) ?? {});
        connect(card);
      }
    },

    // Puts an input that was taken back into its card, so that it can be corrected.
    refill(input) {
      const isMeant = ({ dataset }) => (input.element_id ? dataset.elementId === input.element_id : dataset.label === input.label);
      const card = [...list.children].find((it) => isMeant(it) && Number(it.dataset.number ?? 1) === input.number);
      if (card) writeFields(card, input);
    },

    clear() {
      list.replaceChildren();
      typed.clear();
    },

    focus: () => (list.querySelector("[data-label] h2, h2.stops") ?? list.parentElement).focus(),
  };
};
