// Checks a folder of any size in several requests, and joins the results. `flowctl check` has the same rules.
(() => {
  const SUFFIX = /\.(bpmn|dmn|form|cmmn|(bpmn20|dmn11|cmmn10|cmmn11)\.xml)$/i;
  // Even a busy cluster reads this much within a request's time.
  const BATCH_BYTES = 2 ** 20;
  const BATCH_FILES = 50;
  const STATES = { refused: ["stops", "Refused"], warnings: ["waits", "Warnings"], ready: ["done", "Ready"] };
  const form = document.getElementById("report");
  const refusal = document.getElementById("refusal");
  const summary = document.getElementById("report-summary");
  const download = document.getElementById("report-download");
  const list = document.getElementById("report-files");
  let chosen = [];
  let running;

  const pathOf = (file) => file.webkitRelativePath || file.name;

  const split = (files) => {
    const batches = [];
    let room = -1;
    for (const file of files) {
      if (file.size > room || batches.at(-1).length === BATCH_FILES) {
        batches.push([]);
        room = BATCH_BYTES;
      }
      batches.at(-1).push(file);
      room -= file.size;
    }
    return batches;
  };

  const checkBatch = async (batch, signal) => {
    const body = new FormData(form);
    // A request's names must be short and differ. Only their endings matter.
    batch.forEach((file, index) => body.append("files", file, `${index}${file.name.match(SUFFIX)?.[0] ?? ""}`));
    const response = await fetch(location.pathname, { method: "POST", body, signal }).catch(() => {
      throw new Error("Flowplane is unreachable, or a file has changed. Choose the files again.");
    });
    const answer = await response.json().catch(() => ({}));
    signal.throwIfAborted();
    if (!answer.files) throw new Error(answer.detail ?? "Reload the page, and choose the files again.");
    return answer.files;
  };

  // Adds the problems that only all files together show.
  const followLinks = (files) => {
    const owners = new Map();
    for (const file of files) {
      for (const name of file.links.defines) {
        const [kind, id] = name.split(/:(.*)/s);
        if (!owners.has(name)) {
          owners.set(name, file.name);
        } else if (kind !== "tagged") {
          const message = `The ${kind} '${id}' is also in ${owners.get(name)}: deploy only one, or change an id.`;
          file.warnings.push({ element_id: "", code: "DUPLICATE_ID", message });
        }
      }
    }
    for (const file of files) {
      for (const need of file.links.needs) {
        if (!owners.has(need.name)) file[need.is_error ? "errors" : "warnings"].push(need.problem);
      }
    }
  };

  const describe = ({ name, errors, warnings }) => {
    let status = "ready";
    if (errors.length) status = "refused";
    else if (warnings.length) status = "warnings";
    return { name, status, errors, warnings };
  };

  const makeReport = async (signal) => {
    const visible = chosen.filter((file) => !pathOf(file).includes("/.")).sort((a, b) => (pathOf(a) < pathOf(b) ? -1 : 1));
    const isModel = (file) => !file.webkitRelativePath || SUFFIX.test(file.name);
    const isTooLarge = (file) => file.size > form.dataset.maxBytes;
    const models = visible.filter(isModel);
    if (!models.length) throw new Error("The folder has no BPMN, DMN or form file.");
    const skipped = visible.filter((file) => !isModel(file)).map((file) => ({ name: pathOf(file), reason: "not named like a model" }));
    const checked = new Map();
    let done = 0;
    for (const batch of split(models.filter((file) => !isTooLarge(file)))) {
      summary.textContent = `Checked ${done} of ${models.length}…`;
      for (const [index, file] of (await checkBatch(batch, signal)).entries()) {
        const identity = file.links.sha256 + batch[index].name;
        file.name = pathOf(batch[index]);
        if (checked.has(identity)) skipped.push({ name: file.name, reason: `a copy of ${checked.get(identity).name}` });
        else checked.set(identity, file);
      }
      done += batch.length;
    }
    const files = [...checked.values()];
    followLinks(files);
    const errors = [{ element_id: "", code: "INVALID", message: "The file is larger than 4 MiB: split the model." }];
    files.push(...models.filter(isTooLarge).map((file) => ({ name: pathOf(file), errors, warnings: [] })));
    return { files: files.map(describe), skipped };
  };

  const add = (parent, tag, className = "", textContent = "") => parent.appendChild(Object.assign(document.createElement(tag), { className, textContent }));

  const showFile = (file) => {
    const [mark, label] = STATES[file.status];
    const details = add(list, "details");
    details.open = file.status === "refused";
    const title = add(details, "summary");
    add(title, "span", `state ${mark}`, label);
    add(title, "bdi", "mono", file.name);
    for (const { message } of file.errors) add(details, "p", "note stops", `Error: ${message}`);
    for (const { message } of file.warnings) add(details, "p", "note waits", `Warning: ${message}`);
    if (file.status === "ready") add(details, "p", "quiet", "This file can be deployed as it is.");
  };

  const show = (report) => {
    const groups = Object.keys(STATES).map((status) => report.files.filter((file) => file.status === status));
    const [refused, warned, ready] = groups.map((group) => group.length);
    summary.textContent = `${refused} refused, ${warned} with warnings, ${ready} ready.`;
    groups.flat().forEach(showFile);
    if (report.skipped.length) add(list, "p", "quiet under", `Skipped copies and other files: ${report.skipped.length}. The download lists them.`);
    URL.revokeObjectURL(download.href);
    download.href = URL.createObjectURL(new Blob([JSON.stringify(report, null, 2)], { type: "application/json" }));
    download.hidden = false;
  };

  const check = async () => {
    for (const input of form.querySelectorAll("[type=file]")) {
      if (input.files.length) chosen = [...input.files];
      // The same folder can then be chosen again, after its files were corrected.
      input.value = "";
    }
    if (!chosen.length) return;
    running?.abort();
    running = new AbortController();
    const { signal } = running;
    refusal.hidden = true;
    download.hidden = true;
    list.replaceChildren();
    try {
      show(await makeReport(signal));
    } catch (error) {
      if (signal.aborted) return;
      summary.textContent = "";
      refusal.textContent = `There is no report. ${error.message}`;
      refusal.hidden = false;
    }
  };

  form.addEventListener("change", check);
  form.addEventListener("submit", (event) => event.preventDefault());
  // Files may have been chosen before this script has arrived.
  check();
})();
