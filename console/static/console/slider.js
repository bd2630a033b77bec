// Shows an instance as of any step. The slider's last position is the present, however many steps have come since.
(() => {
  const slider = document.getElementById("slider");
  if (!slider) return;
  const isAtEnd = () => slider.value === slider.max;

  slider.addEventListener("htmx:config:request", ({ detail }) => {
    if (isAtEnd()) detail.ctx.request.body.delete("at");
    // A poll would bring the previous step back, and replace the element that this request is for.
    htmx.trigger("#view-age", "htmx:abort");
  });

  document.addEventListener("htmx:before:request", (event) => {
    if (event.detail.ctx.sourceElement.id === "view-age" && slider.matches(".htmx-request")) event.preventDefault();
  });

  slider.addEventListener("htmx:after:request", ({ detail }) => {
    // A part that is in use would keep the previous step's values.
    for (const part of document.querySelectorAll(":is(#step, #variables, #timeline) details")) part.open = false;
    getSelection().removeAllRanges();
    const address = new URL(detail.ctx.request.action, location.href);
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
  document.addEventListener("htmx:after:swap", follow);
  follow();
})();
