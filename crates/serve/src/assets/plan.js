// @ts-check
// Decides what a panel queries. A panel with many series shows only the worst of them, or their sum at fewer points.

import { ask } from "./api.js";
import { shownRange } from "./extent.js";
import { filtered } from "./promql.js";
import { totalRate } from "./split.js";
import { endTime, state } from "./state.js";
import { MANY, count, narrowed, orderOf } from "./worst.js";

/** @typedef {import("./split.js").Spec} Spec */
/**
 * @typedef {object} Target
 * @property {string} expression As it was declared.
 * @property {string} text The query.
 * @property {string} legend
 * @property {string} [edge] The edge of a band that it draws.
 * @property {number} [total] The number of its series, of which `text` selects the worst.
 * @property {number} [summed] The number of series that `text` adds up.
 */
/**
 * @typedef {object} Plan
 * @property {Target[]} targets
 * @property {boolean} isLarge Whether there are too many series to update the panel with each tick.
 * @property {number} [points] The number of points, if it is less than usual.
 * @property {number} [total] The latest total of a counter's rates.
 */
/** @typedef {{ time: number, range: number, step: number }} Instant The parameters of an instant query. */

/** The approximate number of values across a chart. */
export const POINTS = 300;
/** A chart that adds up many series has fewer points if it would otherwise read more samples than this. */
const HISTOGRAM_SAMPLES = MANY * POINTS;
const COUNTER_SAMPLES = 4 * HISTOGRAM_SAMPLES;
const MIN_POINTS = 10;

/** @param {number} samples @param {number} series */
const fewerPoints = (samples, series) => Math.min(POINTS, Math.max(MIN_POINTS, Math.floor(samples / series)));

/**
 * What is looked at now: beginning, end, and how far the values are apart. Expressions leave `$window` to the listener, which knows what
 * there is of that time.
 * @param {number} now
 * @param {number} shortest The shortest step.
 */
export function view(now, shortest, points = POINTS, isFitted = false) {
  const { from, to } = isFitted ? shownRange(now) : { from: state.from ?? now - state.range, to: endTime(now) };
  const least = Math.max(shortest, 0.5);
  const step = Math.max(least, Math.ceil((to - from) / points / least) * least);
  return { from, to, step, isLive: state.to === null };
}

/**
 * The times of a range query that covers the view. No tick adds the newest values to a large panel, so its last point is the end of the view.
 * @param {{ from: number, to: number, step: number }} view
 * @param {boolean} isLarge
 */
export function timesOf({ from, to, step }, isLarge) {
  if (isLarge) return { start: to - Math.max(0, Math.ceil((to - from) / step)) * step, end: to, step };
  return { start: Math.floor(from / step) * step, end: Math.floor(to / step) * step, step };
}

/**
 * Restricts each target that has too many series to the worst of them.
 * @param {Spec} spec
 * @param {Target[]} targets
 * @param {number[]} totals The number of series of each target.
 * @param {Instant} at
 * @param {AbortSignal} signal
 * @returns {Promise<Target[]>}
 */
async function worstTargets(spec, targets, totals, at, signal) {
  // A timeline merges the reports about a node, so it needs all of them for its worst groups.
  const free = spec.kind === "timeline" && spec.labels.some(({ name }) => name === "node") ? ["node", "replica", "instance"] : [];
  /** @param {number} index @returns {Promise<string>} */
  const narrow = async (index) => totals[index] > MANY ? narrowed(targets[index].text, orderOf(spec, index), at, signal, free) : targets[index].text;
  // A peak gauge is ranked by its maximum, and its other expressions select the same series.
  const peak = targets.findIndex(({ edge }) => edge === "max");
  const peaks = peak < 0 || spec.splitBy ? null : await narrow(peak);
  return Promise.all(targets.map(async (target, index) => {
    const text = peaks?.replace(targets[peak].expression, target.expression) ?? await narrow(index);
    return { ...target, text, total: target.edge ? 0 : totals[index] };
  }));
}

/**
 * Counts a panel's series, and decides which expressions to query and at how many points.
 * @param {Spec} spec
 * @param {Target[]} all
 * @param {{ from: number, to: number, step: number }} range
 * @param {AbortSignal} signal
 * @returns {Promise<Plan>}
 */
export async function plan(spec, all, { from, to, step }, signal) {
  const small = { targets: all, isLarge: false };
  if (spec.isUnranked) return small;
  const at = { time: to, range: to - from, step };
  const { kind, histogram, splitBy, sumOf } = spec;
  /** @param {string} expression */
  const countAll = (expression) => count(filtered(expression, state.filter), at, signal);
  if (sumOf) {
    const summed = await countAll(sumOf);
    return summed > MANY ? { targets: all, isLarge: true, points: fewerPoints(COUNTER_SAMPLES, summed) } : small;
  }
  // A large timeline leaves out terms and elections, because those of different groups are unrelated.
  const own = kind === "timeline" ? all.slice(0, spec.targets.length) : all;
  const [histograms, ...totals] = await Promise.all([
    histogram && (kind === "heatmap" || splitBy) ? countAll(`${histogram} or ${histogram}_count`) : 0,
    ...own.map(({ text }) => count(text, at, signal)),
  ]);
  if (Math.max(histograms, ...totals) <= MANY) return small;

  const rate = totalRate(spec);
  const [sum] = rate ? (await ask("query", { ...at, query: filtered(rate.expression, state.filter) }, signal)).result : [];
  const total = sum && Number(sum.value[1]);
  // The highest rates of a bundle's main counters are not a problem, so their sum says more.
  if (rate && spec.bundle && spec.headline && own.length === 1 && await countAll(rate.parts) <= MANY) {
    const target = { expression: rate.parts, text: filtered(rate.parts, state.filter), legend: "", summed: totals[0] };
    return { targets: [target], isLarge: true, points: fewerPoints(COUNTER_SAMPLES, totals[0]), total };
  }
  const readsAll = histograms > MANY && (kind === "heatmap" || totals[0] <= MANY);
  const points = readsAll ? fewerPoints(HISTOGRAM_SAMPLES, histograms) : undefined;
  return { targets: await worstTargets(spec, own, totals, at, signal), isLarge: true, points, total };
}
