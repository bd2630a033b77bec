// Reads numbers, dates and times as the browser's locale writes them. Any other text gives undefined, never a guess.
window.formLocale = (() => {
  const numbers = new Intl.NumberFormat(navigator.language, { numberingSystem: "latn" });
  const symbolOf = (type) => numbers.formatToParts(1234567.5).find((it) => it.type === type)?.value;
  const POINT = symbolOf("decimal");
  const GROUP = symbolOf("group");
  const OWN_DIGITS = [...new Intl.NumberFormat(navigator.language, { useGrouping: false }).format(9876543210)].reverse();
  // A space or an apostrophe is no locale's decimal separator. India groups by two, except for the last three digits.
  const GROUP_DIGITS = numbers.format(1234567).startsWith("12") ? "2,3" : "3";
  const GROUPED = `[1-9]\\d{0,2}(?<group>[${GROUP} '’٬])(?:\\d{${GROUP_DIGITS}}\\k<group>)*\\d{3}`;
  const NUMBER = new RegExp(`^(?<sign>[+-]?)(?<whole>\\d*|${GROUPED})(?:[${POINT}٫](?<fraction>\\d*))?(?<exponent>e[+-]?\\d{1,3})?$`, "i");

  // form-js takes the order of a date's parts, which it shows in the empty field, from the same source.
  const DATE_PARTS = new Intl.DateTimeFormat().formatToParts(new Date(2020, 5, 5));
  const DATE_ORDER = DATE_PARTS.map((it) => it.type).filter((it) => ["day", "month", "year"].includes(it));

  // Pasted text brings direction marks, other spaces and other minus signs along.
  const tidy = (text) => text
    .replace(/\p{Cf}/gu, "")
    .replace(/[\uff01-\uff5e]/g, (it) => it.normalize("NFKC"))
    .replace(/\p{Nd}/gu, (it) => (OWN_DIGITS.includes(it) ? OWN_DIGITS.indexOf(it) : it))
    .replace(/\p{Zs}/gu, " ")
    .replace(/[\u2212\u2013]/g, "-")
    .trim();

  // The result is a JSON number as text, so that it keeps every digit.
  const readNumber = (text) => {
    const { sign, whole, fraction, exponent = "" } = NUMBER.exec(tidy(text))?.groups ?? {};
    if (!whole && !fraction) return undefined;
    const digits = `${sign.replace("+", "")}${whole.replace(/\D/g, "") || 0}${fraction ? `.${fraction}` : ""}${exponent}`;
    return Number.isFinite(Number(digits)) ? digits : undefined;
  };

  // Without groups, because a number may be a year or an id.
  const writeNumber = (value) => String(value ?? "").replace(".", POINT);

  // A date with another separator comes from another locale, and so may have another order.
  const readDate = (text) => {
    const found = /^(\d+) ?([^\w ]?) ?\b(\d+) ?\2 ?\b(\d+)[^\w]*$/.exec(tidy(text));
    if (!found) return undefined;
    const [, first, separator, second, third] = found;
    const isIso = first.length === 4 && separator === "-";
    if (!isIso && separator !== tidy(DATE_PARTS[1].value)) return undefined;
    const order = isIso ? ["year", "month", "day"] : DATE_ORDER;
    const { year, month, day } = Object.fromEntries([first, second, third].map((it, index) => [order[index], it]));
    const date = new Date(year, month - 1, day);
    const exists = date.getFullYear() === Number(year) && date.getMonth() === month - 1 && date.getDate() === Number(day);
    return exists && year.length === 4 ? date : undefined;
  };

  // Returns the minutes after the hour. It takes only the spellings that form-js reads correctly.
  const readMinutes = (text) => {
    const found = /^(?:[01]?\d|2[0-3])[:.h]([0-5]\d)(?::00)?$/.exec(text.trim())
      ?? /^(?:0?[1-9]|1[0-2])(?:[:.]([0-5]\d)(?::00)?)?\s?[ap]m$/i.exec(text.trim());
    return found ? Number(found[1] ?? 0) : undefined;
  };

  return { numberExample: numbers.format(12345.6), readDate, readMinutes, readNumber, writeNumber };
})();
