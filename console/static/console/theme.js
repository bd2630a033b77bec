// Runs before the first paint. Applies the system's light or dark theme and marks JavaScript as enabled.
(() => {
  const root = document.documentElement;
  const dark = window.matchMedia("(prefers-color-scheme: dark)");
  const applyTheme = () => root.setAttribute("data-bs-theme", dark.matches ? "dark" : "light");
  root.classList.add("js");
  dark.addEventListener("change", applyTheme);
  applyTheme();
})();
