// The page: asks for the bundles, keeps the stream of ticks, gives each tick to the panels in view, and says how things stand.

import { Live, ask } from "./api.js";
import { ALERTS_PER_RULE, forget, showAlerts, troubled } from "./alerts.js";
import { describesService, groups, hasData, inventory, lacksMetrics, layOut, panelsOf, showFolds } from "./bundles.js";
import { NodeTable, throughput } from "./cluster.js";
import { byId, colour, make, say } from "./dom.js";
import { showEndings } from "./ending.js";
import { Explorer, suggestQuery } from "./explore.js";
import { resetExtent, shownRange } from "./extent.js";
import { PanelSearch } from "./find.js";
import { clock, lasting, moment } from "./format.js";
import { absenceOfGroup, checkGroup, loadGroups, showSearch, startSearch, useBundles } from "./groups.js";
import { happened } from "./happened.js";
import { showHealth } from "./health.js";
import { chooseNodeWord, groupName, groupOf, labelName, labelRoles } from "./nodes.js";
import { Panel } from "./panel.js";
import { restorePlace, startPlaces } from "./place.js";
import { view } from "./plan.js";
import { keepOutOfFuture, showRange, startRange } from "./range.js";
import { GroupTable, sharesSeries } from "./rows.js";
import { markSection, showSections } from "./sections.js";
import { findOperations } from "./slowest.js";
import { isConsensus } from "./split.js";
import { applyTheme, begin, change, endTime, follow, state, switchTheme } from "./state.js";
import { TargetCount, hasTargets } from "./targets.js";
import { byTopic } from "./topics.js";
import { QUANTILES } from "./heatmap.js";
import { VALIDATOR_STATE, ValidatorTable } from "./validators.js";

/** After how long without a tick, in seconds, data are stale: at the least, and in times that ticks are apart. */
const STALE = 4;
const STALE_GAPS = 3;
/** So far behind, in seconds, no clock goes by itself. */
const OPENED = 60;
/** Queries and heat maps of one stream. */
const MOST_QUERIES = 180;

const panels = new Map();
/** The table of a Raft cluster's nodes, if there is such a cluster. */
let nodeTable = null;
/** The table of a chain's validators, if there is a chain. */
let validatorTable = null;
/** How many targets are up, if this is a fleet. */
let targetCount = null;
const groupTable = new GroupTable(byId("rows"));
let last = null;
let heardAt = performance.now();
let heardTime = Date.now() / 1000;
/** When a later time than before was heard of. */
let movedAt = -Infinity;
let gone = null;
let offset = 0;
let interval = 1;
/** How far apart ticks are, and the samples that charts are made of: where a backend answers, more than the engine's interval. */
let gap = 1;
let spacing = 1;
let isGap = false;
/** Why a backend answers nothing. */
let trouble = null;
/** Whose page it is. */
let whose = "tachometer";
/** Whether any Raft groups share their series. */
let hasRows = false;
/** Shows the latest alerts that are known. */
let showLatestAlerts = () => {};

/** The process's time: between ticks it goes on. */
const now = () => last === null ? Date.now() / 1000 : Math.min(Date.now() / 1000 + offset, last.time + 2 * gap);
/** Whether it is a history that was opened: its engine has no thread, and nobody moves its time. */
const isPast = () => last?.health?.state === "by hand" && performance.now() - movedAt > 3000 * gap;
/**
 * The newest time that there are values of, how far apart the values of a chart are at least, and how far back a tick's values reach
 * at least: two intervals, plus a margin for jitter. A page that polls gets no more than one tick a second.
 */
const clockOf = () => ({ now: last === null ? Date.now() / 1000 : last.time, least: Math.max(spacing, gap), reach: 2.5 * Math.max(spacing, 1) });

// Panels in view are loaded, and told of ticks.
const observer = new IntersectionObserver((entries) => {
  let isOther = false;
  for (const { target, isIntersecting } of entries) {
    const panel = panels.get(target);
    if (!panel || panel.isShown === isIntersecting) continue;
    panel.isShown = isIntersecting;
    if (isIntersecting) { panel.isDue = true; isOther = true; }
  }
  if (isOther) soon();
}, { rootMargin: "200px" });

