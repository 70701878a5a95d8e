// @ts-check
// Combines a panel's series, either by the values of one label or into a total.

import { ask } from "./api.js";
import { REPORTERS, labelRoles } from "./nodes.js";
import { filtered } from "./promql.js";
import { state } from "./state.js";

/**
 * A panel as `/api/v1/bundles` declares it, with the fields that the dashboard adds.
 * @typedef {object} Spec
 * @property {string} metric
 * @property {string} title
 * @property {string} kind
 * @property {string} unit
 * @property {string | null} histogram
 * @property {{ expression: string, legend: string }[]} targets The targets for thresholds come first.
 * @property {{ operator: string }[]} thresholds
 * @property {{ name: string }[]} labels
 * @property {boolean} [low_is_worse]
 * @property {string} [bundle] The title of its bundle.
 * @property {boolean} [isUnranked] Whether it shows all of its series, as the result of a query does.
 * @property {boolean} [headline]
 * @property {string} [sumOf] The metric that its targets add up, if they are totals already.
 * @property {string} [splitBy] The label by which its series are combined, or `TOTAL`.
 * @property {string} [statistic] How they are combined, in a word.
 */

/** Takes the place of a label to combine all series into one. */
export const TOTAL = "*";

/** Matches the rate or increase of a counter, whose series can be added. */
const ADDITIVE = /^(?:round\(|sum without \([^)]*\) \()?(rate|increase)\([\w:]+(?:\{[^}]*\})?\[[^\]]+\]\)(?:\)| or rate\([\w:]+\[\$window\]\))?$/;
/** Matches the counters of the consensus bundles in which every node of a group counts the same events. */
const REPLICATED = /_(committed|state_transitions|quorum_certificates|(leader|view|config)_changes)_total$/;

/**
 * Whether a bundle describes the nodes of a Raft group or a BFT chain.
 * @param {string} title
 */
export const isConsensus = (title) => /^(Raft|HotStuff)/.test(title);

/** @param {Spec} spec */
export const isHeatmap = ({ kind, histogram }) => kind === "heatmap" && Boolean(histogram);

/**
 * The index of the first target after those that exist only for alerts.
 * @param {Spec} spec
 */
const firstOwn = ({ targets, thresholds }) => targets.length > thresholds.length ? thresholds.length : 0;
/** @param {Spec} spec */
const ownTargets = (spec) => spec.targets.slice(firstOwn(spec));

/** @param {Spec} spec */
export const canSplit = (spec) => spec.kind !== "timeline" && !spec.isUnranked && !spec.sumOf;
/** @param {Spec} spec */
export const canAdd = (spec) => !isHeatmap(spec) && ownTargets(spec).every(({ expression }) => ADDITIVE.test(expression));

/**
 * The labels that distinguish the events of a replicated counter. Series that agree in them count the same events.
 * @param {Spec} spec
 * @returns {string[] | null} Null if each series counts different events.
 */
function eventLabels({ bundle = "", metric, labels }) {
  if (!isConsensus(bundle) || !REPLICATED.test(metric)) return null;
  return [...labelRoles.groups, ...labels.map(({ name }) => name).filter((name) => !REPORTERS.includes(name))];
}

/**
 * @param {Spec} spec
 * @param {string} expression
 * @param {string[]} by
 */
function sumBy(spec, expression, by) {
  const labels = eventLabels(spec);
  const once = labels ? `max by (${[...new Set([...labels, ...by])].join(", ")}) (${expression})` : expression;
  return `sum by (${by.join(", ")}) (${once})`;
}

/**
 * The panel with one line for each value of `label`. Latencies show their 99th percentile, counters their sum, and all others
 * their worst value.
 * @param {Spec} spec
 * @param {string | undefined} label
 * @returns {Spec} `spec` itself if it cannot be split in this way.
 */
export function split(spec, label) {
  if (label === undefined || !canSplit(spec) || (label === TOTAL && !canAdd(spec))) return spec;
  const lines = { ...spec, kind: "lines", thresholds: [], splitBy: label };
  if (isHeatmap(spec)) {
    // A histogram that was scraped as text consists of its buckets.
    const expression = `histogram_quantile(0.99, sum by (${label}) (rate(${spec.histogram}[$window]))) `
      + `or histogram_quantile(0.99, sum by (le, ${label}) (rate(${spec.histogram}_bucket[$window])))`;
    return { ...lines, statistic: "p99", targets: [{ expression, legend: "" }] };
  }
  const isLowWorse = spec.thresholds[firstOwn(spec)]?.operator.startsWith("<") ?? spec.low_is_worse;
  const targets = ownTargets(spec).map(({ expression, legend, ...others }) => ({
    ...others,
    expression: canAdd(spec) ? sumBy(spec, expression, label === TOTAL ? [] : [label])
      : `${isLowWorse ? "min" : "max"} by (${label}) (${expression})`,
    legend: legend.includes("{{") ? "" : legend,
  }));
  const statistic = canAdd(spec) ? "total" : isLowWorse ? "lowest" : "highest";
  return { ...lines, histogram: null, low_is_worse: isLowWorse, statistic, targets };
}

/**
 * The total of a panel that shows the rate of one counter. `expression` queries it, and `of` computes it from all series of `target`.
 * `parts` queries it by the counter's own labels, such as `result`.
 * @param {Spec} spec
 * @returns {{ target: number, expression: string, parts: string, of: (series: [Record<string, string>, number][]) => number } | null}
 */
export function totalRate(spec) {
  const own = ownTargets(spec);
  if (!canSplit(spec) || spec.splitBy || own.length !== 1 || ADDITIVE.exec(own[0].expression)?.[1] !== "rate") return null;
  const names = eventLabels(spec);
  return {
    target: firstOwn(spec),
    expression: sumBy(spec, own[0].expression, []),
    parts: sumBy(spec, own[0].expression, spec.labels.map(({ name }) => name)),
    of(series) {
      /** @type {Map<string | number, number>} */
      const parts = new Map();
      series.forEach(([labels, value], index) => {
        const key = names ? JSON.stringify(names.map((name) => labels[name])) : index;
        parts.set(key, Math.max(parts.get(key) ?? value, value));
      });
      return [...parts.values()].reduce((sum, value) => sum + value, 0);
    },
  };
}

/**
 * Finds the labels that have several values in a panel at the end of a time range.
 * @param {Spec} spec
 * @param {{ from: number, to: number, step: number }} range
 * @returns {Promise<string[]>}
 */
export async function splittingLabels(spec, { from, to, step }) {
  const metrics = spec.histogram ? [spec.histogram, `${spec.histogram}_count`] : [spec.metric];
  const series = filtered(isHeatmap(spec) ? metrics.join(" or ") : ownTargets(spec)[0].expression, state.filter);
  // Prometheus's OTLP receiver adds `_total` to a counter that lacks it.
  const renamed = spec.targets.some(({ expression }) => expression.includes(`${spec.metric}_total[`)) ? [`${spec.metric}_total`] : [];
  /** @type {string[]} */
  const all = await ask("labels", { "match[]": [...metrics, ...renamed], start: from, end: to });
  const names = all.filter((name) => name !== "__name__" && /^[A-Za-z_]\w*$/.test(name));
  const results = await Promise.all(names.map((name) => {
    return ask("query", { query: `count(count by (${name}) (${series})) > 1`, time: to, range: to - from, step });
  }));
  return names.filter((_, index) => results[index].result.length > 0);
}
