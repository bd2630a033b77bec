// A deployment's files: previews them once they are dropped or chosen, and refuses too many before they are uploaded.
(() => {
  const form = document.getElementById("deployment");
  const input = form.querySelector("[type=file]");
  const refusal = document.getElementById("refusal");
  const kept = [...form.querySelectorAll("[name=content_base64]")].map((field) => new File(
    [Uint8Array.from(atob(field.value), (letter) => letter.charCodeAt(0))], field.previousElementSibling.value,
  ));

  const refuse = (message) => {
    input.value = "";
    refusal.textContent = message;
    refusal.hidden = false;
    refusal.scrollIntoView({ block: "center" });
  };

  const preview = () => {
    const chosen = [...input.files];
    const files = [...kept.filter((file) => !chosen.some(({ name }) => name === file.name)), ...chosen];
    const size = files.reduce((sum, file) => sum + file.size, 0);
    if (size > form.dataset.maxBytes || files.length > form.dataset.maxFiles) refuse(form.dataset.tooMuch);
    else if (chosen.length) form.requestSubmit();
  };
  input.addEventListener("change", preview);

  // The server takes larger uploads than text fields.
  form.addEventListener("formdata", ({ formData }) => {
    const replaced = [...input.files].map(({ name }) => name);
    formData.delete("name");
    formData.delete("content_base64");
    for (const file of kept) if (!replaced.includes(file.name)) formData.append("kept", file);
  });

  // After the Back button, the last choice would be sent again.
  addEventListener("pageshow", ({ persisted }) => { if (persisted) input.value = ""; });
  // Files may have been chosen before this script has arrived.
  preview();

  // The whole page takes files. The browser would open one that misses the target, and lose the others.
  for (const name of ["dragover", "dragleave", "drop"]) {
    document.addEventListener(name, (event) => {
      const { types, items, files } = event.dataTransfer;
      if (!types.includes("Files")) return;
      event.preventDefault();
      form.classList.toggle("dragging", name === "dragover");
      if (name !== "drop") return;
      if ([...items].some((item) => item.webkitGetAsEntry()?.isDirectory)) {
        refuse("Drop the files themselves, not their folder.");
      } else {
        input.files = files;
        preview();
      }
    });
  }
})();
