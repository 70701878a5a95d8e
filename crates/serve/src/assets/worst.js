// Selects the worst series of a panel. `tacho top` does the same in `worst.rs`.
//
// A range query over thousands of series is expensive, and only a few fit in a chart. So an instant query ranks them, and the range query is
// restricted to the labels of the worst.

import { ask } from "./api.js";
import { filtered } from "./promql.js";

/** A panel with more series than this shows only the worst. */
export const MANY = 100;
/** The number of series that such a panel shows. */
export const WORST = 8;
/** The interval in seconds at which a view of many series is reloaded, instead of being updated with each tick. */
export const RELOAD = 5;

/** Names of states that indicate a problem, from the least to the most severe. */
const BAD_STATES = ["candidate", "warning", "none", "stopped", "down", "firing", "critical", "failing"];
/** Matches expressions in which a result can depend on series that have other labels. */
const CROSS_SERIES = /\b(absent|absent_over_time|bottomk|count_values|group_left|group_right|ignoring|label_join|label_replace|on|scalar|topk)\b/;

/**
 * The order of a panel's expression. `badness` is higher for worse values, `ranking` builds a query for the worst series, and `extreme` is
 * the word for them.
 */
export function orderOf(spec, target) {
  const threshold = spec.thresholds?.[target];
  if (!threshold && spec.kind === "timeline") {
    const ranks = new Map(spec.states.map(([value, name]) => [value, BAD_STATES.indexOf(name) + 1]).filter(([, rank]) => rank > 0));
    const bad = (text) => [...ranks].map(([value, rank]) => `((${text}) == ${value}) * 0 + ${rank} or `).join("");
    return { extreme: "worst", badness: (value) => ranks.get(value) ?? 0, ranking: (text) => `topk(${WORST}, ${bad(text)}(${text}) * 0)` };
  }
  const isLowWorse = threshold ? threshold.operator.startsWith("<") : spec.low_is_worse;
  return isLowWorse
    ? { extreme: "lowest", badness: (value) => -value, ranking: (text) => `bottomk(${WORST}, ${text})` }
    : { extreme: "highest", badness: (value) => value, ranking: (text) => `topk(${WORST}, ${text})` };
}

/** The number of series of an expression. `at` holds the parameters of the instant query. Errors are left to the range query. */
export async function count(text, at, signal) {
  const data = await ask("query", { ...at, query: `count(${text})` }, signal).catch(() => null);
  return Number(data?.result[0]?.value?.[1] ?? 0);
}

/**
 * Restricts the selectors of an expression to the label values of its worst series, unless that could change their values. The labels
 * in `free` are not restricted.
 * @param {string[]} [free]
 */
export async function narrowed(text, order, at, signal, free = []) {
  if (CROSS_SERIES.test(text)) return text;
  const worst = (await ask("query", { ...at, query: order.ranking(text) }, signal)).result.map(({ metric }) => metric);
  const isCommon = (name) => !["__name__", ...free].includes(name) && /^[A-Za-z_]\w*$/.test(name) && worst.every((labels) => name in labels);
  const names = Object.keys(worst[0] ?? {}).filter(isCommon);
  return filtered(text, Object.fromEntries(names.map((name) => [name, [...new Set(worst.map((labels) => labels[name]))]])));
}
