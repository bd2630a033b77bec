// Switches between the tabs at the side of the diagram.
window.showSideTab = (() => {
  const tabs = [...document.querySelectorAll(".editor-tabs [role=tab]")];

  const show = (name) => {
    for (const tab of tabs) {
      const isChosen = tab.id === `side-${name}-tab`;
      tab.ariaSelected = isChosen;
      tab.tabIndex = isChosen ? 0 : -1;
      document.getElementById(tab.getAttribute("aria-controls")).hidden = !isChosen;
    }
  };

  for (const [index, tab] of tabs.entries()) {
    tab.addEventListener("click", () => show(tab.dataset.name));
    tab.addEventListener("keydown", (event) => {
      const wanted = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: -1 }[event.key];
      if (wanted === undefined) return;
      event.preventDefault();
      const next = tabs.at(wanted % tabs.length);
      next.focus();
      next.click();
    });
  }
  return show;
})();
