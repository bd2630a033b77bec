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
  document.addEventListener("htmx:configRequest", ({ detail }) => {
    if (detail.triggeringEvent?.isTrusted && !detail.elt.hasAttribute("data-poll")) detail.headers["Request-Cause"] = "input";
    else if (Date.now() - touchedAt < ATTENDED_MILLISECONDS) detail.headers["Request-Cause"] = "attended-refresh";
  });

  document.addEventListener("htmx:beforeRequest", (event) => {
    const { elt } = event.detail;
    if (elt.hasAttribute("data-poll") && (document.hidden || elt.closest("[data-paused]"))) event.preventDefault();
  });

  document.addEventListener("htmx:beforeSwap", ({ detail }) => {
    const { target, xhr, pathInfo } = detail;
    if (target.hasAttribute("data-poll") && isInUse(target)) detail.shouldSwap = false;
    // An expired session redirects to the sign-in page, which must not be swapped into this page.
    if (xhr.responseURL && new URL(xhr.responseURL).pathname !== new URL(pathInfo.requestPath, location.href).pathname) {
      detail.shouldSwap = false;
      location.reload();
    }
  });

  // htmx gives the focus back only within the main target of a swap, so the other parts are handled here.
  let focusedId = "";
  document.addEventListener("htmx:oobBeforeSwap", ({ detail }) => {
    if (isInUse(detail.target)) detail.shouldSwap = false;
    else if (detail.target.contains(document.activeElement)) focusedId = document.activeElement.id;
  });

  document.addEventListener("htmx:afterSwap", () => {
    if (focusedId) document.getElementById(focusedId)?.focus({ preventScroll: true });
    focusedId = "";
    stale.hidden = true;
    const message = document.querySelector("[data-announce]")?.dataset.announce;
    if (message && announcer.textContent !== message) announcer.textContent = message;
  });

  for (const name of ["htmx:sendError", "htmx:responseError"]) {
    document.addEventListener(name, () => { stale.hidden = false; });
  }
})();
