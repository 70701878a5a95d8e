// What panels there are: of the bundles in use, as they declare them, and for every other metric one made of its type.

import { ask } from "./api.js";
import { addBand } from "./bands.js";
import { make, prose } from "./dom.js";
import { ENDED } from "./ending.js";
import { counted } from "./format.js";
import { sharesSeries } from "./rows.js";
import { change, state } from "./state.js";
import { companions } from "./timeline.js";

/** A section of undeclared metrics that has more panels than this is divided by the next word of their names. */
const GROUP = 24;
/** The number of undeclared metrics that are charted at once if no bundle describes the service. */
const HEADLINES = 12;
/** The height of a heat map in the overview, in pixels: with its slowest operations below it, and without them. */
const STAGED_HEIGHT = 250;
const PLAIN_HEIGHT = 400;
/** Metrics that every process has, which do not describe the service. */
const COMMON = /^(tachometer|process)[_:]/;
/** The metrics of monitoring itself. */
const MONITORING = /^tachometer[_:]/;

/** The throughput and the latency of a chain, which are shown beside its validators. */
const CHAIN = ["hotstuff_transactions_committed_total", "hotstuff_block_commit_duration_seconds"];
/** A chain's failed requests are shown there too, although a Raft bundle declares their panel. */
const isOfFailures = ({ metric, title }) => metric === "raft_requests_total" && title.startsWith("Failed");

const UNITS = [[/_seconds(_total)?$/, "seconds"], [/_bytes(_total)?$/, "bytes"], [/_ratio$/, "ratio"]];

function unitOf(metric, type, unit) {
  const plain = UNITS.find(([pattern, name]) => pattern.test(metric.replace(/_(min|max)$/, "")) || unit === name)?.[1] ?? "number";
  if (type !== "counter") return plain;
  return plain === "bytes" ? "bytes_per_second" : plain === "seconds" ? "number" : "per_second";
}

/** A panel for a metric of which only the metadata are known. */
function made(metric, { type, help, unit }) {
  const base = {
    metric, type, help, question: help, title: metric, thresholds: [], states: [], headline: false,
    derived: null, histogram: null, labels: [], unit: unitOf(metric, type, unit),
  };
  if (type === "histogram") {
    return { ...base, kind: "heatmap", histogram: metric, targets: [] };
  }
  let expression = type === "counter" ? `rate(${metric}[$window])` : metric;
  // As in a bundle's default panel, a Unix time is charted as its age, and 0 stands for "never".
  if (type !== "counter" && /[_:]timestamp_seconds$/.test(metric)) {
    expression = `time() - (${metric} > 0)`;
    base.question = `${help} The chart shows the timestamp's age.`.trim();
  }
  return { ...base, kind: "lines", targets: [{ expression, legend: "" }] };
}

/** The bundles that every process has. */
const PROCESS_BUNDLES = ["process", "process_starvation"];

/** Whether a group of panels is a bundle that the service itself records. */
export const describesService = ({ id, isIdle, isUndeclared }) => !PROCESS_BUNDLES.includes(id) && !isIdle && !isUndeclared;

/** Returns a test of whether a panel reads any of the metrics `names`. Every panel passes if the names are unknown. */
export function hasData(names) {
  const known = new Set(names);
  return ({ metric, targets }) => {
    const words = [metric, ...targets.flatMap(({ expression }) => expression.match(/[\w:]+/g) ?? [])];
    return known.size === 0 || words.some((word) => known.has(word) || known.has(`${word}_bucket`));
  };
}

/** Sorts the panels of undeclared metrics into sections, by the first `words` words of their names. */
function sectionsOf(panels, words = 1, rest = "") {
  const prefixOf = ({ metric }) => metric.match(/[_:]*[^_:]+/g)?.slice(0, words).join("") ?? metric;
  const byPrefix = new Map();
  for (const panel of panels) byPrefix.set(prefixOf(panel), [...byPrefix.get(prefixOf(panel)) ?? [], panel]);
  // A prefix that only one or two metrics share leaves them in the section that is being divided.
  const isKept = ([prefix, members]) => words > 1 && (members.length < 3 || prefix === rest);
  const section = (title, members) => members.length ? [{ id: `other/${title}`, title, panels: members }] : [];
  return [
    ...section(rest, [...byPrefix].filter(isKept).flatMap(([, members]) => members)),
    ...[...byPrefix].filter((entry) => !isKept(entry)).flatMap(([prefix, members]) => {
      return members.length > GROUP ? sectionsOf(members, words + 1, prefix) : section(prefix, members);
    }),
  ];
}

let hasDataNow = hasData([]);

/** Whether a panel reads any metric of the latest inventory. */
export const isEverRecorded = (panel) => hasDataNow(panel);

