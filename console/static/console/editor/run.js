// Has the cluster play the model with a person's inputs, after each input and after each edit.
// The inputs are workflow state, so only this tab keeps them. The result is to be called after an edit.
window.connectTestRun = (library, writeRequest, isStored) => {
  const PAUSE_MS = 1000;
  const TIMEOUT_MS = 60_000;
  const MAX_ATTEMPTS = 4;
  const byId = (id) => document.getElementById(id);
  const [panel, trail, processChoice, draftsChoice] = ["side-run", "run-trail", "run-process", "run-drafts"].map(byId);

  // The address names the draft, from its first save on.
  const storageName = () => `test-run:${panel.dataset.user}:${location.pathname}${location.search}`;
  const recall = () => isStored() && JSON.parse(sessionStorage.getItem(storageName()));
  // Without `start`, the inputs wait for a new one.
  let run = recall() || { start: null, inputs: [] };
  let outcomes = [];
  let isStopped = false;
  let isOpen = false;
  const keep = () => {
    try {
      if (isStored() && (run.start || run.inputs.length)) sessionStorage.setItem(storageName(), JSON.stringify(run));
      else sessionStorage.removeItem(storageName());
    } catch {
      // The storage is full. The run goes on until the page is left, and an older one must not come back then.
      sessionStorage.removeItem(storageName());
    }
  };

  const listRunnable = () => library.listProcesses().filter((it) => it.isExecutable);
  const isInFile = (id) => library.listProcesses().some((it) => it.id === id);
  const findProcessId = () => (listRunnable().find((it) => it.id === run.process_id) ?? listRunnable()[0] ?? library.listProcesses()[0])?.id ?? "";
  const paintTokens = makeTokenPainter(library.modeler, isInFile);
  const report = (problem) => Object.assign(byId("run-problem"), { textContent: problem, hidden: !problem });

  class Refusal extends Error {}
  const explain = (error) => (error instanceof Refusal ? error.message : "Flowplane is not responding. Your inputs are kept. Try again.");

  // A cluster plays one run at a time, and is unavailable while it starts the process for that.
  const post = async (body) => {
    for (let attempt = 1; ; attempt += 1) {
      const response = await fetch(panel.dataset.run, { method: "POST", body, redirect: "manual", signal: AbortSignal.timeout(TIMEOUT_MS) });
      if (response.status !== 503 || attempt === MAX_ATTEMPTS) return response;
      await new Promise((resolve) => setTimeout(resolve, attempt * PAUSE_MS));
    }
  };
  const play = async (wanted) => {
    const body = await writeRequest();
    body.set("run", new Blob([JSON.stringify({ ...wanted, process_id: findProcessId() })]), "run");
    const response = await post(body);
    if (response.type === "opaqueredirect") throw new Refusal("Your session has ended. Sign in in a new tab, and then try again.");
    const result = await response.json().catch(() => ({}));
    if (!result.state) throw new Refusal(result.detail ?? `Flowplane responded with the status ${response.status}. Your inputs are kept.`);
    return result;
  };

  const showControls = () => {
    byId("editor-run").lastElementChild.textContent = isOpen && run.start ? "Run again" : "Run";
    byId("run-change-start").hidden = !run.start;
    byId("run-clear").hidden = !run.start && !run.inputs.length;
    byId("run-process-field").hidden = Boolean(run.start) || listRunnable().length < 2;
    processChoice.replaceChildren(...listRunnable().map((it) => new Option(it.name || it.id, it.id)));
    processChoice.value = findProcessId();
  };

  const showTrail = (html) => {
    if (trail.hidden === Boolean(html)) library.resize(() => { trail.hidden = !html; });
    const { content } = Object.assign(document.createElement("template"), { innerHTML: html });
    for (const part of [...content.children]) byId(part.id).replaceWith(part);
  };

  // Without a result, nothing may go on showing a run of an earlier model.
  const show = (result, options) => {
    const isShown = Boolean(result && run.start);
    outcomes = result?.inputs ?? [];
    isStopped = result?.state === "stopped";
    draftsChoice.checked = run.uses_drafts !== false;
    byId("run-drafts-field").hidden = draftsChoice.checked && !result?.has_drafts;
    byId("run-status").innerHTML = result?.status_html ?? "";
    byId("run-step-back").disabled = result?.state === "invalid";
    showControls();
    showTrail(isShown ? result.trail_html : "");
    cards.show(result?.cards_html ?? "");
    paintTokens(isShown && result.state !== "invalid" ? result : null, options);
  };

  const accept = (wanted, result, options) => {
    run = { ...wanted, started_at: wanted.start ? result.started_at : null };
    keep();
    report("");
    if (isOpen) show(result, options);
  };

  // One request at a time, because each builds on the inputs that the one before has left.
  let queue = Promise.resolve();
  const enqueue = (work) => (queue = queue.then(async () => {
    panel.ariaBusy = true;
    const problem = await work().catch(explain);
    panel.ariaBusy = false;
    return problem ?? "";
  }));

  // A second click would answer the next wait too, before the person has seen it.
  let isActing = false;
  const act = async (work) => {
    if (isActing) return "";
    isActing = true;
    const problem = await enqueue(work);
    isActing = false;
    const hasLostFocus = document.activeElement === document.body || !document.activeElement.checkVisibility();
    if (isOpen && hasLostFocus) cards.focus();
    return problem;
  };

  const replay = async (options) => {
    try {
      accept(run, await play(run), options);
    } catch (error) {
      show(null);
      report(explain(error));
    }
  };

  // These changes hold even if the cluster then refuses the run, because they are the way out of that.
  const change = (changeRun) => act(async () => {
    const takenBack = changeRun();
    keep();
    showSideTab("run");
    await replay({ follows: true });
    if (takenBack) cards.refill(takenBack);
  });

  const start = async (input) => {
    const wanted = { ...run, start: input };
    accept(wanted, await play(wanted), { follows: true });
  };

  const addInput = async (input) => {
    const added = runInputs.expand(input);
    let problem = "";
    for (const position of runInputs.listPositions(run.inputs, outcomes, added[0])) {
      const wanted = { ...run, inputs: run.inputs.toSpliced(position, 0, ...added) };
      const result = await play(wanted);
      const unplayed = result.inputs.slice(position, position + added.length).find((it) => it.outcome !== "played");
      // An input that leads into an endless loop has no outcome, but that is what the person has to see.
      if (!unplayed || result.state === "stopped") {
        accept(wanted, result, { follows: true });
        byId("run-inputs").children[position + added.length]?.scrollIntoView({ block: "nearest", container: "nearest" });
        return "";
      }
      problem = unplayed.message;
    }
    return problem;
  };

  const cards = makeRunCards({ ...library, findProcessId, isInFile }, (input) => act(() => (input.kind === "start" ? start(input) : addInput(input))));

  const takeBackStart = () => {
    const { start: former } = run;
    run.start = null;
    return former;
  };
  const stepBack = () => {
    // The input at which a run has reached a limit has no outcome, and follows the last one that was played.
    const lastPlayed = runInputs.findLastPlayed(outcomes);
    const index = isStopped && lastPlayed + 1 < run.inputs.length ? lastPlayed + 1 : lastPlayed;
    return index < 0 ? takeBackStart() : run.inputs.splice(index, 1)[0];
  };

  const clear = () => {
    run = { process_id: run.process_id, uses_drafts: run.uses_drafts, start: null, inputs: [] };
    cards.clear();
  };

  const open = () => {
    isOpen = true;
    if (!byId("run-status").textContent) byId("run-status").textContent = "Running…";
    return change(() => null);
  };

  byId("editor-run").addEventListener("click", () => {
    showSideTab("run");
    byId("side-run-tab").focus();
    open();
  });
  byId("side-run-tab").addEventListener("click", () => isOpen || open());
  byId("run-step-back").addEventListener("click", () => change(stepBack));
  byId("run-change-start").addEventListener("click", () => change(takeBackStart));
  byId("run-clear").addEventListener("click", () => change(clear));
  processChoice.addEventListener("change", () => {
    run.process_id = processChoice.value;
    enqueue(replay);
  });
  draftsChoice.addEventListener("change", () => {
    run.uses_drafts = draftsChoice.checked;
    enqueue(replay);
  });
  trail.addEventListener("click", ({ target }) => {
    const button = target.closest("[data-remove]");
    if (button) change(() => { run.inputs.splice(Number(button.dataset.remove), 1); });
  });
  byId("run-close").addEventListener("click", () => {
    isOpen = false;
    show(null);
    report("");
    showSideTab("properties");
    byId("editor-run").focus();
  });

  let timer = 0;
  const playAgain = () => {
    clearTimeout(timer);
    timer = setTimeout(() => isOpen && enqueue(replay), PAUSE_MS);
  };
  // Another tab may have changed a called model, and this tab's first save gives the draft its address.
  new BroadcastChannel("draft-saved").addEventListener("message", ({ data: fileUrl }) => (fileUrl === location.href ? keep() : playAgain()));
  byId("side-run-tab").disabled = false;
  return playAgain;
};
