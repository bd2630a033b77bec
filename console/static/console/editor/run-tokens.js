// Draws a test run's tokens on the editor's diagram. The result takes a run, or null to remove them.
window.makeTokenPainter = (modeler, isInFile) => {
  const [canvas, overlays, registry] = ["canvas", "overlays", "elementRegistry"].map((it) => modeler.get(it));
  let markers = [];

  const find = (processId, id) => (isInFile(processId) && registry.get(id)?.parent ? registry.get(id) : null);
  const mark = (element, marker) => {
    for (const part of [element, ...element.labels]) {
      canvas.addMarker(part, marker);
      markers.push([part.id, marker]);
    }
  };
  // Colour alone would not tell everybody.
  const addBadge = (element, className, textContent) => {
    const html = Object.assign(document.createElement("span"), { className: `editor-mark ${className}`, textContent });
    // The name of an event or a gateway is below it.
    const position = element.labels.length ? { top: -16, right: 8 } : { bottom: 8, left: -8 };
    overlays.add(element, "token", { position, scale: { min: 0.8 }, html });
  };

  const clear = () => {
    for (const [id, marker] of markers) if (registry.get(id)) canvas.removeMarker(id, marker);
    markers = [];
    overlays.remove({ type: "token" });
  };

  return (run, { follows = false } = {}) => {
    clear();
    canvas.getContainer().classList.toggle("has-tokens", Boolean(run));
    if (!run) return;
    for (const flow of run.flows) {
      const element = find(flow.process_id, flow.flow_id);
      if (element) mark(element, "run-passed");
    }
    const failed = new Set(run.incidents.map((it) => find(it.process_id, it.element_id)).filter(Boolean));
    for (const element of failed) {
      mark(element, "run-incident");
      addBadge(element, "is-error", "Incident");
    }
    const active = [];
    for (const visit of run.elements) {
      const element = find(visit.process_id, visit.element_id);
      if (!element || failed.has(element)) continue;
      mark(element, visit.active_count ? "run-active" : "run-passed");
      if (visit.active_count) {
        active.push(element);
        addBadge(element, "is-token", `● ${visit.active_count}`);
      } else if (visit.completed_count > 1) {
        addBadge(element, "is-count", `${visit.completed_count} ×`);
      } else if (visit.terminated_count) {
        addBadge(element, "is-count", "Interrupted");
      }
    }
    const newest = [...active, ...failed].findLast((it) => canvas.findRoot(it) === canvas.getRootElement());
    if (follows && newest) canvas.scrollToElement(newest, 40);
  };
};
