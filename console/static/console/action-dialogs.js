// Shows the page of a short action in a dialog, so that the reader keeps their place. Each also works as a page.
(() => {
  const ACTION = /\/view\/(repairs\/new\/(?!migrate)\w+|waits\/\d+\/[\w-]+|job-limit|release-(timers|backlogs)|(pause|resume)-process|cluster-variables\/(edit|delete))$/;
  const BATCH = /\/view\/repairs\/\d+$/;
  const POLL_MILLISECONDS = 1000;
  if (ACTION.test(location.pathname)) return;
  const make = (tag, properties) => Object.assign(document.createElement(tag), properties);

  // Returns null for whatever is not a dialog's content, such as the way to the sign-in or a proxy's error page.
  const request = async (url, options) => {
    try {
      const response = await fetch(url, { headers: { "In-Dialog": "1" }, redirect: "manual", cache: "no-store", ...options });
      const next = response.headers.get("Next-Page");
      const html = await response.text();
      return next || (html.includes("<h1") && !html.includes("<html")) ? { next, html } : null;
    } catch {
      return null;
    }
  };

  const showDialog = (url, firstHtml) => {
    const dialog = make("dialog", { className: "action-dialog" });
    const closer = make("button", { className: "button bare", textContent: "Close", onclick: () => dialog.close() });
    const note = make("p", { className: "note waits", role: "alert", hidden: true });
    const content = make("div");
    let hasSent = false;
    let isSending = false;
    const warn = (textContent) => Object.assign(note, { textContent, hidden: false }).scrollIntoView();

    const fill = (html) => {
      content.innerHTML = html;
      note.hidden = true;
      dialog.ariaLabel = content.querySelector("h1").textContent;
      for (const link of content.querySelectorAll("a[href]")) link.href = new URL(link.getAttribute("href"), url);
    };
    const focusField = () => (content.querySelector("[aria-invalid=true]")
      ?? content.querySelector("input:not([type=hidden]), select, textarea") ?? closer).focus();

    const follow = async (batch, shown) => {
      const { html } = await request(batch) ?? {};
      if (!html) return location.assign(batch);
      if (html !== shown) fill(html);
      return content.querySelector("[data-unfinished]") && setTimeout(follow, POLL_MILLISECONDS, batch, html);
    };

    dialog.addEventListener("submit", async (event) => {
      if (event.target.getAttribute("method") !== "post") return;
      event.preventDefault();
      if (isSending) return;
      isSending = hasSent = true;
      const address = new URL(event.submitter?.getAttribute("formaction") ?? event.target.getAttribute("action") ?? "", url);
      const body = new URLSearchParams(new FormData(event.target, event.submitter));
      const answer = await request(address, { method: "POST", body });
      isSending = Boolean(answer?.next);
      if (!answer) {
        warn("Flowplane has not confirmed this, and your session may have ended. Close this dialog, and check the result.");
      } else if (BATCH.test(answer.next)) {
        content.role = "status";
        closer.focus();
        follow(answer.next);
      } else if (answer.next) {
        const isHere = answer.next.split("#")[0] === location.pathname + location.search;
        if (isHere) location.reload();
        else location.assign(answer.next);
      } else {
        fill(answer.html);
        focusField();
      }
    });
    // A page's way back is the plain link beside its main button.
    dialog.addEventListener("click", (event) => {
      if (!event.target.closest("button ~ a.button.bare")) return;
      event.preventDefault();
      dialog.close();
    });
    dialog.addEventListener("close", () => {
      dialog.remove();
      document.body.toggleAttribute("data-paused", false);
      if (!hasSent) return;
      document.getElementById("selection")?.reset();
      location.reload();
    });

    // The dialog returns the focus to where it was, which must not be inside a closed menu.
    for (const menu of document.querySelectorAll(".menu[open]")) {
      menu.open = false;
      menu.querySelector("summary").focus();
    }
    fill(firstHtml);
    dialog.append(closer, note, content);
    // Ahead of the page, its labels and lists of suggestions find their own elements if the page has the same ids.
    document.querySelector("main").before(dialog);
    document.body.toggleAttribute("data-paused", true);
    dialog.showModal();
    // The focus must not scroll past a warning.
    if (dialog.scrollHeight <= dialog.clientHeight) focusField();
  };

  let isOpening = false;
  const open = async (event, url) => {
    if (event.defaultPrevented || url.origin !== location.origin || !ACTION.test(url.pathname) || event.target.closest("dialog")) return;
    event.preventDefault();
    if (isOpening) return;
    isOpening = true;
    const answer = await request(url);
    isOpening = false;
    if (answer?.html) showDialog(url, answer.html);
    else location.assign(answer?.next ?? url);
  };

  document.addEventListener("click", (event) => {
    const link = event.target.closest("a[href^='/']");
    if (link && !event.ctrlKey && !event.metaKey && !event.shiftKey) open(event, new URL(link.getAttribute("href"), location.href));
  });
  document.querySelector("#selection:not([method=post])")?.addEventListener("submit", (event) => {
    const url = new URL(event.submitter.getAttribute("formaction") ?? event.target.action, location.href);
    url.search = new URLSearchParams(new FormData(event.target, event.submitter));
    open(event, url);
  });
})();