function place(spec) {
  const panel = new Panel(spec, clockOf, (from, to) => change({ from: Math.floor(from), to: Math.ceil(to) }), renewStream);
  panels.set(panel.element, panel);
  observer.observe(panel.element);
  return panel.element;
}

function remove(element) {
  observer.unobserve(element);
  panels.get(element)?.destroy();
  panels.delete(element);
}

let timer = null;

/** Loads what is in view, and has the stream tell of it. */
function soon() {
  clearTimeout(timer);
  timer = setTimeout(() => {
    if (last === null) return;
    for (const panel of panels.values()) {
      if (panel.isShown && panel.isDue) panel.load();
    }
    updateOverview();
    renewStream();
  }, 120);
}

/** Updates what has queries of its own instead of a part in the stream. */
async function updateOverview() {
  targetCount?.update(last.time);
  explorer.update();
  checkGroup(hasRows);
  groupTable.update(last.time);
  validatorTable?.update(last.time);
  nodeTable?.update(last.time, last.causes ?? []);
  if (await findOperations(view(last.time, interval))) for (const panel of panels.values()) panel.arrange();
  for (const panel of panels.values()) if (panel.isShown) panel.slowest?.update();
}

/** The name of the group to which the `parameters` of a stream restrict its alerts, or null. */
function groupIn(parameters) {
  return groupName(Object.fromEntries(parameters.getAll("label").map((pair) => pair.split(/=(.*)/s)))) || null;
}

/** Restarts the stream if its queries have changed. A panel only knows its queries once it has loaded. */
function renewStream() {
  const isLoading = [...panels.values()].some((panel) => panel.isShown && panel.isLoading);
  const isForOtherGroup = groupIn(new URLSearchParams(streamed)) !== (groupName(state.filter) || null);
  if ((!isLoading || isForOtherGroup) && signature() !== streamed) live.renew();
}

function reload() {
  for (const panel of panels.values()) panel.isDue = true;
  soon();
}

/** Redraws the panels after the start of the charts or the names of the nodes have changed. */
function refit() {
  for (const panel of panels.values()) panel.refit();
  soon();
}

function wanted() {
  const parameters = new URLSearchParams({ limit: ALERTS_PER_RULE });
  for (const [name, value] of Object.entries(groupOf(state.filter))) parameters.append("label", `${name}=${value}`);
  // Health and alerts are in the title, too; nobody sees the rest.
  if (document.hidden) return parameters;
  const queries = new Set();
  const heatmaps = new Set();
  for (const panel of panels.values()) {
    const all = panel.wanted();
    if (queries.size + heatmaps.size + all.queries.length + all.heatmaps.length > MOST_QUERIES) continue;
    all.queries.forEach((query) => queries.add(query));
    all.heatmaps.forEach((query) => heatmaps.add(query));
  }
  // Windows of rates are those of the whole chart.
  const { from, to, step } = view(0, clockOf().least);
  parameters.append("range", to - from);
  parameters.append("step", step);
  queries.forEach((query) => parameters.append("query", query));
  heatmaps.forEach((query) => parameters.append("heatmap", query));
  if (heatmaps.size) QUANTILES.forEach(([quantile]) => parameters.append("quantile", quantile));
  return parameters;
}

const signature = () => wanted().toString();
let streamed = "";

/** A link's end is rounded up from `now()`, which runs ahead of the newest data. */
function correctRange() {
  if (last !== null) keepOutOfFuture(last.time, 2 * gap + 1);
}

