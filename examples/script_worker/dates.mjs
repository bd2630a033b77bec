// A Date of Java in a script. As in Camunda 7, Java's methods come before JavaScript's of the same name.
import { LONG, makeNumber, toDouble } from "./numbers.mjs";
import { Unsupported } from "./unsupported.mjs";

// Each locale abbreviates only the time zones of its own region, and writes the others as an offset.
const LOCALES = ["en-US", "en-GB", "en-AU", "en-IN", "ja-JP"];
const JAVA_GETTERS = ["getYear", "getMonth", "getDate", "getDay", "getHours", "getMinutes", "getSeconds", "getTimezoneOffset"];
const JAVA_SETTERS = ["setMonth", "setDate", "setHours", "setMinutes", "setSeconds", "setTime"];

function refuseText(reason) {
  throw new Unsupported(`The script worker cannot write this Date as Java does, ${reason}. Use toISOString.`);
}

function abbreviateZone(date) {
  for (const locale of LOCALES) {
    const parts = new Intl.DateTimeFormat(locale, { timeZoneName: "short" }).formatToParts(date);
    const { value } = parts.find((part) => part.type === "timeZoneName");
    if (/^[A-Z]+$/.test(value)) return value;
  }
  return refuseText("because it has no abbreviation for its time zone");
}

class JavaDate extends Date {
  getTime() { return makeNumber(super.getTime(), LONG); }
  toGMTString() { return this.toUTCString().replace(/^\w+, 0?/, ""); }
  toLocaleString() { return refuseText("in the locale of a JVM"); }

  toString() {
    const [weekday, month, day, year, time] = super.toString().split(" ");
    return [weekday, month, day, time, abbreviateZone(this), Number(year)].join(" ");
  }
}

function convertResult(name, convert) {
  function value(...values) { return convert(Date.prototype[name].apply(this, values)); }
  Object.defineProperty(JavaDate.prototype, name, { value, writable: true, configurable: true });
}

for (const name of JAVA_SETTERS) convertResult(name, () => null);
for (const name of Object.getOwnPropertyNames(Date.prototype)) {
  if (name.startsWith("get") && name !== "getTime" && !JAVA_GETTERS.includes(name)) convertResult(name, toDouble);
}

export function makeDate(time) {
  return new JavaDate(time);
}
