// Live updates. An element with data-poll refreshes itself through htmx, unless that would disturb the reader.
(() => {
  const announcer = document.getElementById("announcer");
  const stale = document.getElementById("stale");

  // A swap would clear a text selection or a search that is being typed, and close a menu.
  const isInUse = (element) => {
    const selection = getSelection();
    const isSelected = !selection.isCollapsed && selection.getRangeAt(0).intersectsNode(element);
    return isSelected || element.querySelector(".menu[open], [role=search]:focus-within") !== null;
  };

  // A switch with data-pause stops the polling within the element that it names.
  document.addEventListener("click", ({ target }) => {
    const button = target.closest("[data-pause]");
    button?.setAttribute("aria-checked", !document.getElementById(button.dataset.pause).toggleAttribute("data-paused"));
  });

  // The server takes a request for the page's own refresh, which is no use of a cluster, unless it says otherwise.
  const ATTENDED_MILLISECONDS = 5 * 60_000;
  let touchedAt = Date.now();
  for (const name of ["pointerdown", "keydown", "wheel"]) {
    document.addEventListener(name, () => { touchedAt = Date.now(); }, { passive: true });
  }
  document.addEventListener("htmx:config:request", ({ detail }) => {
    const { request, sourceElement, sourceEvent } = detail.ctx;
    if (sourceEvent.isTrusted && !sourceElement.hasAttribute("data-poll")) request.headers["Request-Cause"] = "input";
    else if (Date.now() - touchedAt < ATTENDED_MILLISECONDS) request.headers["Request-Cause"] = "attended-refresh";
  });

  document.addEventListener("htmx:before:request", (event) => {
    const source = event.detail.ctx.sourceElement;
    // htmx would send a queued request even if the previous answer has replaced its form, and so post a comment twice.
    if (!source.isConnected) event.preventDefault();
    if (source.hasAttribute("data-poll") && (document.hidden || source.closest("[data-paused]"))) event.preventDefault();
  });

  // Other scripts keep a part as it is by cancelling this event.
  const mayReplace = (part) => !isInUse(part) && part.dispatchEvent(new Event("part-replacing", { bubbles: true, cancelable: true }));

  document.addEventListener("htmx:before:swap", (event) => {
    const { ctx: { request, response }, tasks } = event.detail;
    const { target } = tasks.find((it) => it.type === "main");
    // An expired session redirects to the sign-in page, which must not be swapped into this page.
    if (new URL(response.raw.url).pathname !== new URL(request.action, location.href).pathname) {
      event.preventDefault();
      location.reload();
    } else if (!response.raw.ok || (target.hasAttribute("data-poll") && isInUse(target))) {
      // The setting noSwap would still swap the other parts of an error page, and report a success.
      event.preventDefault();
    } else {
      tasks.splice(0, tasks.length, ...tasks.filter((it) => it.type === "main" || mayReplace(it.target)));
    }
  });

  document.addEventListener("htmx:after:swap", () => {
    stale.hidden = true;
    const message = document.querySelector("[data-announce]")?.dataset.announce;
    if (message && announcer.textContent !== message) announcer.textContent = message;
  });

  document.addEventListener("htmx:response:error", ({ detail }) => {
    if (!detail.ctx.response.headers.has("HX-Redirect")) stale.hidden = false;
  });

  // A browser may cancel the requests of a page that it begins to leave, which fetch reports like a lost connection.
  const LEAVING_MILLISECONDS = 1000;
  let leftAt = 0;
  window.navigation?.addEventListener("navigate", ({ destination }) => {
    if (!destination.sameDocument) leftAt = Date.now();
  });
  document.addEventListener("htmx:error", () => {
    if (Date.now() - leftAt > LEAVING_MILLISECONDS) stale.hidden = false;
  });
})();
