// Maps steps by selecting them in the two diagrams. The lists below the diagrams do the same without this script.
(() => {
  const form = document.getElementById("migration");
  // The form has a field named "elements", which hides the property of that name.
  const field = (name) => form.querySelector(`[name=${name}]`);
  const submitWith = (buttonId) => form.requestSubmit(document.getElementById(buttonId));

  // A sequence flow is too thin to hit, so each gets a wide, invisible copy.
  for (const line of form.querySelectorAll("a .flow")) {
    const copy = line.cloneNode();
    copy.setAttribute("class", "click-area");
    line.before(copy);
  }

  field("definition_key").addEventListener("change", () => submitWith("update-preview"));

  form.addEventListener("click", (event) => {
    const part = event.target.closest("[data-fills] a[data-element]");
    if (!part) return;
    event.preventDefault();
    const side = part.closest("[data-fills]");
    side.querySelector("[aria-current]")?.removeAttribute("aria-current");
    part.setAttribute("aria-current", "true");
    field(side.dataset.fills).value = part.dataset.element;
    if (field("map_from").value && field("map_to").value) submitWith("add-mapping");
  });
})();
