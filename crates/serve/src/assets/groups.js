// The search box that restricts the panels and alerts to one consensus group.

import { ask } from "./api.js";
import { byId, make } from "./dom.js";
import { groupLabels, groupName, groupOf, labelRoles } from "./nodes.js";
import { change, state } from "./state.js";

/** The maximum number of suggestions. */
const SUGGESTIONS = 20;

let names = [];
/** The labels of each group, by its name. */
let labelsByName = new Map();
let loading = null;
/** Metrics that every group has. Finding the groups among their series is much cheaper than among all series. */
let witnesses = [];

/** Restricts the page to the group in `labels`, or to none if they name none. */
export function showGroupOf(labels) {
  const others = Object.entries(state.filter).filter(([name]) => !groupLabels().includes(name));
  change({ filter: { ...Object.fromEntries(others), ...groupOf(labels) } });
}

export const showGroup = (group) => showGroupOf({ group });

/** Returns the labels of each group. */
async function findGroups() {
  const match = { "match[]": witnesses };
  const all = await ask("labels", match);
  const used = groupLabels().filter((name) => all.includes(name));
  if (used.length === 0) return [];
  if (used.length === 1) return (await ask(`label/${used[0]}/values`, match)).map((value) => ({ [used[0]]: value }));
  const selectors = witnesses.length ? witnesses : labelRoles.names.length ? ["raft_node_info"] : used.map((name) => `{${name}!=""}`);
  const { result } = await ask("query", { query: `count by (${used.join(", ")}) (${selectors.join(" or ")})` });
  return result.map(({ metric }) => metric).filter(groupName);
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

export function startSearch() {
  const input = byId("group");
  input.addEventListener("focus", loadGroups);
  input.addEventListener("input", ({ inputType }) => {
    input.setCustomValidity("");
    suggest();
    // A suggestion was chosen, or the box was cleared with its button.
    if (inputType === undefined || inputType === "insertReplacementText") submit();
  });
  byId("search").addEventListener("submit", (event) => { event.preventDefault(); submit(); });
  showSearch();
}
