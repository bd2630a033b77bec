// Writes the numbers in a list of tasks as their forms do, also in a list that arrives beside a task.
(() => {
  const writeNumbers = () => {
    for (const it of document.querySelectorAll("[data-number]")) {
      it.textContent = formLocale.writeNumber(it.textContent);
      delete it.dataset.number;
    }
  };
  document.addEventListener("pane-filled", writeNumbers);
  writeNumbers();
})();
