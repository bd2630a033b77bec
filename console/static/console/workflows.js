// The pages of the view: live parts keep what the reader is doing.
(() => {
  // A button that is replaced between press and release gets no click.
  const isInUse = (part) =>
    part.matches(":active") ||
    part.querySelector("details[open]") !== null ||
    [...part.querySelectorAll("input")].some((input) => input === document.activeElement || input.value !== input.defaultValue);

  document.addEventListener("part-replacing", (event) => {
    if (isInUse(event.target)) event.preventDefault();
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
