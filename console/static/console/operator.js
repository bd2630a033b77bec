// Gives screen readers and keyboards what Django's admin forms leave out.
// Django builds its widgets when jQuery is ready, which may be after the page has loaded.
(window.django?.jQuery ?? ((run) => run()))(() => {
  for (const select of document.querySelectorAll("select.admin-autocomplete")) {
    const label = select.labels[0];
    label.id = `${select.id}-label`;
    for (const part of select.parentElement.querySelectorAll(".select2 :is([role=combobox], [role=textbox])")) {
      part.setAttribute("aria-labelledby", `${label.id} ${part.getAttribute("aria-labelledby") ?? ""}`);
    }
  }

  // New rows are copies of a hidden one, so they get these names too.
  for (const field of document.querySelectorAll(".tabular td :is(input, select)")) {
    const heading = field.closest("table").rows[0].cells[field.closest("td").cellIndex];
    field.setAttribute("aria-label", heading.textContent.trim());
  }

  // These scroll sideways on a phone.
  for (const box of document.querySelectorAll(".module:has(> table)")) box.tabIndex = 0;
});
