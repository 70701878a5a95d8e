// @ts-check
// The ticks and the labels of a chart's axes.

import { clock, scaleOf } from "./format.js";

/** The steps between ticks, for each power of ten. */
const STEPS = [1, 2, 2.5, 5, 10];
/** The labels of an axis that stays below this have an exponent. */
const TINY = 1e-5;
/** Absorbs the rounding of a quotient that should be whole. */
const SLACK = 1e-9;
/** The most decimals that every browser can format. */
const MAX_DECIMALS = 20;

/**
 * The ticks of a linear axis. They are round numbers in one scale, such as MiB, and their labels have the same number of decimals.
 * uPlot's own are round only in the base unit, and may never reach the end of a very short axis.
 * @param {number} low
 * @param {number} high
 * @param {number} least The shortest step for which there is room.
 * @param {string} unit
 * @param {boolean} [isWhole] Whether the chart has only whole numbers, so that ticks between them would mean nothing.
 * @returns {{ value: number, label: string }[]}
 */
export function valueTicks(low, high, least, unit, isWhole = false) {
  const largest = Math.max(Math.abs(low), Math.abs(high));
  const { size, suffix } = scaleOf(largest, unit);
  // A threshold can make the axis of whole numbers shorter than 1.
  const hasWholeSteps = isWhole && high - low >= 1;
  const shortest = Math.max(least, hasWholeSteps ? 1 : 0) / size;
  if (!(shortest > 0 && shortest < Infinity)) return [];
  const power = 10 ** Math.floor(Math.log10(shortest));
  const fits = STEPS.map((step) => step * power).filter((step) => step >= shortest * (1 - SLACK));
  const step = fits.find((one) => !hasWholeSteps || size > 1 || Number.isInteger(one)) ?? fits[0];

  const [digits, exponent] = Number(step.toPrecision(2)).toExponential().split("e");
  const decimals = Math.min(Math.max(0, (digits.includes(".") ? 1 : 0) - Number(exponent)), MAX_DECIMALS);
  /** @param {number} number */
  const write = (number) => largest / size < TINY
    ? Number(number.toPrecision(12)).toExponential()
    : number.toLocaleString("en", { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
  const first = Math.ceil(low / size / step - SLACK);
  return Array.from({ length: Math.floor(high / size / step + SLACK) - first + 1 }, (_, index) => {
    const number = (first + index) * step;
    return { value: number * size, label: number === 0 ? "0" : write(number) + suffix };
  });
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
