// Saves the editor's work as a draft in the cluster, and sends it to the deployment's preview.
(async () => {
  // Each save replicates the whole file, so only the first one comes at once.
  const FIRST_SAVE_MS = 2000;
  const SAVE_EVERY_MS = 30_000;
  const TIMEOUT_MS = 60_000;
  // A browser finishes only small requests after their page has closed.
  const MAX_KEEPALIVE_BYTES = 60_000;

  const byId = (id) => document.getElementById(id);
  const [form, nameField, state, frame] = ["editor-actions", "draft-name", "draft-state", "editor"].map(byId);
  const draft = JSON.parse(byId("opened-draft").textContent);
  const original = Uint8Array.from(atob(draft.content_base64), (letter) => letter.charCodeAt(0));
  let library = null;
  let isEdited = false;
  let [changeCount, savedCount, triedAt, timer] = [0, 0, 0, 0];
  const isUnsaved = () => changeCount !== savedCount;

  const decode = (bytes) => {
    const start = new TextDecoder("latin1").decode(bytes.subarray(0, 200));
    const wide = /^(ÿþ|.\0)/.test(start) ? "utf-16le" : /^(þÿ|\0)/.test(start) ? "utf-16be" : "";
    const declared = start.match(/^\s*<\?xml[^>]*encoding\s*=\s*["'](?!utf-16)([\w-]+)/i)?.[1];
    return new TextDecoder(wide || declared || "utf-8", { fatal: true }).decode(bytes).replace(/^\s*<\?xml\s[^>]*>/, "");
  };

  const nameOf = () => nameField.value.trim() || draft.name;
  // Writing formats a file differently, which would make an untouched model a new version.
  const writeFile = async () => new File([isEdited ? await library.write() : original], `${nameOf()}.${draft.file_type}`);
  const makeId = () => crypto.getRandomValues(new BigUint64Array(1))[0].toString(36);
  // Signing in again replaces the token.
  const readToken = () => document.cookie.match(`(?:^|; )${form.dataset.csrfCookie}=([^;]*)`)?.[1] ?? "";
  const report = (problem) => Object.assign(byId("editor-problem"), { textContent: problem, hidden: !problem });

  const post = (file) => {
    const body = new FormData();
    const fields = { csrfmiddlewaretoken: readToken(), name: nameOf(), file_type: draft.file_type, etag: draft.etag ?? "" };
    for (const [name, value] of Object.entries(fields)) body.set(name, value);
    for (const name of ["base_sha256", "base_version"]) body.set(name, draft[name] ?? "");
    body.set("file", file, "draft");
    const options = { redirect: "manual", keepalive: file.size < MAX_KEEPALIVE_BYTES, signal: AbortSignal.timeout(TIMEOUT_MS) };
    return fetch(`${form.dataset.drafts}/${(draft.id ??= makeId())}/save`, { method: "POST", body, ...options });
  };

  const otherTabs = new BroadcastChannel("draft-saved");
  let copyCount = 0;
  const store = async () => {
    const [count, file] = [changeCount, await writeFile()];
    let response = await post(file);
    if (response.status === 412) {
      [draft.id, draft.etag, copyCount] = [null, null, copyCount + 1];
      nameField.value = `${nameOf().slice(0, nameField.maxLength - 7)} (copy)`;
      lastName = nameOf();
      response = await post(file);
    }
    const answer = await response.json().catch(() => ({}));
    byId("editor-signed-out").hidden = response.type !== "opaqueredirect" && readToken() !== "";
    if (!byId("editor-signed-out").hidden) return;
    if (!answer.etag) throw new Error(answer.detail ?? `Flowplane responded with the status ${response.status}.`);
    [draft.etag, savedCount] = [answer.etag, count];
    byId("editor-copied").hidden = !copyCount;
    history.replaceState(null, "", `?draft=${draft.id}`);
    otherTabs.postMessage(location.href);
  };

  const schedule = () => {
    timer ||= setTimeout(save, Math.max(FIRST_SAVE_MS, triedAt + SAVE_EVERY_MS - Date.now()));
  };

  // One at a time, because each needs the ETag of the one before.
  let queue = Promise.resolve();
  const save = () => (queue = queue.then(async () => {
    timer = clearTimeout(timer);
    if (!isUnsaved()) return;
    [state.textContent, triedAt] = ["Saving…", Date.now()];
    try {
      await store();
      report("");
    } catch (error) {
      const reason = error.name === "Error" ? error.message : "Flowplane is not responding.";
      report(`The draft was not saved. ${reason} Your changes are still on this page, and you can download them.`);
    }
    state.textContent = isUnsaved() ? "Unsaved changes" : "Draft saved";
    if (isUnsaved()) schedule();
  }));

  const noteChange = () => {
    // A poll that meets an expired session would reload the page.
    document.body.toggleAttribute("data-paused", true);
    changeCount += 1;
    state.textContent = "Unsaved changes";
    schedule();
  };
  let lastName = draft.name;
  const passOnName = () => {
    if (!library || lastName === nameOf()) return;
    library.rename(lastName, nameOf());
    lastName = nameOf();
  };
  const finishTyping = () => {
    library?.openLabel()?.complete();
    passOnName();
  };

  const saveNow = () => {
    finishTyping();
    if (!draft.etag) changeCount += 1;
    save();
  };

  // Returns whether to go on. A save that has become a copy stops once, so that its note is seen.
  const saveBeforeLeaving = async () => {
    const before = copyCount;
    await save();
    return before === copyCount;
  };

  nameField.addEventListener("input", noteChange);
  nameField.addEventListener("change", passOnName);
  byId("editor-save").addEventListener("click", saveNow);
  byId("editor-run")?.addEventListener("click", finishTyping);
  for (const action of ["undo", "redo"]) byId(`editor-${action}`).addEventListener("click", () => library.commands()[action]());
  document.addEventListener("keydown", (event) => {
    if (!(event.ctrlKey || event.metaKey) || event.key !== "s") return;
    event.preventDefault();
    saveNow();
  }, true);

  byId("editor-download").addEventListener("click", async () => {
    finishTyping();
    const file = await writeFile();
    Object.assign(document.createElement("a"), { href: URL.createObjectURL(file), download: file.name }).click();
  });

  let isSubmitting = false;
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (isSubmitting) return;
    isSubmitting = true;
    finishTyping();
    const mayLeave = await saveBeforeLeaving();
    isSubmitting = false;
    if (!mayLeave || !byId("editor-signed-out").hidden) return;
    const files = new DataTransfer();
    files.items.add(await writeFile());
    form.elements.files.files = files.files;
    form.elements.csrfmiddlewaretoken.value = readToken();
    form.elements.draft.value = draft.etag && !isUnsaved() ? draft.id : "";
    // What cannot be saved can still be deployed, but this page has to stay.
    form.target = isUnsaved() ? "_blank" : "";
    form.submit();
  });

  document.addEventListener("click", async (event) => {
    const link = event.target.closest("a[href^='/']:not([target])");
    if (!link || event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey) return;
    finishTyping();
    if (!isUnsaved()) return;
    event.preventDefault();
    if (await saveBeforeLeaving()) location.assign(link.href);
  });
  document.addEventListener("visibilitychange", save);
  addEventListener("online", save);
  addEventListener("beforeunload", (event) => {
    finishTyping();
    if (!isUnsaved()) return;
    event.preventDefault();
    save();
  });

  const writeCheck = async () => {
    const body = new FormData();
    body.set("csrfmiddlewaretoken", readToken());
    body.set("files", await writeFile());
    return body;
  };
  let checkAgain = null;
  let playAgain = null;
  otherTabs.addEventListener("message", () => document.hidden || checkAgain?.());
  const onChange = () => {
    isEdited = true;
    noteChange();
    checkAgain?.();
    playAgain?.();
  };
  try {
    const text = decode(original);
    const marked = draft.is_camunda7 ? readDialect(text).markAsCamunda7() : text;
    library = await editorLibraries[draft.file_type](marked, onChange, draft);
    isEdited ||= marked !== text;
    checkAgain = watchProblems(library, writeCheck);
    if (draft.file_type === "bpmn") playAgain = connectTestRun(library, writeCheck, () => Boolean(draft.id || draft.version));
    if (library.product) Object.assign(byId("editor-dialect"), { hidden: false, textContent: `${library.product} model` });
    for (const button of form.querySelectorAll("button")) button.disabled = false;
    byId("editor-warnings").hidden = !library.warnings?.length;
    byId("editor-warnings").lastElementChild.textContent = library.warnings?.map((it) => it.message).join("\n");
  } catch (error) {
    frame.hidden = true;
    report(`The editor cannot open this file, but you can download it. The editor reports: ${error.message}`);
  }
  frame.ariaBusy = false;
})();
