// Lets a form's author fill it in, in a dialog.
window.connectFormPreview = (writeSchema) => {
  const dialog = document.getElementById("form-preview");
  const variables = document.getElementById("form-preview-variables");
  const template = dialog.querySelector("template");
  const result = dialog.querySelector("pre");
  let frame = null;
  let submit = null;
  const say = (text) => { result.textContent = text; };

  const read = async () => ({ schema: await writeSchema(), variables: variables.value.trim() || "{}" });
  const restart = () => {
    frame?.remove();
    frame = template.content.firstElementChild.cloneNode();
    submit = hostForm(frame, read, {
      failed: ({ reason }) => say(`The form or its variables have an error: ${reason}`),
      invalid: () => say("Correct the marked fields."),
      submitted: ({ json }) => say(`A task would set these variables:\n${json}`),
      upload: () => say("A preview does not upload files."),
    });
    template.after(frame);
    say("");
  };

  variables.addEventListener("change", restart);
  dialog.addEventListener("close", () => frame.remove());
  document.getElementById("form-preview-submit").addEventListener("click", () => submit());
  document.getElementById("form-preview-open").addEventListener("click", () => {
    dialog.showModal();
    restart();
  });
};
