// The alerts, with one row for each cause.

import { byId, make, prose } from "./dom.js";
import { clock, counted, inUnit, lasting, moment, usualSeverity } from "./format.js";
import { showGroupOf } from "./groups.js";
import { causeName, groupLabels, groupName, groupOf, labelName } from "./nodes.js";

/** The number of alerts of each rule that a row lists. The server sends the worst. */
export const ALERTS_PER_RULE = 5;
/** The maximum number of rows for firing causes, and separately for pending causes. */
const ROWS = 30;
/** How long a resolved alert stays on the page, in seconds, and how many are shown. */
const REMEMBERED = 300;
const RESOLVED_ROWS = 5;
const RANK = { page: 0, critical: 1, warning: 2 };

/** The rules that are firing or were resolved, each as a cause with a single alert, by node and rule. */
let firing = new Map();
const resolved = new Map();
let shown = "";
let shownGroup = null;

const seconds = (time) => Date.parse(time) / 1000;
const isFiring = ({ state }) => state === "firing";
const rankOf = ({ severity }) => RANK[usualSeverity(severity)] ?? 3;
const labelsOf = ({ labels }) => JSON.stringify(Object.entries(labels).sort());

/** One alert of a cause. */
function detail({ labels, annotations = {}, value, state }) {
  const { alertname, severity = "", component, ...others } = labels;
  const group = groupName(labels);
  for (const name of Object.keys(groupOf(labels))) delete others[name];
  const names = Object.entries(others).map(([name, text]) => `${labelName(name, Object.keys(others))} ${text}`);
  const about = [alertname, state, `value ${inUnit(Number(value), "number")}`, ...names, component ? `component ${component}` : ""];
  const link = group && make("button", { type: "button", class: "link", title: "Show only this group", onclick: () => showGroupOf(labels) }, group);
  return make("li", { class: `said ${severity}`, "data-alert": alertname, "data-kind": state },
    make("p", {}, make("strong", {}, annotations.summary || alertname), ...prose(annotations.description ? `: ${annotations.description}` : "")),
    make("p", { class: "quiet" }, link, link ? " · " : "", about.filter(Boolean).join(" · ")));
}

/** The rules of a cause with the number of their alerts, and on a click the worst alerts. */
function details({ rules, alerts }) {
  const times = (count) => count > 1 ? ` ×${count.toLocaleString("en")}` : "";
  const parts = rules.flatMap(({ name, firing: count, pending }) => [count && `${name}${times(count)}`, pending && `${name}${times(pending)} pending`]);
  const omitted = rules.reduce((sum, rule) => sum + rule.firing + rule.pending, 0) - alerts.length;
  const rest = omitted > 0 ? make("li", { class: "said" }, `${counted(omitted, "more alert")} not listed`) : null;
  return make("details", {}, make("summary", {}, parts.filter(Boolean).join(", ")), make("ul", {}, ...alerts.map(detail), rest));
}

/** The sentences of a row, by their class. They contain measurements, so they change more often than the rest of the row. */
function sentences({ state, diagnosis, alerts: [{ labels, annotations = {} }] }) {
  const { summary, action = "" } = annotations;
  // A description may say that the condition has lasted, which is not yet true of a pending alert.
  const description = state === "firing" && annotations.description || "";
  if (!diagnosis?.text) return { lead: summary || labels.alertname, description, action };
  return { lead: diagnosis.text, description: [summary || labels.alertname, description].filter(Boolean).join(": "), action: diagnosis.advice ?? action };
}

/** Writes the sentences of a cause into its row. */
function describe(element, cause) {
  for (const [name, text] of Object.entries(sentences(cause))) {
    const part = element.querySelector(`.${name}`);
    if (!part || part.dataset.text === text) continue;
    part.dataset.text = text;
    part.replaceChildren(...text ? prose(text) : []);
  }
}

/** The badge with the number of a cause's groups. `hasRows` says that groups share their series, so that the alerts cannot count them. */
function affected({ groups }, hasRows) {
  return groups > 1 && !hasRows ? make("span", { class: "badge affected" }, counted(groups, "group")) : null;
}

/** A cause: the node at fault, the groups that it affects, what is wrong, and what to check next. */
function row(cause, now, hasRows) {
  const { groups, named, state, diagnosis, alerts: [{ labels }] } = cause;
  const node = cause.node && causeName(cause.node);
  const severity = cause.severity ?? "";
  const isNamed = named && (groups === 1 || !hasRows);
  const isResolved = state === "resolved";
  const since = seconds(cause.since);
  const [badge, tone] = isResolved ? [state, "good"] : isFiring(cause) ? [severity || state, usualSeverity(severity)] : [state, state];
  const element = make("li", { class: `alert ${state} ${severity}`, "data-alert": labels.alertname, "data-kind": state, "data-node": node },
    make("p", { class: "line" },
      make("span", { class: `badge ${tone}` }, badge),
      node ? make("strong", { class: "node" }, node) : null,
      affected(cause, hasRows),
      diagnosis?.text ? null : make(node ? "span" : "strong", { class: "lead" }),
      isNamed ? make("span", { class: "quiet" }, `in ${named.join("; ")}`) : null,
      make("span", { class: "when", title: isResolved ? "" : `for ${lasting(now - since)}` },
        isResolved ? `resolved at ${clock(cause.resolvedAt)}` : `${state} since ${moment(since)}`)),
    diagnosis?.text ? make("p", { class: "lead diagnosis" }) : null,
    ...isResolved ? [] : [make("p", { class: "description" }), make("p", { class: "action" }), details(cause)]);
  describe(element, cause);
  return element;
}

