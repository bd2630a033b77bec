// The pages of the view: live parts keep what the reader is doing.
(() => {
  // A button that is replaced between press and release gets no click.
  const isInUse = (part) =>
    part.matches(":active") ||
    part.querySelector("details[open]") !== null ||
    [...part.querySelectorAll("input")].some((input) => input === document.activeElement || input.value !== input.defaultValue);

  document.addEventListener("htmx:oobBeforeSwap", ({ detail }) => {
    if (isInUse(detail.target)) detail.shouldSwap = false;
  });

  const addCondition = document.getElementById("add-condition");
  if (addCondition) {
    addCondition.hidden = false;
    addCondition.addEventListener("click", () => {
      const field = Object.assign(addCondition.previousElementSibling.cloneNode(), { value: "", ariaLabel: "Another variable" });
      addCondition.before(field);
      field.focus();
    });
  }

  // A field of one line would turn the rows of a spreadsheet into spaces, which a key may contain.
  document.querySelector(".filters [name=business_key]")?.addEventListener("paste", (event) => {
    const keys = event.clipboardData.getData("text").trim().split(/\s*[\r\n\t]\s*/);
    if (keys.length < 2) return;
    event.preventDefault();
    const { target } = event;
    const list = keys.map((it) => (/[,;]./.test(it) ? `"${it}"` : it)).join(", ");
    target.setRangeText(list, target.selectionStart, target.selectionEnd, "end");
  });

  const selection = document.getElementById("selection");
  const countSelected = () => {
    const count = [...selection.elements].filter((element) => element.checked).length;
    selection.querySelector("output").value = count;
    selection.hidden = count === 0;
  };
  for (const all of document.querySelectorAll("[data-select-all]")) {
    const table = all.closest("table");
    const boxes = [...table.querySelectorAll("[form=selection]")];
    table.addEventListener("change", ({ target }) => {
      if (target === all) for (const box of boxes) box.checked = all.checked;
      all.checked = boxes.every((box) => box.checked);
      all.indeterminate = !all.checked && boxes.some((box) => box.checked);
    });
  }
  if (selection) for (const name of ["change", "pageshow"]) addEventListener(name, countSelected);
})();
