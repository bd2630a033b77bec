// Keeps the status page current, and shows "unknown" once it is out of date. Its static copy has no server to do that.
(() => {
  let shown = "";
  // The server's clock minus the reader's, which may be wrong.
  let offset = 0;

  function expire() {
    if (Date.now() + offset < document.querySelector("main").dataset.expires * 1000) return;
    for (const element of document.querySelectorAll("[data-unknown]")) {
      element.className = "health unknown";
      element.textContent = element.dataset.unknown;
    }
  }

  async function refresh() {
    try {
      const response = await fetch(location.href, { cache: "no-cache", signal: AbortSignal.timeout(5000) });
      const text = await response.text();
      const main = new DOMParser().parseFromString(text, "text/html").querySelector("main[data-expires]");
      offset = Date.parse(response.headers.get("Date")) + response.headers.get("Age") * 1000 - Date.now() || 0;
      if (main && text !== shown) document.querySelector("main").replaceWith(main);
      shown = text;
    } catch {
      // The last page stays until it expires.
    }
    expire();
  }

  expire();
  // Either the page is old, or the reader's clock is ahead.
  if (document.querySelector("h1.unknown")) refresh();
  setInterval(refresh, 30000);
})();
