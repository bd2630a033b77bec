// The controls: copy buttons, menus, the theme switch and the finder. Every page also works without them.
(() => {
  const root = document.documentElement;
  const finder = document.getElementById("finder");

  const fetchText = async (url) => {
    const response = await fetch(url, { redirect: "error", cache: "no-store" });
    if (!response.ok) throw new Error(response.statusText);
    return new Blob([await response.text()], { type: "text/plain" });
  };

  // A button copies the element that it names. A link copies what it leads to, or else opens it.
  const copy = async (control) => {
    const source = document.getElementById(control.dataset.copy);
    const label = control.querySelector("[data-copy-label]");
    control.dataset.label ??= label.textContent;
    try {
      // Safari allows the write only during the click, so it gets the promise of the text.
      if (control.href) await navigator.clipboard.write([new ClipboardItem({ "text/plain": fetchText(control.href) })]);
      else await navigator.clipboard.writeText(source.textContent);
      label.textContent = "Copied";
    } catch {
      if (control.href) {
        location.assign(control.href);
        return;
      }
      source.closest("details")?.setAttribute("open", "");
      getSelection().selectAllChildren(source);
      label.textContent = "Selected";
    }
    setTimeout(() => { label.textContent = control.dataset.label; }, 2000);
  };

  // Switching back to the system's theme forgets the choice, so the console follows the system again.
  const switchTheme = () => {
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    const next = (root.dataset.theme || system) === "dark" ? "light" : "dark";
    root.dataset.theme = next === system ? "" : next;
    localStorage.setItem("theme", root.dataset.theme);
  };

  // Speech input types letters unasked, so the keys of a list can be switched off.
  root.toggleAttribute("data-no-letters", localStorage.getItem("letters") === "off");
  const switchLetters = () => localStorage.setItem("letters", root.toggleAttribute("data-no-letters") ? "off" : "on");

  const openFinder = () => {
    if (!finder.open) finder.showModal();
    finder.querySelector("input").select();
    htmx.trigger(finder.querySelector("form"), "finder-open");
  };

  const closeMenusOutside = (element) => {
    for (const menu of document.querySelectorAll(".menu[open]")) if (!menu.contains(element)) menu.open = false;
  };

  const moveFocus = (event, items) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!step) return;
    event.preventDefault();
    items.at((items.indexOf(document.activeElement) + step) % items.length).focus();
  };

  document.addEventListener("click", (event) => {
    const { target } = event;
    closeMenusOutside(target);
    if (target === finder) finder.close(); // The click was on the backdrop.
    if (target.closest("[data-copy]")) {
      event.preventDefault();
      copy(target.closest("[data-copy]"));
    }
    if (target.closest("[data-switch-theme]")) switchTheme();
    if (target.closest("[data-switch-letters]")) switchLetters();
    if (target.closest("[data-open-finder]")) {
      event.preventDefault();
      openFinder();
    }
  });

  // Enter opens the first match of what was typed, as soon as no cluster before it has still to answer.
  let entered = null;
  const openFirstMatch = () => {
    const first = finder.querySelector("#matches :is(.pending, a)");
    if (!first?.href || first.closest("ul").dataset.query !== entered) return;
    entered = null;
    first.click();
  };
  if (finder) {
    new MutationObserver(openFirstMatch).observe(finder, { childList: true, subtree: true });
    for (const name of ["input", "close"]) finder.addEventListener(name, () => { entered = null; });
    finder.addEventListener("submit", (event) => {
      event.preventDefault();
      entered = event.target.elements.q.value.trim();
      openFirstMatch();
      if (entered !== null) htmx.trigger(event.target, "finder-open");
    });
  }
  document.addEventListener("htmx:finally:request", ({ detail }) => {
    // An answer would have replaced the item, so its request has failed.
    const { sourceElement } = detail.ctx;
    if (sourceElement.matches(".matches .pending")) sourceElement.classList.remove("pending");
  });

  document.addEventListener("keyup", (event) => {
    if (event.key === "Tab") closeMenusOutside(event.target);
  });

  document.addEventListener("keydown", (event) => {
    const menu = document.querySelector(".menu[open]");
    if (finder && (event.ctrlKey || event.metaKey) && event.key === "k") {
      event.preventDefault();
      openFinder();
    } else if (finder?.open) {
      moveFocus(event, [...finder.querySelectorAll("[name=q], li:not(.pending) > a")]);
    } else if (menu && event.key === "Escape") {
      menu.open = false;
      menu.querySelector("summary").focus();
    } else if (menu) {
      moveFocus(event, [...menu.querySelectorAll("summary, a, button:enabled")]);
    }
  });

  // A picker writes into a text field, which also takes pasted times and other zones.
  document.addEventListener("input", ({ target }) => {
    if (!target.dataset.fills || !target.value) return;
    const field = document.getElementById(target.dataset.fills);
    field.value = target.value.replace("T", " ");
    field.dispatchEvent(new Event("input", { bubbles: true }));
  });

  // An error refers to the submitted value, so clear it when the value changes.
  document.addEventListener("input", ({ target }) => {
    target.removeAttribute("aria-invalid");
    const field = target.closest(".field");
    field?.querySelectorAll(".error").forEach((error) => error.remove());
    field?.querySelector(".hint")?.removeAttribute("hidden");
  });

  for (const tab of document.querySelectorAll(".tabs:not(.inner) > [aria-current], .tab-pages a[aria-current]")) {
    tab.parentElement.scrollLeft = tab.offsetLeft - (tab.parentElement.clientWidth - tab.offsetWidth) / 2;
    // The tab's address names the organization. After a redirect, the address that people copy must name it too.
    if (tab.pathname === location.pathname && !location.search) history.replaceState(null, "", tab.href + location.hash);
  }

  // “Processes” opens the process last visited. Its ID is workflow state, so only the browser keeps it.
  const processesTab = document.querySelector("[data-memory]");
  if (processesTab) {
    const { memory } = processesTab.dataset;
    const shown = document.querySelector("[data-process]")?.dataset.process;
    if (shown) localStorage.setItem(memory, shown);
    // Its own address shows no process, so it is gone.
    else if (localStorage.getItem(memory) === location.pathname) localStorage.removeItem(memory);
    processesTab.href = localStorage.getItem(memory) ?? processesTab.href;
  }

  // The tab may hold keys that decode variables. They must not outlast a sign-out.
  // What a member has typed into a task's form outlasts only a session that has ended by itself.
  if (!document.getElementById("account-menu")) {
    for (const name of Object.keys(sessionStorage)) if (!name.startsWith("typed:")) sessionStorage.removeItem(name);
  }
  document.addEventListener("submit", ({ target }) => {
    if (!target.matches("[action$='/logout/']")) return;
    sessionStorage.clear();
    for (const name of Object.keys(localStorage)) if (name.startsWith("process:")) localStorage.removeItem(name);
  });

  // A second request would replace the answer to the first with an error, or charge an amount twice.
  document.addEventListener("click", (event) => {
    const button = event.target.closest("button, input");
    if (event.detail > 1 && button?.type === "submit" && button.form?.matches("[method=post]")) event.preventDefault();
  });
})();
