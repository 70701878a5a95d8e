// The search box that restricts the panels and alerts to one consensus group.

import { ask } from "./api.js";
import { byId, make } from "./dom.js";
import { change, state } from "./state.js";

/** The maximum number of suggestions. */
const SUGGESTIONS = 20;

let names = [];
let loading = null;
/** Metrics that every group has. Finding the groups among their series is much cheaper than among all series. */
let witnesses = [];

export const showGroup = (group) => change({ filter: { ...state.filter, group } });

/** Reloads the names of the groups, and shows the search box if there are several. */
export function loadGroups() {
  loading ??= ask("label/group/values", { "match[]": witnesses }).then((found) => {
    names = found.sort(new Intl.Collator("en", { numeric: true }).compare);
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
    const { group, ...filter } = state.filter;
    if (group !== undefined) change({ filter });
    return;
  }
  if (!names.includes(text)) await loadGroups();
  const found = matching();
  const candidates = [found.filter((name) => name === text), found.filter((name) => name.endsWith(`/${text}`)), found];
  const [group] = candidates.find((all) => all.length === 1) ?? [];
  if (group !== undefined) { showGroup(group); return; }
  const none = names.includes("(other)") ? `No group with charts of its own matches "${text}".` : `No group matches "${text}".`;
  input.setCustomValidity(found.length ? `${found.length} groups match. Type more of the name.` : none);
  input.reportValidity();
}

/** Shows the current filter in the search box. */
export function showSearch() {
  byId("group").value = state.filter.group ?? "";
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
