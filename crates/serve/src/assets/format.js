// Numbers, times and names, as people read them.

import { labelName } from "./nodes.js";

const PREFIXES = [[1e12, "T"], [1e9, "G"], [1e6, "M"], [1e3, "k"]];

/** A number with at most `most` decimals, or fewer if it is large, and then `extra` more. */
function digits(value, most, extra) {
  const size = Math.abs(value);
  const places = (size >= 100 ? 0 : size >= 10 ? Math.min(1, most) : most) + extra;
  return Number(value.toFixed(places)).toLocaleString("en", { maximumFractionDigits: places });
}

function plain(value, extra) {
  const size = Math.abs(value);
  if (size !== 0 && size < 0.01) return value.toPrecision(2 + extra);
  if (size < 10_000) return digits(value, 2, extra);
  for (const [scale, prefix] of PREFIXES) {
    if (size >= scale) return `${digits(value / scale, 2, extra)} ${prefix}`;
  }
  return digits(value, 2, extra);
}

function seconds(value, extra) {
  const size = Math.abs(value);
  if (size === 0) return "0 s";
  if (size < 1e-6) return `${digits(value * 1e9, 0, extra)} ns`;
  if (size < 1e-3) return `${digits(value * 1e6, 2, extra)} µs`;
  if (size < 1) return `${digits(value * 1e3, 2, extra)} ms`;
  if (size < 120) return `${digits(value, 2, extra)} s`;
  if (size < 7200) return `${digits(value / 60, 1, extra)} min`;
  if (size < 172_800) return `${digits(value / 3600, 1, extra)} h`;
  return `${digits(value / 86_400, 1, extra)} d`;
}

function bytes(value, extra) {
  const names = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let at = 0;
  while (Math.abs(value) >= 1024 && at < names.length - 1) { value /= 1024; at += 1; }
  return `${digits(value, at === 0 ? 0 : 2, extra)} ${names[at]}`;
}

/** A value in a panel's unit, with about three significant digits and `extra` more. */
export function inUnit(value, unit, extra = 0) {
  if (value === null || value === undefined || Number.isNaN(value)) return "–";
  if (!Number.isFinite(value)) return value > 0 ? "∞" : "−∞";
  switch (unit) {
    case "seconds": return seconds(value, extra);
    case "bytes": return bytes(value, extra);
    case "bytes_per_second": return `${bytes(value, extra)}/s`;
    case "ratio": return `${digits(value * 100, 2, extra)} %`;
    case "per_second": return `${plain(value, extra)}/s`;
    default: return plain(value, extra);
  }
}

/** A number with its noun: "1 group", "1,000 groups". */
export const counted = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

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

/** What a series is called: by its target's legend, or by the labels in which it differs from the others. */
export function named(labels, legend, differing, fallback, nameOf = labelName) {
  const names = differing.filter((name) => name !== "remainder" || !isPlainRemainder(labels));
  const fill = (_, name) => labels[name] ?? "";
  if (legend) {
    const text = legend.replace(/\{\{\s*(\w+)\s*\}\}/g, fill);
    const others = names.filter((name) => name !== "__name__" && labels[name] && !text.includes(labels[name]));
    return others.length ? `${text} ${others.map((name) => labels[name]).join(" ")}` : text;
  }
  const present = names.filter((name) => labels[name] !== undefined);
  // A node's report on itself needs to name it only once.
  const shown = present.filter((name) => name !== "replica" || !present.includes("node") || labels.node !== labels.replica);
  const parts = shown.map((name) => {
    const isObvious = ["__name__", "alertname"].includes(name) || (name === "group" && /\D/.test(labels[name]));
    return isObvious ? labels[name] : `${nameOf(name, shown)} ${labels[name]}`;
  });
  return parts.join(" · ") || labels.__name__ || fallback;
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
