// Shows an instance as of any step. The slider's last position is the present, however many steps have come since.
(() => {
  const slider = document.getElementById("slider");
  if (!slider) return;
  const isAtEnd = () => slider.value === slider.max;

  slider.addEventListener("htmx:configRequest", ({ detail }) => {
    if (isAtEnd()) delete detail.parameters.at;
    // A poll would bring the previous step back, and replace the element that this request is for.
    htmx.trigger("#view-age", "htmx:abort");
  });

  document.addEventListener("htmx:beforeRequest", (event) => {
    if (event.detail.elt.id === "view-age" && slider.matches(".htmx-request")) event.preventDefault();
  });

  slider.addEventListener("htmx:beforeOnLoad", ({ detail }) => {
    // A part that is in use would keep the previous step's values.
    for (const part of document.querySelectorAll(":is(#step, #variables, #timeline) details")) part.open = false;
    getSelection().removeAllRanges();
    const address = new URL(detail.pathInfo.finalRequestPath, location.href);
    const list = new URLSearchParams(location.search).get("beside");
    if (list) address.searchParams.set("beside", list);
    history.replaceState(null, "", address);
  });

  const follow = () => {
    const [label, wasAtEnd] = [document.getElementById("slider-label"), isAtEnd()];
    slider.max = Number(label.dataset.count) + 1;
    if (wasAtEnd) slider.value = slider.max;
    slider.ariaValueText = label.textContent;
  };
  document.addEventListener("htmx:afterSwap", follow);
  follow();
})();