function onTick(tick, parameters) {
  const before = last;
  heardAt = performance.now();
  heardTime = Date.now() / 1000;
  if (before !== null && tick.time > before.time) movedAt = heardAt;
  gone = null;
  interval = tick.interval ?? interval;
  gap = Math.max(interval, tick.gap ?? 0);
  const isSpacedAnew = spacing !== (tick.spacing ?? interval);
  spacing = tick.spacing ?? interval;
  offset = (tick.now ?? tick.time) - Date.now() / 1000;
  last = tick;
  correctRange();
  whose = tick.whose || "tachometer";
  say(byId("name"), whose);
  showState();
  // A backend that does not answer is not one without alerts.
  if (tick.causes) {
    showLatestAlerts = () => showAlerts(tick, groupIn(parameters), tick.now ?? tick.time, hasRows);
    showLatestAlerts();
  }
  if (before !== null && before.run !== tick.run) {
    // Another process: other bundles, another history.
    forget();
    showLatestAlerts = () => {};
    build();
    return;
  }
  if (before === null) { build(); return; }
  const answers = [...tick.values, ...tick.heatmaps];
  trouble = tick.gap && answers.length > 0 && answers.every(({ error }) => error) ? answers[0].error : null;
  // What is drawn stays until there is something newer.
  if (trouble) { isGap = true; showState(); return; }
  if (isGap || isSpacedAnew) {
    isGap = false;
    for (const panel of panels.values()) panel.noteOutage(tick.time);
    // Panels that have failed load again, even if the time stands still.
    soon();
  }
  if (document.hidden) return;
  const isNew = tick.time !== before.time;
  const values = new Map(parameters.getAll("query").map((query, index) => [query, tick.values[index]]));
  const heatmaps = new Map(parameters.getAll("heatmap").map((query, index) => [query, tick.heatmaps[index]]));
  for (const panel of panels.values()) {
    if (!panel.isShown) continue;
    if (panel.isDue) {
      if (isNew || panel.isLarge || panel.error) panel.load();
      continue;
    }
    // A tick that repeats its time counts too: the panel may have missed the first, or the rules may have run since.
    const needs = panel.wanted();
    const isAnswered = needs.queries.every((query) => values.has(query)) && needs.heatmaps.every((query) => heatmaps.has(query));
    if (isAnswered) panel.tick(tick.time, values, heatmaps);
    panel.refill();
  }
  updateOverview();
  showState();
}

function onGone(why) {
  isGap = true;
  gone ??= { why, since: Date.now() / 1000 };
  gone.why = why;
  showState();
}

/** Says how old what is shown is. */
function showState() {
  const silence = (performance.now() - heardAt) / 1000;
  const limit = Math.max(STALE, STALE_GAPS * gap);
  const age = last === null ? 0 : Math.max(silence, (last.age ?? 0) + silence);
  let name = "live";
  let text = state.to === null ? "live" : `${moment(state.from)} – ${moment(state.to)}`;
  if (isPast()) name = "past";
  if (state.to === null && last !== null && (isPast() || offset < -OPENED)) text = `as of ${moment(last.time)}`;
  let banner = "";
  if (last === null) {
    [name, text] = gone ? ["gone", "no response"] : ["connecting", "connecting"];
    if (gone) banner = `Cannot load data: ${gone.why}. Retrying.`;
  } else if (gone && silence > 1.5) {
    [name, text] = ["gone", "no response"];
    banner = `The process has not responded since ${clock(gone.since)}: ${gone.why}. Retrying.`;
  } else if (age > limit && !isPast()) {
    [name, text] = ["stale", "stale"];
    isGap = true;
    const since = Date.now() / 1000 - age;
    banner = silence > (last.age ?? 0)
      ? `No data has arrived since ${clock(heardTime)}, so the dashboard is out of date.`
      : `The process responds, but its last snapshot is from ${clock(since)}.`;
  }
  if (["live", "past"].includes(name) && trouble) {
    [name, text] = ["stale", "stale"];
    banner = `Queries are failing: ${trouble}. Retrying.`;
  }
  document.body.dataset.state = name;
  say(byId("state"), text);
  if (last !== null) {
    const isCurrent = name === "live" || name === "past";
    showHealth(last, { isHeard: name !== "gone" && silence <= limit, isCurrent, absence: absenceOfGroup() });
  }
  // Not part of the status: who has the page read to him does not want each second told.
  const old = isPast() ? `${lasting(Date.now() / 1000 - last.time)} ago` : `${lasting(age)} old`;
  say(byId("age"), last !== null && ["past", "stale", "gone"].includes(name) ? old : "");
  const element = byId("stale");
  element.hidden = banner === "";
  say(element, banner);
  // A link to another time shows that time; what is known of health is of now.
  byId("asof").hidden = state.to === null || last === null || last.time - state.to < Math.max(60, 3 * gap);
  showTab(name, text);
}

