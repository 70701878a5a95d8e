// Numbers, times and names, as people read them.

import { PEERS, REPORTERS, groupLabels, labelName } from "./nodes.js";

/** The scales of each unit, from the smallest: the lowest value that uses it, its size, its suffix, and the most decimals of a value. */
const NUMBER = [[0, 1, "", 2], [1e4, 1e3, " k", 2], [1e6, 1e6, " M", 2], [1e9, 1e9, " G", 2], [1e12, 1e12, " T", 2]];
const BYTES = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"].map((name, power) => [power && 1024 ** power, 1024 ** power, ` ${name}`, power && 2]);
const perSecond = (scales) => scales.map(([from, size, suffix, decimals]) => [from, size, `${suffix}/s`, decimals]);
const SCALES = new Map([
  ["seconds", [
    [0, 1, " s", 0], [Number.MIN_VALUE, 1e-9, " ns", 0], [1e-6, 1e-6, " µs", 2], [1e-3, 1e-3, " ms", 2], [1, 1, " s", 2],
    [120, 60, " min", 1], [7200, 3600, " h", 1], [172_800, 86_400, " d", 1],
  ]],
  ["bytes", BYTES],
  ["bytes_per_second", perSecond(BYTES)],
  ["ratio", [[0, 0.01, " %", 2]]],
  ["per_second", perSecond(NUMBER)],
]);

/**
 * The scale in which a value is written, such as milliseconds or MiB.
 * @param {number} value
 * @param {string} unit
 * @returns {{ size: number, suffix: string, decimals: number }}
 */
export function scaleOf(value, unit) {
  // A value that rounds up to the next scale uses it, so 999.8 µs is written as 1 ms.
  const [, size, suffix, decimals] = (SCALES.get(unit) ?? NUMBER).findLast(([from]) => Math.abs(value) >= from * 0.9995);
  return { size, suffix, decimals };
}

/** A value in a panel's unit, with about three significant digits. */
export function inUnit(value, unit) {
  if (value === null || value === undefined || Number.isNaN(value)) return "–";
  if (!Number.isFinite(value)) return value > 0 ? "∞" : "−∞";
  const { size, suffix, decimals } = scaleOf(value, unit);
  const scaled = value / size;
  const magnitude = Math.abs(scaled);
  if (magnitude < 0.01 && decimals > 0) return `${Number(scaled.toPrecision(2))}${suffix}`;
  const places = magnitude >= 100 ? 0 : magnitude >= 10 ? Math.min(1, decimals) : decimals;
  return `${Number(scaled.toFixed(places)).toLocaleString("en", { maximumFractionDigits: places })}${suffix}`;
}

/** A number with its noun: "1 group", "1,000 groups". */
export const counted = (count, noun) => `${written(count)} ${noun}${count === 1 ? "" : "s"}`;

/** A count in full, or a dash if there is none. */
export const written = (count) => count?.toLocaleString("en") ?? "–";

const two = (number) => String(number).padStart(2, "0");

/** A time of day, by seconds since 1970. */
export function clock(time, withSeconds = true) {
  const at = new Date(time * 1000);
  const text = `${two(at.getHours())}:${two(at.getMinutes())}`;
  return withSeconds ? `${text}:${two(at.getSeconds())}` : text;
}

/** A local date and time, such as "2026-03-01 14:05:30". */
export function dateAndTime(time) {
  const at = new Date(time * 1000);
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${clock(time)}`;
}

/** As `clock`, with the day where it is not today's. */
export const moment = (time) => new Date().toDateString() === new Date(time * 1000).toDateString() ? clock(time) : dateAndTime(time);

/** How long something lasts. */
export function lasting(span) {
  const whole = Math.max(0, Math.round(span));
  if (whole < 60) return `${whole} s`;
  const both = (large, name, small, other) => small ? `${large} ${name} ${small} ${other}` : `${large} ${name}`;
  if (whole < 3600) return both(Math.floor(whole / 60), "min", whole % 60, "s");
  if (whole < 86_400) return both(Math.floor(whole / 3600), "h", Math.floor(whole % 3600 / 60), "min");
  return both(Math.floor(whole / 86_400), "d", Math.floor(whole % 86_400 / 3600), "h");
}

/** Whether the label `remainder` only repeats the `(other)` of another. */
const isPlainRemainder = (labels) => labels.remainder === "true" && Object.values(labels).includes("(other)");

/** The labels in which series differ: the others say nothing. */
export function telling(all) {
  const names = new Set(all.flatMap((labels) => Object.keys(labels)));
  if (all.every((labels) => !labels.remainder || isPlainRemainder(labels))) names.delete("remainder");
  return [...names].filter((name) => new Set(all.map((labels) => labels[name])).size > 1).sort();
}

const PLACEHOLDER = /\{\{\s*(\w+)\s*\}\}/g;

/** Fills in a target's legend. A number says nothing alone, so it gets its label's name unless the legend has words of its own. */
function filledIn(legend, labels, nameOf) {
  const hasWords = /\p{L}/u.test(legend.replace(PLACEHOLDER, ""));
  return legend.replace(PLACEHOLDER, (_, name) => {
    const value = labels[name] ?? "";
    return !hasWords && /^\d+$/.test(value) ? `${nameOf(name, [])} ${value}` : value;
  });
}

/**
 * What a series is called: by its target's legend, and by the other labels in which it differs from the others. `nameOf` replaces the
 * dashboard's words for labels, and turns off their rewording.
 */
export function named(labels, legend, differing, fallback, nameOf = undefined) {
  const word = nameOf ?? labelName;
  const inLegend = [...(legend ?? "").matchAll(PLACEHOLDER)].map(([, name]) => name);
  const isNeeded = (name) => {
    if (name === "remainder" && isPlainRemainder(labels)) return false;
    return labels[name] !== undefined && !inLegend.includes(name) && !(legend && name === "__name__");
  };
  const describe = (name) => {
    const isObvious = ["__name__", "alertname"].includes(name) || (name === "group" && /\D/.test(labels[name]));
    return isObvious ? labels[name] : `${word(name)} ${labels[name]}`;
  };
  const names = differing.filter(isNeeded);
  const parts = new Map(names.map((name) => [name, describe(name)]));
  if (legend) parts.set("", filledIn(legend, labels, word));

  // A series about a peer has two nodes, and must say which one recorded it.
  const subjects = labelName("replica") === "node" ? [...PEERS, "node"] : PEERS;
  const subject = subjects.find((name) => names.includes(name) || inLegend.includes(name));
  const reporter = REPORTERS.find((name) => name !== subject && names.includes(name));
  const about = inLegend.includes(subject) ? "" : subject;
  if (subject && reporter && !nameOf) {
    if (labels[subject] !== labels[reporter]) parts.set(about, `${parts.get(about)} seen by ${parts.get(reporter)}`);
    parts.delete(reporter);
  }
  const order = new Set(["", "__name__", ...groupLabels(), ...names]);
  return [...order].map((name) => parts.get(name)).filter(Boolean).join(" · ") || labels.__name__ || fallback;
}

const SEVERITY_SYNONYMS = new Map([["failing", "page"], ["error", "critical"], ["warn", "warning"], ["none", "info"]]);

/**
 * The usual name of the severity that an alert's label stands for.
 * @param {string | null | undefined} label
 * @returns {string}
 */
export function usualSeverity(label) {
  const name = (label ?? "").toLowerCase();
  return SEVERITY_SYNONYMS.get(name) ?? name;
}
