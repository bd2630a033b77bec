// Saves the unfinished entries of a task's form in its cluster. Until that has worked, the tab keeps them.
window.createFormDrafts = ({ host, kept, keep, post, collect, explain, isClosed }) => {
  const PAUSE_MILLISECONDS = 2000;
  const status = document.getElementById("draft-status");
  let { saved, revision } = host.dataset;
  // The tab's entries count unless the cluster has got others since, which this tab has neither loaded nor sent.
  // A draft keeps its revision, but not its text, when the cluster leaves out what no longer fits.
  const isNewer = kept?.form && (!saved || revision === kept.revision || saved === kept.sent);
  let entries = isNewer ? JSON.stringify(kept.form) : saved;
  if (kept) keep({ revision, form: isNewer ? kept.form : undefined });

  const isUnsaved = () => status && entries !== saved && !isClosed();
  const writeBody = () => {
    keep({ sent: entries });
    return new URLSearchParams({ form_data: entries, revision });
  };

  let isPartial = false;
  const showSaved = (omitted) => {
    const lacking = isPartial ? "a list that has changed meanwhile. Load the form again." : omitted;
    status.textContent = lacking ? `Entries saved, except for ${lacking}` : "Entries saved";
  };
  const noteOmission = (omitted) => {
    if (status?.textContent.startsWith("Entries saved") && !status.textContent.endsWith("a file")) showSaved(omitted);
  };

  // Returns whether the cluster has everything that the form shows.
  const send = async (isLeaving) => {
    if (!isLeaving && !isUnsaved()) return true;
    try {
      const omitted = await collect(isLeaving);
      if (isUnsaved()) {
        const sent = entries;
        ({ revision, is_partial: isPartial } = await post(status.dataset.address, writeBody()));
        saved = sent;
      }
      if (isClosed()) return true;
      keep(entries === saved ? { revision, form: undefined } : { revision });
      if (entries === saved) showSaved(omitted);
      return !omitted && !isPartial;
    } catch (error) {
      if (isClosed()) return true;
      status.textContent = "Entries not saved";
      explain(error);
      return false;
    }
  };
  // Each request needs the revision that the one before it has made.
  let saving = Promise.resolve();
  const save = (isLeaving) => (saving = saving.then(() => send(isLeaving)));

  // Looking at an unassigned task must leave nothing in it, so only the assignee's entries are saved unasked.
  const isAutomatic = status && "automatic" in status.dataset;
  let timer;
  const saveSoon = () => {
    clearTimeout(timer);
    if (isAutomatic) timer = setTimeout(save, PAUSE_MILLISECONDS);
  };
  addEventListener("pagehide", () => {
    if (!isAutomatic || !isUnsaved()) return;
    const body = writeBody();
    body.set("csrfmiddlewaretoken", host.closest("form").elements.csrfmiddlewaretoken.value);
    navigator.sendBeacon(status.dataset.address, body);
  });

  // A second click goes on without the entries, so that a task whose entries cannot be saved can still be handed over.
  let attempted;
  let isWaiting = false;
  document.addEventListener("click", async (event) => {
    const control = event.target.closest("a, button");
    const staysHere = event.ctrlKey || event.metaKey || event.shiftKey || control?.closest(".files");
    if (!status || staysHere || !control?.closest("[data-saves-first]") || attempted === entries) return;
    event.preventDefault();
    if (isWaiting) return;
    isWaiting = true;
    const isSaved = await save(true);
    isWaiting = false;
    attempted = entries;
    if (isSaved) control.click();
    else status.scrollIntoView({ block: "center" });
    // "Save for later" never leaves without the entries.
    if (isSaved || control.matches("[data-saves-first]")) attempted = undefined;
  });
  document.getElementById("discard-draft")?.addEventListener("submit", ({ target }) => {
    target.elements.revision.value = revision;
    entries = saved;
    keep(null);
  });

  const change = (form) => {
    entries = JSON.stringify(form);
    keep({ form });
    if (status) status.textContent = "";
    saveSoon();
  };
  return { change, noteOmission, saveSoon, read: () => entries };
};
