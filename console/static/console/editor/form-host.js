// Shows a form in the frame that a task has, for somebody who only tries it. Nothing leaves the browser.
// `read` returns the schema and the variables. Each of `handlers` takes one type of the frame's messages.
// The result submits the form. A frame shows one form in its life.
window.hostForm = (() => {
  const hosts = new WeakMap();
  const listFrames = () => [...document.querySelectorAll("iframe")].filter((it) => hosts.has(it));
  const tell = (frame, type, content) => frame.contentWindow.postMessage({ type, ...content }, "*");
  const tellTheme = (frame) => tell(frame, "theme", { theme: document.documentElement.dataset.theme });

  addEventListener("message", async ({ source, data, ports: [port] }) => {
    const frame = listFrames().find((it) => it.contentWindow === source);
    const result = await hosts.get(frame)?.get(data.type)?.(data);
    port?.postMessage(result ?? null);
  });
  new MutationObserver(() => listFrames().forEach(tellTheme)).observe(document.documentElement, { attributeFilter: ["data-theme"] });

  return (frame, read, handlers) => {
    hosts.set(frame, new Map(Object.entries({
      async ready() {
        tellTheme(frame);
        tell(frame, "show", { ...await read(), isReadOnly: false });
      },
      resized({ height }) { frame.height = Math.min(height, 100_000); },
      ...handlers,
    })));
    return () => tell(frame, "submit");
  };
})();