/** Notes the rules that have stopped firing. A rule whose alerts are merely attributed to another node has not. */
function remember(causes, now) {
  const next = new Map();
  const listed = new Set();
  for (const cause of causes) {
    for (const alert of cause.alerts.filter(isFiring)) {
      const key = JSON.stringify([cause.node, alert.labels.alertname]);
      if (!next.has(key)) next.set(key, { node: cause.node, alerts: [alert] });
      listed.add(labelsOf(alert));
    }
  }
  const names = new Set([...next.values()].map(({ alerts }) => alerts[0].labels.alertname));
  const continues = (key, { node, alerts: [alert] }) => {
    return next.has(key) || listed.has(labelsOf(alert)) || (node === null && names.has(alert.labels.alertname));
  };
  for (const [key, cause] of firing) {
    if (!continues(key, cause)) resolved.set(key, { ...cause, state: "resolved", resolvedAt: now });
  }
  for (const [key, cause] of resolved) {
    if (continues(key, cause) || now - cause.resolvedAt > REMEMBERED) resolved.delete(key);
  }
  firing = next;
}

/** Forgets the alerts of another process or another group. */
export function forget() {
  firing = new Map();
  resolved.clear();
}

/** Rules that read metrics which do not exist, and so may never fire. */
function missing(notes) {
  if (!notes.length) return "";
  const title = notes.length === 1 ? "1 rule reads a metric that does not exist" : `${notes.length} rules read metrics that do not exist`;
  const items = notes.map(([rule, note]) => make("li", {}, make("strong", {}, rule), `: ${note}`));
  return make("details", { class: "quiet missing" }, make("summary", {}, title), make("ul", {}, ...items));
}

/** A few words about the worst problem, for the title of the tab. */
let trouble = "";
export const troubled = () => trouble;

function heading(active, pending, group, elsewhere) {
  const scope = group === null ? "" : ` in ${group}`;
  const counts = [active ? `${active} firing` : "", pending ? `${pending} pending` : ""].filter(Boolean);
  return `${counts.join(", ") || "No alerts"}${scope}${elsewhere ? ` (${elsewhere} more in other groups)` : ""}`;
}

/** Shows the causes of a tick, the most important first. `group` names the filter with which the tick was requested. */
export function showAlerts({ alerts, causes, notes = [] }, group, now, hasRows = false) {
  if (group !== shownGroup) forget();
  shownGroup = group;
  // A cause that lists no alerts affects only other groups.
  const all = causes.filter((cause) => cause.alerts.length).map((cause) => ({ ...cause, alerts: cause.alerts.map((at) => alerts[at]) }));
  remember(all, now);
  // A server that diagnoses the causes also knows which of them matters most.
  if (!causes.some(({ diagnosis }) => diagnosis)) {
    all.sort((a, b) => rankOf(a) - rankOf(b) || !a.node - !b.node || seconds(b.since) - seconds(a.since));
  }
  const [active, pending] = [all.filter(isFiring), all.filter((cause) => !isFiring(cause))];
  const gone = [...resolved.values()].sort((a, b) => b.resolvedAt - a.resolvedAt).slice(0, RESOLVED_ROWS);
  trouble = active.length ? causeName(active[0].node ?? active[0].alerts[0].labels.alertname) : "";
  if (active.length > 1) trouble += ` and ${active.length - 1} more`;
  const items = [...active.slice(0, ROWS), ...pending.slice(0, ROWS)];
  const title = heading(active.length, pending.length, group, causes.length - all.length);
  const outline = items.map(({ node, groups, named, rules, since, diagnosis, alerts: [first] }) => {
    return [node, groups, named, rules, since, Boolean(diagnosis?.text), node ?? labelsOf(first)];
  });
  const signature = JSON.stringify([title, group, hasRows, groupLabels(), labelName("replica"), outline, gone.map((one) => one.resolvedAt), notes]);
  if (signature === shown) {
    const elements = byId("alerts").querySelectorAll(".alert");
    items.forEach((cause, index) => describe(elements[index], cause));
    return;
  }
  shown = signature;
  const keyOf = ({ dataset }) => dataset.node ?? dataset.alert;
  const unfolded = new Set([...byId("alerts").querySelectorAll(".alert > details[open]")].map((one) => keyOf(one.parentElement)));
  const rows = [...items, ...gone].map((cause) => row(cause, now, hasRows));
  for (const one of rows) if (unfolded.has(keyOf(one))) one.querySelector("details")?.setAttribute("open", "");
  if (all.length > items.length) rows.splice(items.length, 0, make("li", { class: "quiet" }, `${all.length - items.length} more not shown`));
  const scrollTop = byId("alerts").querySelector(".alerts")?.scrollTop ?? 0;
  const list = rows.length ? make("ul", { class: "alerts" }, ...rows) : null;
  byId("alerts").replaceChildren(make("h2", { role: "status" }, title), list ?? "", missing(notes));
  if (list) list.scrollTop = scrollTop;
}
