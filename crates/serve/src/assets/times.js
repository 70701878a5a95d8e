// @ts-check
// Time ranges: parsing a typed one, and moving one. All times are in seconds since the Unix epoch.

/**
 * The last `range` seconds, or the time between `from` and `to`.
 * @typedef {{ range: number, from: null, to: null } | { from: number, to: number }} TimeRange
 */

/** The longest range, which is a year. */
export const MAX_RANGE = 31_536_000;

/** @type {Record<string, number>} */
const UNITS = { s: 1, m: 60, h: 3600, d: 86_400, w: 604_800 };
const RELATIVE = /^(?:now)?\s*-\s*((?:\d+[smhdw])+)$/;
const LOCAL = /^(?:(\d{4})-(\d\d)-(\d\d))?(?:(?:^|[ t])(\d\d?):([0-5]\d)(?::([0-5]\d))?)?$/;
const WITH_ZONE = /^\d{4}-\d\d-\d\dt[\d:.]+(z|[+-]\d\d:\d\d)$/;

/**
 * Parses a time. A time without a zone is local, and one without a date is on the day of `now`.
 * @param {string} text In lower case.
 * @param {number} now
 * @returns {number} NaN if the text is not a time.
 */
function parseTime(text, now) {
  if (text === "now") return now;
  if (/^\d{9,10}(\.\d+)?$/.test(text)) return Number(text);
  if (WITH_ZONE.test(text)) return Date.parse(text.toUpperCase()) / 1000;
  const ago = RELATIVE.exec(text)?.[1];
  if (ago) return [...ago.matchAll(/(\d+)(\D)/g)].reduce((time, [, count, unit]) => time - Number(count) * UNITS[unit], now);
  const parts = LOCAL.exec(text);
  if (!parts || text === "") return NaN;
  const today = new Date(now * 1000);
  const defaults = [today.getFullYear(), today.getMonth() + 1, today.getDate(), 0, 0, 0];
  const [year, month, day, hour, minute, second] = defaults.map((value, index) => Number(parts[index + 1] ?? value));
  const date = new Date(year, month - 1, day, hour, minute, second);
  // `Date` turns 30 February into a day in March.
  return date.getMonth() === month - 1 && date.getDate() === day ? date.getTime() / 1000 : NaN;
}

/**
 * Parses a range. It follows the current time if it goes from a relative time to `now`.
 * @param {string} fromText
 * @param {string} toText
 * @param {number} now
 * @returns {TimeRange}
 * @throws {RangeError} With a message for the user.
 */
export function parseRange(fromText, toText, now) {
  const texts = [fromText, toText].map((text) => text.trim().toLowerCase());
  const [from, to] = texts.map((text) => parseTime(text, now));
  if (Number.isNaN(from) || Number.isNaN(to)) {
    const text = Number.isNaN(from) ? fromText : toText;
    throw new RangeError(`"${text}" is not a time. Enter one like 14:05, 2026-03-01 14:05:30, now-2h or now.`);
  }
  if (from >= now) throw new RangeError("The start is later than the newest data. For an earlier day, add the date.");
  if (to <= from) throw new RangeError("The end must be later than the start.");
  if (to - from > MAX_RANGE) throw new RangeError("The range must not be longer than a year.");
  if (from < 1) throw new RangeError("The start must not be before 1970.");
  if (RELATIVE.test(texts[0]) && texts[1] === "now") return { range: Math.round(to - from), from: null, to: null };
  return { from: Math.floor(from), to: Math.ceil(to) };
}

/**
 * Moves a range by `shift` times its length, and scales it around its middle. Once it reaches `now`, it follows the current time.
 * @param {{ from: number, to: number }} range
 * @param {{ shift?: number, scale?: number }} movement
 * @param {number} now
 * @returns {TimeRange}
 */
export function moved({ from, to }, { shift = 0, scale = 1 }, now) {
  const length = Math.min(Math.max(Math.round((to - from) * scale), 2), MAX_RANGE);
  const end = (from + to + length) / 2 + shift * length;
  // The bounds of a fixed range are whole seconds, so moving back and forth can fall short by a fraction.
  if (Math.ceil(end) >= now) return { range: length, from: null, to: null };
  return { from: Math.ceil(end) - length, to: Math.ceil(end) };
}