/** Loads the bundles, and the metadata and names of all metrics. Unless `isStrict`, it goes on without the last two. */
export async function inventory(isStrict = false) {
  const optional = (path, fallback) => isStrict ? ask(path) : ask(path).catch(() => fallback);
  const [bundles, metadata, names] = await Promise.all([ask("bundles"), optional("metadata", {}), optional("label/__name__/values", null)]);
  hasDataNow = hasData(names ?? []);
  return { bundles, metadata, names: names ?? [], hasNames: names !== null };
}

/** Whether the application is known to have no metrics beyond those of every process. */
export function lacksMetrics({ hasNames }, all) {
  const own = panelsOf(all.filter(({ isUndeclared }) => isUndeclared)).filter(({ metric }) => !COMMON.test(metric));
  return hasNames && own.length === 0 && !all.some(describesService);
}

/** All groups of panels: those of the service, then those of its process, of idle bundles and of monitoring itself. */
export function groups({ bundles, metadata, names }) {
  const declared = new Set();
  const out = [];
  const isCharted = hasData(names);
  // A validator records its loop and its disk in the Raft bundles, but has no Raft peers.
  const hasOnlyValidators = names.includes("hotstuff_own_state") && !names.includes("raft_follower_lag_seconds");
  // Until a group is promoted, there are no roles to show.
  const hasOnlyRows = sharesSeries({ names }) && !names.includes("raft_current_term");
  for (const bundle of bundles) {
    const isMinor = hasOnlyValidators && bundle.prefix === "raft_";
    const extra = companions(bundle);
    const sections = bundle.sections.map(({ title, panels }) => ({
      id: `${bundle.id}/${title}`,
      title: title || bundle.title,
      panels: panels.map((panel) => {
        declared.add(panel.metric);
        // A source such as etcd has only some of a bundle's metrics. The other panels stay in their collapsed sections.
        const headline = panel.headline && !isMinor && isCharted(panel) && !(hasOnlyRows && panel.metric === "raft_node_state");
        return { ...panel, headline, bundle: bundle.title, companions: panel.kind === "timeline" && headline ? extra : undefined };
      }),
    }));
    // What nobody records here, an event store's panels beside a Raft cluster's, stays folded up behind the others.
    const isRecorded = ({ metric }) => names.includes(metric) || names.includes(`${metric}_bucket`);
    const isIdle = names.length > 0 && !sections.some(({ panels }) => panels.some(isRecorded));
    const raftPrefix = bundle.name === "RaftMetrics" && !isIdle && !isMinor ? bundle.prefix : null;
    const ingestion = bundle.name === "EventStoreMetrics" && !isIdle ? `${bundle.prefix}events_ingested_total` : null;
    const { id, prefix, title } = bundle;
    out.push({ id, prefix, raftPrefix, ingestion, title, help: bundle.help.replace(/ See the module\.$/, ""), sections, isIdle });
  }
  const others = [];
  const known = new Map(Object.entries(metadata).map(([metric, all]) => [metric, all[0]]));
  for (const name of names) {
    const histogram = /^(.+)_bucket$/.exec(name)?.[1];
    if (histogram && !known.has(histogram)) known.set(histogram, { type: "histogram", help: "", unit: "" });
  }
  // What nobody describes is there all the same; parts of classic histograms and summaries are not metrics.
  for (const name of names) {
    const part = /^(.+)_(bucket|sum|count|total|created)$/.exec(name)?.[1];
    if (!known.has(name) && !(part && known.has(part)) && !declared.has(name) && !/_bucket$/.test(name)) {
      known.set(name, { type: name.endsWith("_total") ? "counter" : "gauge", help: "", unit: "" });
    }
  }
  const isGauge = (metric) => known.get(metric)?.type === "gauge";
  /** Gives a peak gauge its band, whose edges then count as declared. */
  const banded = (panel) => {
    for (const edge of addBand(panel, isGauge)) declared.add(edge);
    return panel;
  };
  panelsOf(out).forEach(banded);
  for (const [metric, about] of [...known].sort(([a], [b]) => a.localeCompare(b))) {
    const name = about.type === "counter" && names.includes(`${metric}_total`) ? `${metric}_total` : metric;
    if (declared.has(name) || about.type === "info" || name === ENDED || /^ALERTS(_FOR_STATE)?$/.test(name)) continue;
    others.push(banded(made(name, about)));
  }
  const described = out.filter(describesService);
  const own = others.filter(({ metric }) => !COMMON.test(metric));
  if (described.length === 0) for (const panel of own.slice(0, HEADLINES)) panel.headline = true;
  const undeclared = (id, title, help, panels) => panels.length ? [{ id, title, help, isUndeclared: true, sections: sectionsOf(panels) }] : [];
  const isMonitoring = ({ metric }) => MONITORING.test(metric);
  const all = [
    ...described,
    ...undeclared("other", described.length ? "Other metrics" : "Metrics", "", others.filter((panel) => !isMonitoring(panel))),
    ...out.filter((group) => !described.includes(group)).sort((a, b) => a.isIdle - b.isIdle),
    ...undeclared("monitoring", "Monitoring", "The metrics that tachometer keeps about itself.", others.filter(isMonitoring)),
  ];
  markOverview(all, names);
  return all;
}

