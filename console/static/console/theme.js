// Runs before the first paint: applies the chosen theme, and tells the server the reader's time zone.
(() => {
  const root = document.documentElement;
  root.classList.add("js");
  try {
    root.dataset.theme = localStorage.getItem("theme") ?? "";
  } catch {
    // Without storage, the system's theme applies.
  }
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const isStored = () => document.cookie.split("; ").includes(`time_zone=${zone}`);
  const wasStored = isStored();
  document.cookie = `time_zone=${zone}; path=/; max-age=31536000; samesite=lax`;

  // The server wrote this page's times, charts and fields in the zone that it knew, so a new zone needs a new page.
  // A cookie that is refused, or that never reaches the server, must not make the page load for ever.
  const written = document.currentScript.dataset.zone;
  const hasTried = wasStored && performance.getEntriesByType("navigation")[0]?.type === "reload";
  if (written && written !== zone && isStored() && !hasTried) location.reload();
})();
