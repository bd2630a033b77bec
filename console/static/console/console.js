// Behaviour that htmx does not provide: copy buttons, screen reader announcements, the stale page warning and local
// times.
(() => {
  const announcer = document.getElementById("announcer");

  const announce = (root) => {
    const source = root.querySelector("[data-announce]");
    const message = source ? source.dataset.announce : "";
    if (announcer && message && announcer.textContent !== message) announcer.textContent = message;
  };

  const showLocalTimes = (root) => {
    for (const time of root.querySelectorAll("time[datetime]")) {
      time.title = new Date(time.getAttribute("datetime")).toLocaleString();
    }
    // Before a restore, a reader outside UTC must see which of their own hours it is.
    for (const note of root.querySelectorAll("[data-local-time]")) {
      const time = new Date(note.dataset.localTime);
      const text = time.toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "medium" });
      if (time.getTimezoneOffset()) note.textContent = `; ${text} in your time zone`;
    }
  };

  document.addEventListener("click", async (event) => {
    const button = event.target.closest("[data-copy]");
    if (!button) return;
    const source = document.getElementById(button.dataset.copy);
    const label = button.querySelector("[data-copy-label]");
    try {
      await navigator.clipboard.writeText(source.textContent);
      label.textContent = "Copied";
    } catch {
      window.getSelection().selectAllChildren(source);
      label.textContent = "Selected. Copy with your keyboard.";
    }
    setTimeout(() => { label.textContent = "Copy"; }, 4000);
  });

  // An error refers to the submitted value, so clear it when the value changes.
  document.addEventListener("input", ({ target }) => {
    target.classList.remove("is-invalid");
    target.removeAttribute("aria-invalid");
    const field = target.closest(".mb-3");
    field?.querySelectorAll(".invalid-feedback").forEach((error) => error.remove());
    field?.querySelector(".form-hint")?.removeAttribute("hidden");
  });

  // A refresh would clear the user's text selection, so skip it while text in the fragment is selected.
  document.addEventListener("htmx:beforeSwap", (event) => {
    const { target } = event.detail;
    const selection = window.getSelection();
    if (!target.hasAttribute("data-poll") || selection.isCollapsed) return;
    if (selection.getRangeAt(0).intersectsNode(target)) event.detail.shouldSwap = false;
  });

  // Do not poll while the tab is hidden.
  document.addEventListener("htmx:beforeRequest", (event) => {
    if (document.hidden && event.detail.elt.hasAttribute("data-poll")) event.preventDefault();
  });
  // An expired session redirects to the sign-in page, which must not be swapped into this page.
  document.addEventListener("htmx:beforeSwap", (event) => {
    const { xhr, pathInfo } = event.detail;
    if (!xhr.responseURL) return;
    if (new URL(xhr.responseURL).pathname === new URL(pathInfo.requestPath, location.href).pathname) return;
    event.detail.shouldSwap = false;
    location.reload();
  });

  const stale = document.getElementById("stale");
  const setStale = (isStale) => () => { stale.hidden = !isStale; };
  document.addEventListener("htmx:sendError", setStale(true));
  document.addEventListener("htmx:responseError", setStale(true));
  document.addEventListener("htmx:afterSwap", setStale(false));
  document.addEventListener("htmx:afterSwap", (event) => {
    announce(document);
    showLocalTimes(event.detail.target);
  });
  showLocalTimes(document);
})();
