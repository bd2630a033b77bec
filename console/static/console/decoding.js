// Decodes an instance's variables in the browser: with keys that stay in this tab, or through the reader's own endpoint.
// Nothing here is sent to Flowplane, and nothing decoded is put into a form.
(() => {
  const panel = document.getElementById("decoding");
  if (!panel) return;
  const [input, status, forget] = ["key", "status", "forget"].map((part) => document.getElementById(`decoding-${part}`));
  const { endpoint, storage } = panel.dataset;

  const KEY_BYTES = 32;
  const ENDPOINT_TIMEOUT_MILLISECONDS = 10_000;
  // A JSON string that is a compact JWE with an empty encrypted key, as `dir` has: header, IV, ciphertext and tag.
  const ENVELOPE = /(?<!\\)"(e[\w-]{20,})\.\.([\w-]+)\.([\w-]*)\.([\w-]+)"/g;

  const fromBase64 = (text) => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (it) => it.charCodeAt(0));
  const fromHex = (text) => Uint8Array.from(text.match(/../g), (pair) => parseInt(pair, 16));
  const toText = (bytes) => new TextDecoder().decode(bytes);

  const parseKey = (typed) => {
    const text = typed.startsWith("{") ? JSON.parse(typed).k : typed.replace(/[\s"']/g, "");
    const hex = text.replace(/^0x|:/gi, "");
    return /^([0-9a-f]{2})+$/i.test(hex) ? fromHex(hex) : fromBase64(text);
  };

  const readKeys = () => JSON.parse(sessionStorage.getItem(storage) ?? "[]").map((bytes) => Uint8Array.from(bytes));

  const readHeader = (encoded) => {
    try {
      return JSON.parse(toText(fromBase64(encoded))) ?? {};
    } catch {
      return {};
    }
  };

  const decrypt = async ([, header, iv, ciphertext, tag], bytes) => {
    const key = await crypto.subtle.importKey("raw", bytes, "AES-GCM", false, ["decrypt"]);
    const algorithm = { name: "AES-GCM", iv: fromBase64(iv), additionalData: new TextEncoder().encode(header) };
    return toText(await crypto.subtle.decrypt(algorithm, key, Uint8Array.from([...fromBase64(ciphertext), ...fromBase64(tag)])));
  };

  // An outcome has the decoded `text`, or a `problem`, or neither if the value is not encrypted.
  const openEnvelope = async (envelope, keys) => {
    const { alg, enc, zip, kid } = readHeader(envelope[1]);
    if (!enc) return { text: envelope[0] };
    if (alg !== "dir" || enc !== "A256GCM" || zip) {
      return { problem: "The console decrypts only uncompressed values with the algorithm “dir” and the encryption “A256GCM”. Use a decoding endpoint for this value." };
    }
    const needed = kid ? `the key “${kid}”` : "a key without an ID";
    if (!keys.length) return { problem: `This value is encrypted with ${needed}.` };
    return Promise.any(keys.map((key) => decrypt(envelope, key))).then(
      (text) => ({ text }),
      () => ({ problem: `Your key cannot decrypt this value. The value needs ${needed}, or is damaged.` }),
    );
  };

  // The envelopes are replaced within the JSON text, because parsing it would round long numbers.
  const decodeWithKeys = async (value, keys) => {
    const opened = await Promise.all([...value.matchAll(ENVELOPE)].map((envelope) => openEnvelope(envelope, keys)));
    const failure = opened.find((outcome) => outcome.problem);
    if (failure) return failure;
    const text = value.replace(ENVELOPE, () => opened.shift().text);
    return text === value ? {} : { text };
  };

  const askEndpoint = async (variables) => {
    const response = await fetch(endpoint, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ variables }),
      credentials: "include",
      redirect: "error",
      signal: AbortSignal.timeout(ENDPOINT_TIMEOUT_MILLISECONDS),
    }).catch(() => {
      throw new Error(`The decoding endpoint is not responding. Check that it is running, and that its CORS settings allow the origin ${location.origin}.`);
    });
    if (!response.ok) throw new Error(`The decoding endpoint responded with the HTTP status ${response.status}.`);
    const values = (await response.json().catch(() => null))?.values;
    const isValid = Array.isArray(values) && values.length === variables.length && values.every((it) => it === null || typeof it === "string");
    if (!isValid) throw new Error("The decoding endpoint’s response must have the list “values”, with a string or null for each variable.");
    return values;
  };

  // A refresh replaces the rows, so outcomes are remembered by name and value. They last as long as the page.
  const outcomes = new Map();
  const rows = () => [...document.querySelectorAll("[data-name]:has(> .decoded)")];
  const variableOf = (row) => ({ name: row.dataset.name, value: row.querySelector("details > pre, code").textContent });
  const idOf = (variable) => JSON.stringify(variable);

  const element = (tag, className, textContent) => Object.assign(document.createElement(tag), { className, textContent });

  const show = () => {
    for (const row of rows()) {
      const { text, problem } = outcomes.get(idOf(variableOf(row))) ?? {};
      const parts = problem ? [element("p", "state waits small", problem)] : [];
      if (text !== undefined) parts.push(element("p", "quiet small", "Decoded in this browser"), element("pre", "", text));
      const slot = row.querySelector(".decoded");
      // Equal text stays, and with it the reader's selection.
      if (slot.textContent !== parts.map((part) => part.textContent).join("")) slot.replaceChildren(...parts);
    }
  };

  const say = (text) => {
    if (status.textContent !== text) status.textContent = text;
  };

  const decodeNewValues = async () => {
    const keys = readKeys();
    const fresh = rows().map(variableOf).filter((it) => !outcomes.get(idOf(it))?.isFinal);
    for (const it of fresh) {
      const outcome = await decodeWithKeys(it.value, keys);
      outcomes.set(idOf(it), { ...outcome, isFinal: !endpoint || "text" in outcome });
    }
    forget.hidden = !keys.length;
    show();
    const remaining = fresh.filter((it) => !outcomes.get(idOf(it)).isFinal);
    if (!remaining.length) return;
    for (const [index, text] of (await askEndpoint(remaining)).entries()) {
      const id = idOf(remaining[index]);
      outcomes.set(id, { ...(text === null ? outcomes.get(id) : { text }), isFinal: true });
    }
    say("");
    show();
  };

  // One task runs at a time, so that a slow one cannot bring back what a forgotten key has opened.
  let queue = Promise.resolve();
  const enqueue = (task) => {
    queue = queue.then(task).catch((error) => say(error.message));
  };

  const storeKeys = (keys) => {
    sessionStorage.setItem(storage, JSON.stringify(keys.map((key) => [...key])));
    outcomes.clear();
    say("");
    return decodeNewValues();
  };

  const addKey = (typed) => {
    if (!crypto.subtle) throw new Error("Your browser can decrypt values only if the console is served over HTTPS. Use a decoding endpoint instead.");
    let key;
    try {
      key = parseKey(typed);
    } catch {
      throw new Error("This is not a key. Paste the key as base64, base64url, hex or a JSON Web Key (JWK).");
    }
    if (key.length !== KEY_BYTES) throw new Error(`This key has ${key.length} bytes, but an AES-256 key has ${KEY_BYTES} bytes. Check that you have pasted the right key, and all of it.`);
    return storeKeys([...readKeys(), key]);
  };

  const takeKey = () => {
    const typed = input.value.trim();
    input.value = "";
    enqueue(() => addKey(typed));
  };

  document.getElementById("decoding-add").addEventListener("click", takeKey);
  input.addEventListener("keydown", ({ key }) => key === "Enter" && takeKey());
  forget.addEventListener("click", () => {
    input.focus();
    enqueue(() => storeKeys([]));
  });
  document.addEventListener("htmx:after:settle", ({ target }) => {
    if (!["variables", "step"].includes(target.id)) return;
    show(); // This runs before the next paint, so no row moves.
    enqueue(decodeNewValues);
  });
  enqueue(decodeNewValues);
})();
