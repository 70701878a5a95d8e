// What is shown: a filter, a time and a place. It is kept in the address behind the `#`, so a link to the page is a link to this view.

import { forgetColours } from "./dom.js";
import { MAX_RANGE } from "./times.js";

/** Ranges that are offered, in seconds. @type {[number, string][]} */
export const RANGES = [[300, "5m"], [900, "15m"], [3600, "1h"], [21_600, "6h"], [86_400, "24h"]];

export const DEFAULT_RANGE = 300;

/** The places that every page has. */
export const OVERVIEW = "overview";
export const QUERY = "query";

const listeners = new Set();

export const state = {
  /** The last so many seconds; with `from` and `to`, those instead. */
  range: DEFAULT_RANGE,
  /** Whether no range has been chosen, so that the charts begin where the data does. */
  isFitted: true,
  /** @type {number | null} */
  from: null,
  /** @type {number | null} */
  to: null,
  /** Label to value: series without the label are shown as well. @type {Record<string, string>} */
  filter: {},
  /** The ID of the section, fold or panel that the window shows. */
  place: OVERVIEW,
  /** Ids of the groups that are unfolded. */
  open: new Set(),
  /** The label by which each panel is split, by panel ID. */
  split: new Map(),
  /** The ID of the enlarged panel. @type {string | null} */
  enlarged: null,
  /** The time that is selected on a heat map. @type {{ panel: string, from: number, to: number } | null} */
  selected: null,
  query: "",
  /** The text of the search for panels. */
  find: "",
  /** "light", "dark", or what the system says. */
  theme: "",
};

/** The end of the time range, given the time of the newest data. @type {(now: number) => number} */
export const endTime = (now) => state.to ?? now;

/** The place of an address that names none: what it opens. */
const impliedPlace = () => state.enlarged ?? state.selected?.panel ?? (state.query ? QUERY : [...state.open].at(-1) ?? OVERVIEW);

/** Tells of changes: the names of what changed are given. */
export function follow(listener) { listeners.add(listener); }

/** The query of a link as Prometheus has them, which alerts carry: `graph?g0.expr=…`. */
function takeLink() {
  const given = new URLSearchParams(location.search);
  if (!given.has("g0.expr")) return;
  const [, count, unit] = /^(\d+)([smhd])$/.exec(given.get("g0.range_input") ?? "") ?? [];
  const view = new URLSearchParams({ q: given.get("g0.expr") });
  if (count) view.set("range", count * { s: 1, m: 60, h: 3600, d: 86_400 }[unit]);
  history.replaceState(null, "", `./#${view}`);
}

function read() {
  const given = new URLSearchParams(location.hash.slice(1));
  const number = (name) => {
    const value = Number(given.get(name));
    return given.has(name) && Number.isFinite(value) && value > 0 ? value : null;
  };
  state.range = Math.min(number("range") ?? DEFAULT_RANGE, MAX_RANGE);
  state.isFitted = number("range") === null;
  state.from = number("from");
  state.to = number("to");
  if (state.from === null || state.to === null || state.to <= state.from) state.from = state.to = null;
  state.filter = {};
  for (const pair of given.getAll("filter")) {
    const at = pair.indexOf("=");
    if (/^[A-Za-z_]\w*$/.test(pair.slice(0, Math.max(at, 0)))) state.filter[pair.slice(0, at)] = pair.slice(at + 1);
  }
  state.open = new Set(given.getAll("open"));
  const splits = given.getAll("split").map((pair) => /^(.+)=([A-Za-z_]\w*|\*)$/.exec(pair)).filter(Boolean);
  state.split = new Map(splits.map(([, id, label]) => [id, label]));
  state.enlarged = given.get("enlarged");
  const [, panel, from, to] = /^(.+)=(\d{1,11})-(\d{1,11})$/.exec(given.get("slowest") ?? "") ?? [];
  state.selected = panel ? { panel, from: Number(from), to: Number(to) } : null;
  state.query = given.get("q") ?? "";
  state.find = given.get("find") ?? "";
  state.place = given.get("at") ?? impliedPlace();
  state.theme = ["light", "dark"].includes(given.get("theme")) ? given.get("theme") : saved();
}

function saved() {
  try { return localStorage.getItem("tachometer-theme") ?? ""; } catch { return ""; }
}

/** What one goes back from; a place, an unfolded section and a theme are not. */
const STEPS = ["range", "from", "to", "filter", "query", "split", "enlarged", "selected"];

function write(isStep) {
  const out = new URLSearchParams();
  if (state.from !== null) { out.set("from", state.from); out.set("to", state.to); }
  else if (!state.isFitted) out.set("range", state.range);
  for (const [name, value] of Object.entries(state.filter)) out.append("filter", `${name}=${value}`);
  for (const id of state.open) out.append("open", id);
  for (const [id, label] of state.split) out.append("split", `${id}=${label}`);
  if (state.enlarged) out.set("enlarged", state.enlarged);
  if (state.selected) out.set("slowest", `${state.selected.panel}=${state.selected.from}-${state.selected.to}`);
  if (state.query) out.set("q", state.query);
  if (state.find) out.set("find", state.find);
  if (state.place !== impliedPlace()) out.set("at", state.place);
  if (state.theme && state.theme !== saved()) out.set("theme", state.theme);
  const hash = out.toString();
  const address = hash ? `#${hash}` : location.pathname + location.search;
  if (isStep && hash !== location.hash.slice(1)) history.pushState(null, "", address);
  else history.replaceState(null, "", address);
}

/** Changes what is shown, and the address. A correction replaces the address, so that going back does not return to it. */
export function change(what, { isCorrection = false } = {}) {
  Object.assign(state, "range" in what && { isFitted: false }, what);
  const names = new Set(Object.keys(what));
  write(!isCorrection && STEPS.some((name) => names.has(name)));
  for (const listener of listeners) listener(names);
}

/** Whether a theme is dark, as it is in force. */
export function isDark() {
  return state.theme ? state.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
}

export function applyTheme() {
  document.documentElement.dataset.theme = isDark() ? "dark" : "light";
  forgetColours();
}

export function switchTheme() {
  const theme = isDark() ? "light" : "dark";
  try { localStorage.setItem("tachometer-theme", theme); } catch { /* Then it is kept in the address. */ }
  change({ theme });
}

export function begin() {
  takeLink();
  read();
  applyTheme();
  addEventListener("popstate", () => {
    read();
    for (const listener of listeners) listener(new Set(Object.keys(state)));
  });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
    for (const listener of listeners) listener(new Set(["theme"]));
  });
}