export const panelsOf = (all) => all.flatMap(({ sections }) => sections).flatMap(({ panels }) => panels);

/**
 * Marks the panels that are shown with the alerts, and that `layOut` leaves out: an event store's ingestion, a chain's throughput,
 * latency and failures, and the latencies that have stages, or else a Raft cluster's commit latency.
 */
function markOverview(all, names) {
  const hasStages = ({ metric, kind }) => {
    const stages = `${metric.replace(/(_duration)?_seconds$/, "")}_stage_seconds`;
    return kind === "heatmap" && [stages, `${stages}_total`].some((name) => names.includes(name));
  };
  const headlines = panelsOf(all).filter(({ headline }) => headline);
  const ingestions = all.map(({ ingestion }) => ingestion);
  for (const panel of headlines.filter(({ metric }) => ingestions.includes(metric))) panel.isInOverview = true;
  const isOfChain = (panel) => CHAIN.includes(panel.metric) || (isOfFailures(panel) && names.includes("hotstuff_own_state"));
  for (const panel of panelsOf(all).filter(isOfChain).filter(hasData(names))) {
    const layout = panel.kind === "heatmap" ? { height: STAGED_HEIGHT } : { isBelowTable: true };
    Object.assign(panel, { headline: true, isInOverview: true }, layout);
  }
  for (const panel of headlines.filter(hasStages)) {
    Object.assign(panel, { isInOverview: true, height: STAGED_HEIGHT, question: `${panel.question} Click a time to see the stages.`.trim() });
  }
  if (headlines.some(hasStages)) return;
  const commits = all.map(({ raftPrefix }) => `${raftPrefix}commit_latency_seconds`);
  for (const panel of headlines.filter(({ metric }) => commits.includes(metric))) Object.assign(panel, { isInOverview: true, height: PLAIN_HEIGHT });
}

/** The collapsible sections on the page, by their IDs. */
const folds = new Map();

/** Unfolds the sections that the state has open, and collapses the others. */
export function showFolds() {
  for (const [id, { fold, unfold }] of folds) {
    fold.open = state.open.has(id);
    unfold();
  }
}

/**
 * Puts groups onto the page: the headlines of all bundles first, everything behind them folded up. `place(panel, isWide)` makes the
 * element of a panel, `onOpen` is told when a section unfolds.
 */
export function layOut(all, place, onOpen) {
  folds.clear();
  const out = [];
  for (const group of all) {
    const isHeadline = (panel) => panel.headline && !group.isIdle;
    const headlines = group.sections.flatMap((section) => section.panels).filter((panel) => isHeadline(panel) && !panel.isInOverview);
    // States over time first: they are as wide as the page.
    headlines.sort((a, b) => (b.kind === "timeline") - (a.kind === "timeline"));
    const grid = headlines.length ? make("div", { class: "grid" }, ...headlines.map((panel) => place(panel))) : null;
    const sections = group.sections.map((section) => {
      const panels = section.panels.filter((panel) => !isHeadline(panel));
      if (panels.length === 0) return null;
      const inside = make("div", { class: "grid" });
      const fold = make("details", { class: "section", "data-section": section.id, "data-place": section.id },
        make("summary", {}, make("h3", {}, section.title), make("span", { class: "count" }, counted(panels.length, "panel"))), inside);
      const unfold = () => {
        if (!fold.open || inside.children.length > 0) return;
        inside.append(...panels.map((panel) => place(panel)));
        onOpen();
      };
      fold.addEventListener("toggle", () => {
        unfold();
        const open = new Set(state.open);
        if (fold.open) open.add(section.id);
        else open.delete(section.id);
        if (open.size !== state.open.size) change(fold.open ? { open, place: section.id } : { open });
      });
      folds.set(section.id, { fold, unfold });
      return fold;
    }).filter(Boolean);
    out.push(make("section", { class: "group", "data-bundle": group.id, "data-place": `${group.id}/`, "aria-label": group.title },
      make("h2", {}, group.title), make("p", { class: "help" }, ...prose(group.isIdle ? `Nothing recorded yet. ${group.help}` : group.help)), grid,
      make("div", { class: "folds" }, ...sections)));
  }
  showFolds();
  return out;
}
