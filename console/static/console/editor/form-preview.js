// Lets a form's author fill it in, in the same frame as a task has. Nothing leaves the browser.
window.connectFormPreview = (writeSchema) => {
  const dialog = document.getElementById("form-preview");
  const variables = document.getElementById("form-preview-variables");
  const template = dialog.querySelector("template");
  const result = dialog.querySelector("pre");
  let frame = null;
  const tell = (type, content) => frame.contentWindow.postMessage({ type, ...content }, "*");
  const say = (text) => { result.textContent = text; };

  // A frame shows one form in its life.
  const restart = () => {
    frame?.remove();
    frame = template.content.firstElementChild.cloneNode();
    template.after(frame);
    say("");
  };

  const handlers = new Map(Object.entries({
    async ready() {
      tell("theme", { theme: document.documentElement.dataset.theme });
      tell("show", { schema: await writeSchema(), variables: variables.value.trim() || "{}", isReadOnly: false });
    },
    resized({ height }) { frame.height = Math.min(height, 100_000); },
    failed: ({ reason }) => say(`The form or its variables have an error: ${reason}`),
    invalid: () => say("Correct the marked fields."),
    submitted: ({ json }) => say(`A task would set these variables:\n${json}`),
    upload: () => say("A preview does not upload files."),
  }));
  addEventListener("message", ({ source, data, ports: [port] }) => {
    if (!frame || source !== frame.contentWindow) return;
    handlers.get(data.type)?.(data);
    port?.postMessage(null);
  });

  variables.addEventListener("change", restart);
  dialog.addEventListener("close", () => frame.remove());
  document.getElementById("form-preview-submit").addEventListener("click", () => tell("submit"));
  document.getElementById("form-preview-open").addEventListener("click", () => {
    dialog.showModal();
    restart();
  });
};