/** The tab says how things stand: who looks at many finds the one. */
function showTab(name, text) {
  const isSilent = name === "gone" || name === "stale";
  const trouble = troubled();
  const title = isSilent ? `${text} – ${whose}` : trouble ? `${trouble} – ${whose}` : whose;
  if (document.title !== title) document.title = title;
  const tone = isSilent ? "quiet" : trouble ? "bad" : "";
  const icon = byId("icon");
  if (icon.dataset.tone === tone) return;
  icon.dataset.mark ??= icon.href;
  icon.dataset.tone = tone;
  const disc = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="7" fill="${colour(tone || "good")}"/></svg>`;
  icon.href = tone ? `data:image/svg+xml,${encodeURIComponent(disc)}` : icon.dataset.mark;
}

/** Identifies the bundles, and the panels that are charted at once. */
const layoutOf = (all) => JSON.stringify(all.flatMap((group) => {
  const headlines = panelsOf([group]).filter(({ headline }) => headline).map(({ metric, isInOverview }) => [metric, isInOverview]);
  return group.isUndeclared ? headlines : [group.id, group.isIdle, headlines];
}));
let layoutTimer = null;

/** Says why the roles of labels may be wrong. */
const rolesProblem = make("p", { id: "unknown-roles", class: "error", role: "alert", hidden: true });

/** Reads `labelRoles` for the end of the time range, waiting at most `seconds`. Returns whether they have changed. */
async function learnRoles({ bundles }, seconds) {
  if (!bundles.some(({ title }) => isConsensus(title))) return false;
  const { doubt, ...roles } = await ask("page/roles", { time: endTime(last.time) }, AbortSignal.timeout(1000 * seconds))
    .catch(({ message }) => ({ doubt: `It is not known yet which nodes belong together: ${message}` }));
  rolesProblem.hidden = !doubt;
  say(rolesProblem, doubt ? `Totals and tables may be wrong. ${doubt}` : "");
  const before = JSON.stringify(labelRoles);
  return JSON.stringify(Object.assign(labelRoles, roles)) !== before;
}

/**
 * Rebuilds the page when bundles or metrics appear, such as a `static` or a fleet's first node, or when labels change their roles.
 * Checks less and less often.
 */
function watchLayout(all, pause) {
  clearTimeout(layoutTimer);
  const timer = layoutTimer = setTimeout(async () => {
    const known = document.hidden ? null : await inventory(true).catch(() => null);
    if (known && (layoutOf(groups(known)) !== layoutOf(all) || hasTargets(known) !== (targetCount !== null))) { build(); return; }
    if (known && await learnRoles(known, 120)) { build({ hasRoles: true }); return; }
    if (byId("search").hidden && !document.hidden) loadGroups();
    if (timer === layoutTimer) watchLayout(all, Math.min(2 * pause, 60_000));
  }, pause);
}

/** Lays the page out. `hasRoles` says that `labelRoles` have just been read. */
async function build({ hasRoles = false } = {}) {
  try {
    const known = await inventory();
    if (!hasRoles) await learnRoles(known, 5);
    const all = groups(known);
    watchLayout(all, 2000);
    chooseNodeWord(panelsOf(all.filter(describesService)));
    hasRows = sharesSeries(known);
    showLatestAlerts();
    showFilters();
    for (const element of [...panels.keys()]) remove(element);
    resetExtent(refit);
    const topics = byTopic(all);
    byId("panels").replaceChildren(...layOut(topics, place, soon));
    const prefix = all.find(({ raftPrefix }) => typeof raftPrefix === "string")?.raftPrefix;
    nodeTable = prefix === undefined ? null : new NodeTable(prefix, () => { refit(); watchLayout(all, 2000); });
    groupTable.element.hidden = !hasRows;
    const totals = nodeTable ? [throughput(prefix, hasRows)].filter(hasData(known.names)).map(place) : [];
    const states = panelsOf(all).find(({ metric }) => metric === VALIDATOR_STATE && known.names.includes(metric))?.states;
    validatorTable = states?.length ? new ValidatorTable(states) : null;
    const tables = [validatorTable, nodeTable].filter(Boolean).map(({ element }) => element);
    const overview = panelsOf(all).filter(({ isInOverview }) => isInOverview);
    const column = [...tables, ...tables.length ? [rolesProblem] : [], ...totals, ...overview.filter(({ isBelowTable }) => isBelowTable).map(place)];
    const cluster = column.length ? [make("div", { class: "cluster" }, ...column)] : [];
    targetCount = hasTargets(known) ? new TargetCount() : null;
    const targets = targetCount ? [targetCount.element] : [];
    byId("staged").replaceChildren(...targets, ...cluster, ...overview.filter(({ isBelowTable }) => !isBelowTable).map(place));
    byId("happened").replaceChildren(place(happened(known.names)));
    byId("welcome").hidden = !lacksMetrics(known, all);
    showEndings(known.names, last.time);
    showSections([byId("overview"), byId("explore"), ...byId("panels").children]);
    panelSearch.use(topics);
    suggestQuery(panelsOf(all), known.names);
    explorer.run();
    showState();
    restorePlace();
    soon();
    useBundles(all.filter(describesService), known.names);
  } catch (error) {
    onGone(error.message);
    setTimeout(build, 1000);
  }
}

function showFilters() {
  const nameOf = (name) => labelName(name, Object.keys(state.filter));
  const chips = Object.entries(state.filter).map(([name, value]) => make("button", {
    type: "button", class: "chip", title: value, "aria-label": `Remove the filter ${nameOf(name)} ${value}`,
    onclick: () => {
      const filter = { ...state.filter };
      delete filter[name];
      change({ filter });
    },
  }, make("span", { class: "name" }, `${nameOf(name)} = ${value}`), " ×"));
  byId("filters").hidden = chips.length === 0;
  byId("filters").replaceChildren(make("span", {}, "Only"), ...chips);
}

begin();
const explorer = new Explorer(place, remove, clockOf);
explorer.show();
startRange(() => clockOf().now);
showFilters();
startSearch(() => clockOf().now);
const panelSearch = new PanelSearch(place, remove);
panelSearch.show();

follow((changed) => {
  if (changed.has("theme")) {
    applyTheme();
    for (const panel of panels.values()) panel.redraw();
  }
  if (changed.has("range") || changed.has("from") || changed.has("to")) { correctRange(); showRange(); reload(); showState(); }
  if (changed.has("filter")) { showFilters(); showSearch(); reload(); }
  if (["split", "enlarged", "selected", "filter"].some((name) => changed.has(name))) {
    for (const panel of panels.values()) panel.arrange();
    soon();
  }
  if (changed.has("find")) panelSearch.show();
  if (changed.has("query")) { explorer.show(); explorer.run(); }
  if (changed.has("open")) showFolds();
  if (changed.has("place") || changed.has("find")) markSection();
});
// A place may be in a section that the listener above has yet to unfold, so this one comes second.
startPlaces();

byId("theme").addEventListener("click", switchTheme);
byId("link").addEventListener("click", async () => {
  // A link to what is seen now is one to its time, not to the last minutes before somebody looks.
  const shown = shownRange(now());
  const [from, to] = [Math.floor(shown.from), Math.ceil(shown.to)];
  const address = new URL(location.href);
  const given = new URLSearchParams(address.hash.slice(1));
  given.delete("range");
  given.set("from", from);
  given.set("to", to);
  address.hash = given;
  try {
    await navigator.clipboard.writeText(address.href);
    byId("link").textContent = "Copied";
  } catch {
    // Without a secure context there is no clipboard: the address bar has it.
    change({ from, to });
    byId("link").textContent = "Copy from the address bar";
  }
  setTimeout(() => { byId("link").textContent = "Link"; }, 2000);
});
document.addEventListener("visibilitychange", () => { if (document.hidden) soon(); else reload(); });
document.body.addEventListener("click", (event) => {
  if (event.target.matches?.(".skip")) { event.preventDefault(); byId(state.find.trim() ? "matches" : "panels").focus(); }
});

const live = new Live(() => {
  const parameters = wanted();
  streamed = parameters.toString();
  return parameters;
}, onTick, onGone);
setInterval(showState, 500);
