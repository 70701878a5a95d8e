// @ts-check
// The ticks and the labels of a chart's axes.

import { clock, inUnit } from "./format.js";

/** A double has no more significant digits than this. */
const MAX_EXTRA_DIGITS = 15;

/**
 * The multiples of `step` from `low` to `high`. uPlot rounds its own as decimals, and so may never reach the end of a very short axis.
 * @param {number} low
 * @param {number} high
 * @param {number} step
 * @returns {number[]}
 */
export function valueTicks(low, high, step) {
  const first = Math.ceil(low / step);
  return Array.from({ length: Math.floor(high / step) - first + 1 }, (_, index) => (first + index) * step);
}

/**
 * Labels for a value axis, with as many digits as it takes to tell them apart.
 * @param {number[]} values
 * @param {string} unit
 * @returns {string[]}
 */
export function valueLabels(values, unit) {
  for (let extra = 0; ; extra += 1) {
    const labels = values.map((value) => inUnit(value, unit, extra));
    if (new Set(labels).size === labels.length || extra === MAX_EXTRA_DIGITS) return labels;
  }
}

/**
 * Labels for a time axis. Midnight is labelled with its date, and fractions of a second are not labelled.
 * @param {number[]} times Seconds since the Unix epoch.
 * @returns {string[]}
 */
export function timeLabels(times) {
  const hasSeconds = times.length > 1 && times[1] - times[0] < 60;
  return times.map((time) => {
    if (!Number.isInteger(time)) return "";
    if (clock(time) !== "00:00:00") return clock(time, hasSeconds);
    return new Date(time * 1000).toLocaleDateString("en", { month: "short", day: "numeric" });
  });
}
