// A Date of Java in a script, and the texts of dates. As in Camunda 7, Java's methods come before JavaScript's.
import { types } from "node:util";
import { DATE } from "./classes.mjs";
import { LONG, makeNumber, toPlain } from "./numbers.mjs";
import { findJava, JavaObject, listNames } from "./objects.mjs";
import { realm } from "./realm.mjs";
import { Unsupported } from "./unsupported.mjs";

// Each locale abbreviates only the time zones of its own region, and writes the others as an offset.
const LOCALES = ["en-US", "en-GB", "en-AU", "en-IN", "ja-JP"];
const GETTERS = listNames("getYear getMonth getDate getDay getHours getMinutes getSeconds getTimezoneOffset");
const SETTERS = listNames("setMonth setDate setHours setMinutes setSeconds setTime");
const ISO_DAY = /^\d{4}(-\d\d){0,2}$/;
const DATE_WORDS = /\b(mon|tue|wed|thu|fri|sat|sun|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*|[ap]m\b|(?<=\d)T(?=\d)/gi;
const ZONE_WORDS = /\b(GMT|UTC?|[ECMP][SD]T)\b|Z$/gi;

export function abbreviateZone(date) {
  for (const locale of LOCALES) {
    const parts = new Intl.DateTimeFormat(locale, { timeZoneName: "short" }).formatToParts(date);
    const { value } = parts.find((part) => part.type === "timeZoneName");
    if (/^[A-Z]+$/.test(value)) return value;
  }
  if (realm.isLogging) return "local time";
  throw new Unsupported("The script worker has no abbreviation for the time zone of this date. Use toISOString.");
}

// Returns the time of a text. GraalJS differs from Node.js in the formats that JavaScript's standard leaves open.
export function parseDate(given) {
  const text = given.trim().replace(/(:\d\d(?:\.\d+)?[+-]\d\d)$/, "$1:00");
  const time = Date.parse(text);
  if (Number.isNaN(time) || ISO_DAY.test(text)) return time;
  const words = text.replace(/\(.*\)$/, "").replace(DATE_WORDS, "");
  if (/[a-z]/i.test(words.replace(ZONE_WORDS, ""))) {
    throw new Unsupported(`The script worker cannot read the date "${text}" as Camunda 7 does. Use the format of ISO 8601.`);
  }
  // There, a day without a time of day begins in UTC.
  return text.includes(":") || /[a-z]/i.test(words) ? time : Date.parse(`${text} UTC`);
}

function readTime(value) {
  const time = findJava(value)?.date ?? value;
  if (!types.isDate(time)) throw new TypeError("A Date can only be compared with a Date.");
  return Number(time);
}

export class JavaDate extends JavaObject {
  static methods = [...GETTERS, ...SETTERS, ...listNames("getTime before after compareTo equals toGMTString toString")];
  static lacking = listNames("setYear toInstant toLocaleString");
  static parent = "Date";
  static noun = "a Java Date";
  static advice = "Use toISOString, or make a JavaScript date with new Date(date.getTime()).";

  singleClass = DATE;

  #given;

  // An application may read a date only in the form in which it has written it, so its JSON is kept.
  constructor(time, json) {
    super();
    this.date = new Date(time);
    this.#given = { json, time: this.date.getTime() };
  }

  static {
    for (const name of GETTERS) this.prototype[name] = function () { return this.date[name](); };
    for (const name of SETTERS) this.prototype[name] = function (value) { this.date[name](value); };
  }

  get json() { return JSON.stringify(this.date); }
  get givenJson() { return this.date.getTime() === this.#given.time ? this.#given.json : undefined; }

  getTime() { return makeNumber(this.date.getTime(), LONG); }
  before(other) { return this.compareTo(other) < 0; }
  after(other) { return this.compareTo(other) > 0; }
  compareTo(other) { return Math.sign(this.date - readTime(other)); }
  equals(other) { return findJava(other) instanceof JavaDate && this.compareTo(other) === 0; }
  toGMTString() { return this.date.toUTCString().replace(/^\w+, 0?/, ""); }

  toString() {
    const [weekday, month, day, year, time] = this.date.toString().split(" ");
    return [weekday, month, day, time, abbreviateZone(this.date), Number(year)].join(" ");
  }

  toPrimitive(hint) { return hint === "number" ? this.date.getTime() : this.toString(); }
  readSymbol(symbol) { return symbol === Symbol.toStringTag ? "Date" : super.readSymbol(symbol); }

  // JavaScript's own methods work only on a date of its own.
  read(name) {
    const member = super.read(name);
    const isInherited = name !== "constructor" && Object.hasOwn(Date.prototype, name) && !JavaDate.methods.includes(name);
    return isInherited ? member.bind(this.date) : member;
  }
}

// What a script gets for `java.util.Date`.
export function createDate(...values) {
  if (values.length > 1 || !values.every((value) => Number.isInteger(toPlain(value)))) {
    throw new Unsupported("The script worker makes a java.util.Date only from nothing, or from a time in milliseconds.");
  }
  return new JavaDate(toPlain(values[0]) ?? Date.now()).facade;
}
Object.defineProperty(createDate, Symbol.hasInstance, { value: (value) => findJava(value) instanceof JavaDate });
