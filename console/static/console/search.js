// Conveniences of a list's search field. The server reads what is typed, so the field also works without them.
(() => {
  const RETURNS = "search-focus";
  const findField = () => document.getElementById("search-text");

  // A field of one line would turn the rows of a spreadsheet into spaces, which a key may contain.
  document.addEventListener("paste", (event) => {
    const { target } = event;
    const keys = event.clipboardData.getData("text").trim().split(/\s*[\r\n\t]\s*/);
    if (target !== findField() || !target.closest("[data-takes-lists]") || keys.length < 2) return;
    event.preventDefault();
    const list = keys.map((it) => (/[,;:=<>~]./.test(it) ? `"${it}"` : it)).join(", ");
    target.setRangeText(list, target.selectionStart, target.selectionEnd, "end");
  });

  // A suggestion that was picked, rather than typed, becomes a chip at once.
  document.addEventListener("input", ({ target, inputType }) => {
    if (target !== findField() || (inputType && inputType !== "insertReplacementText")) return;
    const picked = [...target.list.options].find((it) => it.value === target.value);
    if (picked && !("incomplete" in picked.dataset)) target.form.requestSubmit();
  });

  document.addEventListener("click", ({ target }) => {
    const button = target.closest("[data-begins]");
    if (!button) return;
    button.closest("details").open = false;
    findField().value = button.dataset.begins;
    findField().focus();
  });

  // The next chip can be typed at once. On a touch screen, the keyboard would cover the results.
  document.addEventListener("submit", ({ target }) => {
    if (target.contains(findField()) && matchMedia("(pointer: fine)").matches) sessionStorage.setItem(RETURNS, "yes");
  });
  if (sessionStorage.getItem(RETURNS)) addEventListener("load", () => findField()?.focus());
  sessionStorage.removeItem(RETURNS);
})();
