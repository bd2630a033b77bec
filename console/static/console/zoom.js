// Zooms a diagram within its frame. Panning is scrolling, so the browser does it for touch, wheel and arrow keys.
(() => {
  const STEP = 1.4;
  const MAX_SCALE = 4;
  const KEYS = { "+": "in", "=": "in", "-": "out", 0: "fit", f: "full", F: "full" };

  // Each frame's view, by its name, because a refresh may replace the frame. A scale of 0 fits.
  let views = {};
  let fullName = "";
  const viewOf = (frame) => (views[frame.dataset.zoom] ??= { scale: 0, left: 0, top: 0 });
  const paneOf = (frame) => frame.querySelector(".zoom-pane");
  const drawingOf = (frame) => paneOf(frame).querySelector("svg");
  const frameAt = ({ target }) => target.closest?.(".zoom-pane")?.closest(".zoom");
  const scaleOf = (frame) => drawingOf(frame).getScreenCTM().a;
  const noteScroll = (frame) => Object.assign(viewOf(frame), { left: paneOf(frame).scrollLeft, top: paneOf(frame).scrollTop });

  const show = (frame) => {
    const { scale, left, top } = viewOf(frame);
    frame.classList.toggle("is-zoomed", scale > 0);
    frame.querySelector("[data-zoom-to=full]").ariaPressed = frame.classList.toggle("is-full", frame.dataset.zoom === fullName);
    frame.style.setProperty("--zoom-width", `${scale * drawingOf(frame).viewBox.baseVal.width}px`);
    paneOf(frame).scrollTo(left, top);
  };
  const showAll = () => document.querySelectorAll(".zoom").forEach(show);

  const middleOf = (element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return { x: x + width / 2, y: y + height / 2 };
  };

  // What was at the point `from` is at `to` afterwards, or else in the frame's middle.
  const zoom = (frame, factor, from, to) => {
    const [view, pane, drawing, pageTop] = [viewOf(frame), paneOf(frame), drawingOf(frame), scrollY];
    const point = new DOMPoint(from.x, from.y).matrixTransform(drawing.getScreenCTM().inverse());
    const wanted = Math.min(scaleOf(frame) * factor, MAX_SCALE);
    frame.classList.remove("is-zoomed");
    view.scale = wanted > scaleOf(frame) * 1.002 ? wanted : 0;
    show(frame);
    scrollTo({ top: pageTop, behavior: "instant" });
    const [now, goal] = [point.matrixTransform(drawing.getScreenCTM()), to ?? middleOf(pane)];
    pane.scrollBy(now.x - goal.x, now.y - goal.y);
    noteScroll(frame);
  };

  // The frame covers the page, because an iPhone has no full screen for elements, and a replaced element leaves it.
  const setFull = (name) => {
    fullName = name;
    showAll();
    if (name) document.documentElement.requestFullscreen?.().catch(() => {});
    else if (document.fullscreenElement) document.exitFullscreen();
  };

  const act = (frame, action) => {
    if (action === "full") return setFull(fullName ? "" : frame.dataset.zoom);
    // The first step goes to where the work is.
    const marks = viewOf(frame).scale ? [] : [".chosen", ".is-error", ".fault", ".pile", ".held"];
    const target = marks.map((selector) => frame.querySelector(selector)).find(Boolean) ?? paneOf(frame);
    zoom(frame, { in: STEP, out: 1 / STEP, fit: 0 }[action], middleOf(target));
  };

  document.addEventListener("fullscreenchange", () => fullName && !document.fullscreenElement && setFull(""));
  document.addEventListener("focusin", ({ target }) => fullName && !target.closest(".is-full") && setFull(""));
  document.addEventListener("scroll", (event) => frameAt(event) && noteScroll(frameAt(event)), true);

  document.addEventListener("keydown", (event) => {
    const frame = event.target.closest?.(".zoom");
    if (event.key === "Escape" && fullName) setFull("");
    if (!frame || !KEYS[event.key] || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    act(frame, KEYS[event.key]);
  });

  let drag = null;
  document.addEventListener("pointerdown", (event) => {
    const frame = event.pointerType === "mouse" && event.button === 0 && event.target.closest("svg") && frameAt(event);
    drag = frame && viewOf(frame).scale ? { frame, x: event.x, y: event.y, ...noteScroll(frame) } : null;
  });
  document.addEventListener("pointermove", ({ x, y, buttons }) => {
    if (!drag || buttons !== 1) return;
    drag.hasMoved ||= Math.hypot(x - drag.x, y - drag.y) > 4;
    paneOf(drag.frame).scrollTo(drag.left + drag.x - x, drag.top + drag.y - y);
  });
  document.addEventListener("dragstart", (event) => drag && event.preventDefault());

  document.addEventListener("click", (event) => {
    const button = event.target.closest("[data-zoom-to]");
    if (drag?.hasMoved && event.detail) {
      event.preventDefault();
      event.stopPropagation();
    } else if (button) act(button.closest(".zoom"), button.dataset.zoomTo);
    else if (fullName && event.target.closest("a")) setFull("");
    drag = null;
  }, true);
  document.addEventListener("dblclick", (event) => frameAt(event) && zoom(frameAt(event), 2, event, event));

  // The wheel alone scrolls the page. A touchpad's pinch arrives as the wheel with Ctrl.
  const onWheel = (event) => {
    if (!event.ctrlKey && !event.metaKey) return;
    event.preventDefault();
    zoom(frameAt(event), Math.exp(-Math.max(-30, Math.min(30, event.deltaY)) / 100), event, event);
  };

  let pinch = null;
  const onTouch = (event) => {
    const [[a, b], before] = [event.touches, pinch];
    const span = b && Math.hypot(a.clientX - b.clientX, a.clientY - b.clientY);
    pinch = span ? { x: (a.clientX + b.clientX) / 2, y: (a.clientY + b.clientY) / 2, span } : null;
    if (pinch && event.cancelable) event.preventDefault();
    if (pinch && before && event.type === "touchmove") zoom(frameAt(event), span / before.span, before, pinch);
  };

  // A gesture ends when the element under the fingers is replaced.
  document.addEventListener("part-replacing", (event) => {
    if (pinch) event.preventDefault();
  });

  const known = new WeakSet();
  const adopt = () => {
    for (const frame of document.querySelectorAll(".zoom")) {
      const pane = paneOf(frame);
      if (known.has(pane)) continue;
      known.add(pane);
      pane.addEventListener("wheel", onWheel, { passive: false });
      for (const it of ["start", "move", "end", "cancel"]) pane.addEventListener(`touch${it}`, onTouch, { passive: false });
      show(frame);
    }
  };

  // Choosing a step loads the same page again.
  try {
    const stored = JSON.parse(sessionStorage.getItem("zoom"));
    sessionStorage.removeItem("zoom");
    if (stored?.path === location.pathname) views = stored.views;
    addEventListener("pagehide", () => {
      if (Object.values(views).some((it) => it.scale)) sessionStorage.setItem("zoom", JSON.stringify({ path: location.pathname, views }));
    });
  } catch {
    // Without storage, each page begins with a diagram that fits.
  }
  new MutationObserver(adopt).observe(document.body, { childList: true, subtree: true });
  adopt();
})();
