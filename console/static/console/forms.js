// Connects a form's frame to the HTML form around it, and keeps what was typed in this tab until that is accepted.
(() => {
  const host = document.getElementById("model-form");
  if (!host) return;
  const { schema, variables, listRevisions, documents, session } = host.dataset;
  const INVALID = "Correct the marked fields.";
  const TOO_EARLY = "Nothing was submitted, because the form had not loaded yet. Check it, and then try again.";
  const MAX_FILE_BYTES = 10 * 1024 * 1024;
  const [frame, note] = [host.querySelector("iframe"), host.querySelector("[role=alert]")];
  const form = host.closest("form");
  const root = document.documentElement;
  const isReadOnly = "readOnly" in host.dataset;
  const draftName = `typed:${host.dataset.draft}`;
  const texts = [...form.querySelectorAll("textarea, input[type=text]")];
  const tell = (type, content) => frame?.contentWindow.postMessage({ type, ...content }, "*");
  const tellTheme = () => tell("theme", { theme: root.dataset.theme });

  const say = (text, needsSignIn = false) => {
    note.hidden = !text;
    note.querySelector("span").textContent = text;
    note.querySelector("a").hidden = !needsSignIn;
  };

  let draft = {};
  let isKept = true;
  const keep = (changes) => {
    try {
      draft = changes && { ...JSON.parse(sessionStorage.getItem(draftName)), ...changes };
      if (draft) sessionStorage.setItem(draftName, JSON.stringify(draft));
      else sessionStorage.removeItem(draftName);
      isKept = true;
    } catch {
      isKept = !changes;
    }
  };
  keep("ended" in host.dataset ? null : {});
  for (const input of texts) {
    input.value = draft?.[input.name] ?? input.value;
    input.addEventListener("input", () => keep({ [input.name]: input.value }));
  }
  // One key opens another task, and nothing keeps a comment that has not been added.
  const hasNewComment = () => Boolean(document.getElementById("new-comment")?.value.trim());
  addEventListener("beforeunload", (event) => (isKept && !hasNewComment()) || event.preventDefault());

  // What was typed stays on the page, so that it can be copied.
  let hasEnded = false;
  const showEnd = () => {
    hasEnded = true;
    keep(null);
    for (const part of document.querySelectorAll("[data-while-open]")) part.remove();
    for (const part of document.querySelectorAll("[data-after-end]")) part.hidden = false;
  };
  const otherTabs = form.querySelector("[data-after-end]") && new BroadcastChannel(draftName);
  otherTabs?.addEventListener("message", () => {
    showEnd();
    say("You have completed this task in another tab. The entries on this page were not submitted.");
  });

  class Refusal extends Error {}
  class SignedOut extends Refusal {}
  const explain = (error) => say(
    error instanceof Refusal ? error.message : "Flowplane is not responding. Your entries are kept. Try again.",
    error instanceof SignedOut,
  );

  // The page stays as it is until the server accepts, so that chosen files outlast a refusal too.
  const request = async (url, options) => {
    const response = await fetch(url, { redirect: "manual", headers: { "Form-Script": "1" }, ...options });
    if (response.type === "opaqueredirect") throw new SignedOut("Your session has ended. Your entries are kept.");
    if (response.ok) return response;
    const { problem, has_ended: isOver } = await response.json().catch(() => ({}));
    if (isOver) showEnd();
    throw new Refusal(problem ?? `The request has failed with the HTTP status ${response.status}. Your entries are kept.`);
  };

  // A sign-in in another tab has changed the token.
  const post = async (url, body) => {
    const { token, user } = await (await request(session)).json();
    if (user !== host.dataset.user) throw new Refusal("This browser is now signed in to a different account. Reload the page.");
    body.set("csrfmiddlewaretoken", token);
    return (await request(url, { method: "POST", body })).json();
  };

  let isSending = false;
  // A form's own submit button does the same as the last one pressed, or else as the main one.
  let pressed = form.querySelector("button.main");
  const send = async (json) => {
    if (isSending || isReadOnly || hasEnded) return;
    isSending = true;
    const body = new FormData(form);
    if (pressed?.name === "open_next") body.set("open_next", "");
    if (json) body.set("form_data", json);
    try {
      const { next } = await post(form.getAttribute("action") ?? location.href, body);
      keep(null);
      otherTabs?.postMessage("completed");
      location.assign(next);
    } catch (error) {
      isSending = false;
      explain(error);
    }
  };

  addEventListener("pageshow", ({ persisted }) => persisted && isSending && location.reload());
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (hasNewComment()) {
      say("Your comment has not been added yet. Add it or delete its text, and then complete the task.");
      return;
    }
    pressed = event.submitter;
    if (!frame || event.submitter?.name === "without_form") send();
    else if ("shown" in host.dataset) tell("submit");
    else if (note.hidden) say(TOO_EARLY);
  });

  // Resolves to what a draft would lack, after the frame has uploaded the chosen files and reported its entries.
  const collect = (isLeaving) => new Promise((resolve) => {
    if (!("shown" in host.dataset)) return resolve("");
    handlers.set("collected", ({ omitted }) => resolve(omitted));
    return tell("collect", { isLeaving });
  });
  const drafts = createFormDrafts({ host, kept: draft, keep, post, collect, explain, isClosed: () => isSending || hasEnded });

  const handlers = new Map(Object.entries({
    ready() {
      tellTheme();
      tell("show", { schema, variables, listRevisions, isReadOnly, draft: drafts.read() });
    },
    shown({ lacksList }) {
      host.dataset.shown = "";
      if (lacksList) say("A list has changed meanwhile, so your entries in it are left out. Enter them again.");
      drafts.saveSoon();
    },
    failed: ({ reason }) => say(`This form has an error: ${reason}. Ask the form’s author to correct it.`),
    resized({ height }) { frame.height = Math.min(height, 100_000); },
    checked: ({ omitted }) => drafts.noteOmission(omitted),
    changed: (message) => isReadOnly || !draft || drafts.change(message.draft),
    invalid: () => say(INVALID),
    valid: () => note.textContent.startsWith(INVALID) && say(""),
    submitted({ json }) {
      if (hasEnded) return;
      say("");
      send(json);
    },
    download: async ({ id }) => (await request(`${documents}?${new URLSearchParams({ id })}`)).blob(),
    async upload({ file }) {
      if (file.size > MAX_FILE_BYTES) throw new Refusal(`“${file.name}” is larger than 10 MB. Choose a smaller file.`);
      say(`Uploading “${file.name}”…`);
      const body = new FormData();
      body.set("file", file);
      const { reference } = await post(documents, body);
      say("");
      return reference;
    },
  }));

  addEventListener("message", async ({ source, data, ports: [port] }) => {
    if (!frame || source !== frame.contentWindow) return;
    try {
      const result = await handlers.get(data.type)?.(data);
      port?.postMessage(result);
    } catch (error) {
      explain(error);
      port?.postMessage(null);
    }
  });
  new MutationObserver(tellTheme).observe(root, { attributeFilter: ["data-theme"] });
  // Only now is there a listener for its first message.
  if (frame) frame.src = frame.dataset.src;
})();
