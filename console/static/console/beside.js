// Shows a list beside the page of one of its rows, and moves through a list with the keyboard.
// See console/workflows/beside.py. All that it remembers is workflow state, and stays in this tab.
(() => {
  const pane = document.getElementById("pane");
  const wideScreen = matchMedia("(min-width: 1101px)");
  const isPaneShown = () => pane !== null && !pane.hidden && wideScreen.matches;
  const listRows = () => [...document.querySelectorAll(pane ? "#pane [data-row]" : "main [data-row]")];

  const recall = (name) => JSON.parse(sessionStorage.getItem(`beside:${name}`));
  const take = (name) => {
    const value = recall(name);
    sessionStorage.removeItem(`beside:${name}`);
    return value;
  };
  const remember = (name, value) => {
    try {
      sessionStorage.setItem(`beside:${name}`, JSON.stringify(value));
    } catch {
      // The storage is full, so the next page asks for its list again.
    }
  };

  // One instance can have several rows, so `place` says which of them was opened.
  const markCurrent = (place) => {
    const rows = listRows();
    const current = [rows[place], ...rows].find((it) => it?.pathname === location.pathname);
    for (const row of rows) row.ariaCurrent = row === current ? "page" : null;
    if (!current) return null;
    const box = current.closest(".pane-rows");
    const top = current.offsetTop;
    if (top < box.scrollTop || top + current.offsetHeight > box.scrollTop + box.clientHeight) box.scrollTop = top - box.clientHeight / 2;
    return current;
  };

  // The list as the server has sent it, without what scripts and the reader have changed since.
  let html = "";
  pane?.addEventListener("htmx:after:swap", ({ detail }) => { html = detail.ctx.text; });

  const load = async (url) => {
    await htmx.ajax("GET", url, { source: pane, target: pane, headers: { "List-Pane": "1", "Request-Cause": "input" } });
    markCurrent();
    document.dispatchEvent(new Event("pane-filled"));
  };

  const fill = (carried) => {
    if (!isPaneShown() || pane.childElementCount) return;
    pane.parentElement.style.setProperty("--above", `${pane.parentElement.offsetTop}px`);
    if (carried?.path !== location.pathname) {
      load(pane.dataset.list);
      return;
    }
    pane.innerHTML = html = carried.html;
    document.dispatchEvent(new Event("pane-filled"));
    pane.querySelector(".pane-rows").scrollTop = carried.scrollTop;
    const current = markCurrent(carried.place);
    if (carried.hasFocus) current?.focus({ preventScroll: true });
  };

  // A detail's own links and actions lead back to it without naming its list.
  const restoreList = () => {
    const last = recall("selection");
    if (pane.dataset.list || last?.path !== location.pathname || !last.parameter) return;
    const address = new URL(location.href);
    address.searchParams.set("beside", last.parameter);
    history.replaceState(null, "", address);
    const back = document.getElementById("to-list");
    pane.dataset.list = back.querySelector("a").href = last.list;
    pane.hidden = back.hidden = false;
  };

  if (pane) {
    restoreList();
    const parameter = new URLSearchParams(location.search).get("beside");
    remember("selection", { path: location.pathname, list: pane.dataset.list, parameter });
    if (pane.dataset.list) remember("left", location.pathname);
    fill(take("rows"));
    wideScreen.addEventListener("change", () => fill());
  } else {
    // Back in the list, the keys continue at the row that was open.
    const left = take("left");
    const row = listRows().find((it) => it.pathname === left);
    if (row) addEventListener("load", () => row.focus());
  }

  // The rows go along to the next page, so that none of them moves, and the cluster does not search again.
  const carryRows = (link) => {
    const box = pane.querySelector(".pane-rows");
    const isRow = listRows().includes(link);
    const place = listRows().findIndex((it) => (isRow ? it === link : it.ariaCurrent));
    if (box) remember("rows", { path: link.pathname, html, scrollTop: box.scrollTop, place, hasFocus: isRow });
  };

  document.addEventListener("click", (event) => {
    const link = event.target.closest("a[href]");
    if (!link || !isPaneShown() || event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey) return;
    if (link.matches("[data-loads-pane]")) {
      event.preventDefault();
      load(link.href).then(() => pane.querySelector(".pane-title").focus());
    } else if (link.matches("#pane [data-row]")) {
      event.preventDefault();
      if (link.pathname === location.pathname) {
        markCurrent(listRows().indexOf(link));
        if (event.detail === 0) document.getElementById("content").focus();
        return;
      }
      carryRows(link);
      // Back leads to the list, however many of its rows were opened.
      location.replace(link.href);
    } else {
      // A step of a diagram is a link of SVG, which has no `pathname`.
      const address = new URL(link.getAttribute("href"), location.href);
      if (address.pathname === location.pathname && !address.hash) carryRows(address);
    }
  });

  const move = (step) => {
    const rows = listRows();
    const focused = rows.findIndex((it) => it.closest("tr, li").contains(document.activeElement));
    const place = focused < 0 ? rows.findIndex((it) => it.ariaCurrent) : focused;
    const row = rows[place < 0 ? 0 : place + step];
    row?.focus();
    if (pane && row && row.pathname !== location.pathname) row.click();
  };

  const close = () => (pane.querySelector(".pane-title") ?? document.querySelector("#to-list a")).click();

  const LETTERS = {
    j: () => move(1),
    k: () => move(-1),
    x: () => document.activeElement.closest("tr")?.querySelector("[form=selection]")?.click(),
    "/": () => document.getElementById("search-text")?.focus(),
  };

  // This listens before the others, which close their menu on Esc and would then seem not to have had one.
  document.addEventListener("keydown", (event) => {
    const { key, target } = event;
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open], .menu[open], .zoom.is-full")) return;
    if (target.matches("input:not([type=checkbox]), textarea, select") || target.isContentEditable) {
      if (key === "Escape" && target.id === "search-text") target.blur();
      return;
    }
    const step = { ArrowDown: 1, ArrowUp: -1 }[key];
    if (key === "Escape" && pane?.dataset.list) close();
    else if (step && listRows().includes(target)) move(step);
    else if (key in LETTERS && (listRows().length || key === "/") && !("noLetters" in document.documentElement.dataset)) LETTERS[key]();
    else return;
    event.preventDefault();
  }, { capture: true });
})();
