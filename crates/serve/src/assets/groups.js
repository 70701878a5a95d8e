// The search box that restricts the page to one consensus group, and the check that the chosen group still exists.
//
// Without the series `raft_node_info`, only the labels `group`, `shard` and `partition` identify a group, because the roles of other labels
// cannot be inferred.

import { ask } from "./api.js";
import { byId, make } from "./dom.js";
import { groupLabels, groupName, groupOf, labelRoles } from "./nodes.js";
import { quoted } from "./promql.js";
import { change, endTime, state } from "./state.js";
import { RELOAD } from "./worst.js";

/** The maximum number of suggestions. */
const SUGGESTIONS = 20;

/** The groups that have data at the end of the time range. */
let names = [];
/** The labels of each group, by its name. */
let labelsByName = new Map();
let loading = null;
/** Metrics that every group has. Finding the groups among their series is much cheaper than among all series. */
let witnesses = [];
/** Returns the time of the newest data. */
let now = () => Date.now() / 1000;

/** Restricts the page to the group in `labels`, or to none if they name none. */
export function showGroupOf(labels) {
  const others = Object.entries(state.filter).filter(([name]) => !groupLabels().includes(name));
  change({ filter: { ...Object.fromEntries(others), ...groupOf(labels) } });
}

export const showGroup = (group) => showGroupOf({ group });

/** The selectors of series that show a group. `labels` are those that name groups. */
function selectorsOf(labels) {
  if (witnesses.length) return witnesses;
  return labelRoles.names.length ? ["raft_node_info"] : labels.map((name) => `{${name}!=""}`);
}

/** Returns the labels of each group that has data at the end of the time range. */
async function findGroups() {
  const all = await ask("labels", { "match[]": witnesses });
  const used = groupLabels().filter((name) => all.includes(name));
  if (used.length === 0) return [];
  const query = selectorsOf(used).map((selector) => `count by (${used.join(", ")}) (${selector})`).join(" or ");
  const { result } = await ask("query", { query, time: endTime(now()) });
  return result.map(({ metric }) => metric).filter(groupName);
}

/** The selector of all series of the group with exactly these `labels`. */
const seriesOf = (labels) => `{${Object.entries(labels).map(([name, value]) => `${name}=${quoted(value)}`).join(",")}}`;

/** Whether the history has any series of a group. */
const hasExisted = async (labels) => (await ask("labels", { "match[]": seriesOf(labels) })).length > 0;

/** The last check of the chosen group: its name, the times of the data and of `performance.now()`, and the result. */
let checked = { name: "" };

/** Why the chosen group has no current data, as a status and a sentence, or null if it has. */
export const absenceOfGroup = () => checked.name === groupName(state.filter) ? checked.absence ?? null : null;

/** Checks that the chosen group has current data. `hasRows` says that a group can run without series of its own. */
export async function checkGroup(hasRows) {
  const [name, labels, time] = [groupName(state.filter), groupOf(state.filter), now()];
  if (!name) { checked = { name }; return; }
  if (name === checked.name && (time === checked.time || performance.now() < checked.restsUntil)) return;
  const check = checked = { name, time, restsUntil: Infinity, absence: absenceOfGroup() };
  try {
    // The results of rules outlive their group, so they do not count.
    const query = (witnesses.length ? witnesses : [""]).map((metric) => `count(${metric}${seriesOf(labels)})`).join(" or ");
    if ((await ask("query", { query, time })).result.length) check.absence = null;
    else if (hasRows) check.absence = { status: "unknown", text: `The group ${name} has no series of its own now.` };
    else if (await hasExisted(labels)) check.absence = { status: "gone", text: `The group ${name} is gone. An earlier time range shows its past.` };
    else check.absence = { status: "unknown", text: `There is no group ${name}.` };
  } catch {
    check.time = null;
  }
  check.restsUntil = performance.now() + 1000 * RELOAD;
}

/** Reloads the names of the groups, and shows the search box if there are several. */
export function loadGroups() {
  loading ??= findGroups().then((found) => {
    labelsByName = new Map(found.map((labels) => [groupName(labels), labels]));
    names = [...labelsByName.keys()].sort(new Intl.Collator("en", { numeric: true }).compare);
    byId("search").hidden = names.length < 2;
    suggest();
  }).catch(() => { /* The previous names remain. */ }).finally(() => { loading = null; });
  return loading;
}

/** Finds the groups through one recorded metric of each bundle, or through all metrics if there are no bundles. */
export function useBundles(bundles, recorded) {
  const isPlain = ({ metric, type, labels }) => type !== "histogram" && labels.length === 0 && recorded.includes(metric);
  witnesses = bundles.map(({ sections }) => sections.flatMap(({ panels }) => panels).find(isPlain)?.metric);
  if (witnesses.includes(undefined)) witnesses = [];
  loadGroups();
}

function matching() {
  const text = byId("group").value.trim().toLowerCase();
  return names.filter((name) => name.toLowerCase().includes(text));
}

function suggest() {
  byId("groups").replaceChildren(...matching().slice(0, SUGGESTIONS).map((value) => make("option", { value })));
}

/** Applies the group that was typed: by its full name, its last part, or any part that is unique. Empty text removes the filter. */
async function submit() {
  const input = byId("group");
  const text = input.value.trim();
  if (!text) {
    if (groupName(state.filter)) showGroupOf({});
    return;
  }
  if (!names.includes(text)) await loadGroups();
  // A group that is gone is not offered, but its full name still leads to its past.
  if (!names.includes(text) && await hasExisted({ group: text }).catch(() => false)) { showGroup(text); return; }
  const found = matching();
  const candidates = [found.filter((name) => name === text), found.filter((name) => name.endsWith(`/${text}`)), found];
  const [group] = candidates.find((all) => all.length === 1) ?? [];
  if (group !== undefined) { showGroupOf(labelsByName.get(group)); return; }
  const none = names.includes("(other)") ? `No group with charts of its own matches "${text}".` : `No group matches "${text}".`;
  input.setCustomValidity(found.length ? `${found.length} groups match. Type more of the name.` : none);
  input.reportValidity();
}

/** Shows the current filter in the search box. */
export function showSearch() {
  byId("group").value = groupName(state.filter);
  byId("group").setCustomValidity("");
}

/** Connects the search box. `newest` returns the time of the newest data. */
export function startSearch(newest) {
  now = newest;
  const input = byId("group");
  input.addEventListener("focus", loadGroups);
  input.addEventListener("input", ({ inputType }) => {
    input.setCustomValidity("");
    suggest();
    // A suggestion was chosen, or the box was emptied.
    if (inputType === undefined || inputType === "insertReplacementText" || !input.value.trim()) submit();
  });
  byId("search").addEventListener("submit", (event) => { event.preventDefault(); submit(); });
  showSearch();
}
