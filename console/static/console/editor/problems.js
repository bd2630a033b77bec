// Lets the cluster check the model after each change, lists its errors and warnings, and has the editor mark them.
window.watchProblems = (library, writeRequest) => {
  const panel = document.getElementById("editor-problems");
  const [summary, list] = panel.children;
  // An earlier engine also checks all running instances each time.
  const PAUSE_MS = "quick" in panel.dataset ? 1000 : 10_000;
  const RETRY_MS = 30_000;
  const TIMEOUT_MS = 60_000;
  const STATES = { error: "stops", warning: "waits" };

  const say = (state, textContent) => Object.assign(summary, { className: `state ${state}`, textContent });

  const makeRow = ({ severity, message, element_id: id }) => {
    const row = document.createElement("li");
    const word = Object.assign(document.createElement("span"), { className: `state ${STATES[severity]}`, textContent: severity });
    const reveal = id && library.findElement?.(id, message);
    const text = Object.assign(document.createElement(reveal ? "button" : "span"), { textContent: message });
    if (reveal) text.addEventListener("click", reveal);
    row.append(word, text);
    return row;
  };

  const show = ({ problems, drafts }) => {
    const counts = Object.keys(STATES).flatMap((severity) => {
      const count = problems.filter((it) => it.severity === severity).length;
      return count ? [`${count} ${severity}${count > 1 ? "s" : ""}`] : [];
    });
    const included = drafts.length ? ` Its deployment includes these drafts: ${drafts.join(", ")}.` : "";
    say(STATES[problems[0]?.severity] ?? "done", `This model has ${counts.join(" and ") || "no errors"}.${included}`);
    list.replaceChildren(...problems.map(makeRow));
    library.mark?.(problems);
  };

  const ask = async () => {
    const options = { method: "POST", redirect: "manual", signal: AbortSignal.timeout(TIMEOUT_MS) };
    const response = await fetch(panel.dataset.check, { body: await writeRequest(), ...options });
    return response.json();
  };

  let timer = 0;
  let revision = 0;
  let queue = Promise.resolve();
  const check = async (checked) => {
    if (checked !== revision) return;
    const answer = await ask().catch(() => ({}));
    if (checked !== revision) return;
    if (answer.problems) return show(answer);
    show({ problems: [], drafts: [] });
    say("waits", `The model could not be checked. ${answer.detail ?? ""}`);
    if (!document.hidden) schedule(RETRY_MS);
  };
  const schedule = (delay) => {
    const checked = ++revision;
    clearTimeout(timer);
    timer = setTimeout(() => { queue = queue.then(() => check(checked)); }, delay);
  };
  const checkAgain = () => {
    say("", "Checking…");
    schedule(PAUSE_MS);
  };

  // A called model may have changed in another tab.
  document.addEventListener("visibilitychange", () => document.hidden || checkAgain());
  panel.hidden = false;
  schedule(0);
  return checkAgain;
};
