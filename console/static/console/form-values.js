// Turns variables into the data of a form-js form, and that data into a submission which has only what has changed.
// The engine merges a submission into the variables, so what nobody has touched never passes through JavaScript.
window.formValues = (() => {
  const ROW = "$row";
  const LISTS = "$lists";
  const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
  const DECIMAL = /^\s*(?:\+|(-))?0*(\d*)\.?(\d*)(e[+-]?\d+)?\s*$/i;
  // This invisible character marks a number field's text that is no number. As data, the text moves with its row.
  const UNREADABLE = "\u2063";
  const isUnreadable = (it) => typeof it === "string" && it.startsWith(UNREADABLE);
  const isObject = (it) => it !== null && typeof it === "object" && !Array.isArray(it);
  const read = (data, path) => path.reduce((it, name) => (Object.hasOwn(Object(it), name) ? it[name] : undefined), data);
  const write = (data, path, value) => {
    path.slice(0, -1).reduce((it, name) => (isObject(it[name]) ? it[name] : (it[name] = {})), data)[path.at(-1)] = value;
  };

  const digitsOf = (text) => text.trim().replace(/e.*|\D/gi, "").replace(/^0+|0+$/g, "");
  const isInexact = (text) => DECIMAL.test(text) && digitsOf(text) !== digitsOf(String(Number(text)));

  class Digits {
    constructor(text) {
      const [, sign = "", whole, fraction, exponent = ""] = DECIMAL.exec(text);
      this.text = `${sign}${whole || 0}${fraction && "."}${fraction}${exponent}`;
    }
  }

  // A long integer is shown as text. A long fraction is rounded instead, because conditions compare it.
  const sources = new Map();
  const parse = (json) => JSON.parse(json.replace(TOKEN, (text) => {
    if (text[0] === '"' || !isInexact(text)) return text;
    const shown = Math.abs(Number(text)) > Number.MAX_SAFE_INTEGER ? text : Number(text);
    sources.set(shown, new Digits(text));
    return JSON.stringify(shown);
  }));

  const stringify = (value) => {
    if (value instanceof Digits) return value.text;
    if (Array.isArray(value)) return `[${value.map(stringify)}]`;
    if (!isObject(value)) return JSON.stringify(value ?? null);
    return `{${Object.entries(value).map(([name, it]) => `${JSON.stringify(name)}:${stringify(it)}`)}}`;
  };

  // An option or an expression may have copied a long number, a hidden field's unreadable one, or a row with its mark.
  const restoreCopies = (value) => {
    if (isUnreadable(value)) return null;
    if (Array.isArray(value)) return value.map(restoreCopies);
    if (!isObject(value)) return sources.get(value) ?? value;
    const members = Object.entries(value).filter(([name]) => name !== ROW);
    return Object.fromEntries(members.map(([name, it]) => [name, restoreCopies(it)]));
  };

  const toVariable = (field, value) => {
    if (["textfield", "textarea"].includes(field.type) || field.serializeToString) return value;
    if (field.type === "number") return typeof value === "string" && DECIMAL.test(value) ? new Digits(value) : value;
    return restoreCopies(value);
  };

  // Yields the fields and lists of a form or of one row, each with its path from there.
  function* fieldsOf({ components }, above = []) {
    for (const field of components ?? []) {
      const name = field.components ? field.path : field.key;
      const path = [...above, ...(name ? name.split(".") : [])];
      if (path.includes("__proto__")) throw new Error("a field’s key contains the reserved name __proto__");
      if (field.components && !(field.type === "dynamiclist" && field.isRepeating)) yield* fieldsOf(field, path);
      else if (name) yield [field, path];
    }
  }

  // A row keeps the members that the form does not show, also after a row above it was removed.
  const markRows = (container, data) => {
    for (const [field, path] of fieldsOf(container)) {
      const rows = read(data, path);
      if (!field.components || !Array.isArray(rows)) continue;
      write(data, path, rows.map((row, index) => markRows(field, { ...(isObject(row) && row), [ROW]: index })));
    }
    return data;
  };

  // `stored` are the variables, `first` what the form made of them, and `shown` is `now` without the hidden fields.
  const listChanges = (container, { stored, first, now, shown }, convert = (_, value) => value) => {
    const changes = {};
    for (const [field, path] of fieldsOf(container)) {
      const [was, began, is, visible] = [stored, first, now, shown].map((it) => read(it, path));
      const isTouched = JSON.stringify(is) !== JSON.stringify(began);
      if (!field.components) {
        const isNew = was === undefined || (was === null && field.type === "checkbox");
        if (visible !== undefined && (isTouched || isNew)) write(changes, path, convert(field, is));
      } else if (Array.isArray(is) && (isTouched || visible || (was === undefined && !is.length))) {
        write(changes, path, is.map((row, index) => {
          const states = { stored: was?.[row[ROW]], first: began?.[row[ROW]], now: row, shown: visible?.[index] };
          return { [ROW]: row[ROW] ?? null, ...listChanges(field, states, convert) };
        }));
      }
    }
    return changes;
  };

  const applyChanges = (container, data, changes) => {
    for (const [field, path] of fieldsOf(container)) {
      const value = read(changes, path);
      const toRow = (row) => applyChanges(field, read(data, path)?.[row[ROW]] ?? {}, row);
      if (value !== undefined) write(data, path, field.components ? value.map(toRow) : value);
    }
    return data;
  };

  // A row's mark is its place, which means nothing once the list has changed. So changes name each list's revision.
  const addRevisions = (changes, revisions) => (Object.keys(revisions).length ? { ...changes, [LISTS]: revisions } : changes);

  const remove = (data, path) => delete read(data, path.slice(0, -1))?.[path.at(-1)];

  // A list that nobody has touched has no entries, which its change could cost.
  const dropUntouchedLists = (changes, { first, now }, revisions) => {
    for (const path of Object.keys(revisions).map((it) => it.split("."))) {
      if (JSON.stringify(read(now, path)) === JSON.stringify(read(first, path))) remove(changes, path);
    }
    return changes;
  };

  // Returns whether it has removed any entries.
  const dropChangedLists = (changes, revisions) => {
    let hasDropped = false;
    for (const [path, seen] of Object.entries(changes[LISTS] ?? {})) {
      const names = path.split(".");
      if (revisions[path] === seen || read(changes, names) === undefined) continue;
      remove(changes, names);
      hasDropped = true;
    }
    return hasDropped;
  };

  const toSubmission = (schema, states, revisions) => stringify(addRevisions(listChanges(schema, states, toVariable), revisions));
  return { UNREADABLE, addRevisions, applyChanges, dropChangedLists, dropUntouchedLists, isInexact, isUnreadable, listChanges, markRows, parse, toSubmission };
})();
