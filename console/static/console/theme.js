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
  document.cookie = `time_zone=${zone}; path=/; max-age=31536000; samesite=lax`;
})();
