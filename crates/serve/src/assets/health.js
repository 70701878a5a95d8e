// The health card. It shows the process's own status, unless that claims more than is known.

import { byId, make } from "./dom.js";
import { usualSeverity } from "./format.js";

/** The maximum number of monitoring problems, and of failed checks, that are listed. */
const LISTED = 3;

/** The start of a report's reason, which lists the unhealthy components. `describe_unhealthy` in the alerting crate writes it. */
const COMPONENT_LIST = /^.* (?:has a warning|has a critical problem|is failing)(?:; |$)/;

/** What a report has to say beyond the chips of its components and the rows of alerts: its own reason, and the checks that fail. */
function reasonOf({ why, components = [] }) {
  const unhealthy = components.filter(({ state }) => !["healthy", "unknown"].includes(state));
  const rest = unhealthy.length ? why?.replace(COMPONENT_LIST, "") : why?.replace(/^; /, "");
  const checks = unhealthy.flatMap(({ issues = [] }) => issues).filter(({ check }) => check).map(({ what }) => what);
  const more = checks.length > LISTED ? `and ${checks.length - LISTED} more` : "";
  return [rest, ...checks.slice(0, LISTED), more].filter(Boolean).join("; ");
}

/** The status of the whole process, and its reason. */
function verdict({ health, causes }, { isHeard, isCurrent }) {
  const isWell = ["ok", "healthy", "degraded"].includes(health.status);
  const reported = ["warning", "critical"].includes(health.status) ? health.status : "failing";
  // A process that says that it is failing, such as with a stuck engine, needs no fresh data to be believed.
  if (!isCurrent && !(isHeard && !isWell && reported === "failing")) {
    return ["unknown", `There is no current data.${isWell ? "" : ` The last status was ${reported}.`}`];
  }
  if (!isWell) return [reported, reasonOf(health)];
  if (!causes) return ["unknown", "The alerts cannot be read."];
  // Only a health report that observes the rules takes alerts and their silences into account. It never sees those of a backend.
  const firing = causes.filter(({ state, severity }) => state === "firing" && usualSeverity(severity) !== "info");
  if (!health.rules && firing.length) {
    const isCritical = firing.some(({ severity }) => ["page", "critical"].includes(usualSeverity(severity)));
    return [isCritical ? "critical" : "warning", ""];
  }
  if (health.status === "degraded" || health.degraded?.length) return ["degraded", "Monitoring is impaired, so problems may go unnoticed."];
  if (causes.some(({ rules }) => rules.some(({ pending }) => pending))) return ["pending", "An alert will fire if its condition persists."];
  return ["healthy", ""];
}

/** Adds what is known of a chosen group that has no data. The health of the process must not pass for that of the group. */
function withAbsence([status, why], absence) {
  if (!absence || status === "unknown") return [status, why];
  if (status === "healthy") return [absence.status, `${absence.text} The process as a whole is healthy.`];
  // The group may be a victim of the problem, so it is not called gone.
  return [status, `The chosen group has no current data. ${why}`];
}

function chip({ name, state, issues = [], pending = [], checks = [] }) {
  const shown = state === "healthy" && pending.length ? "pending" : state;
  const what = shown === "unknown" ? "It has no checks, and no alerting rule with data."
    : issues[0]?.what ?? checks.find((check) => check.what)?.what ?? pending[0]?.what;
  return make("li", { class: `chip ${shown}`, title: what ?? "" }, make("span", { class: "dot", "aria-hidden": "true" }),
    `${name} `, make("span", { class: "quiet" }, shown));
}

/**
 * Shows the health of a tick. `isHeard` is false while the process is silent, and `isCurrent` while there is no fresh data for any
 * reason. `absence` says why the chosen group has no data.
 */
export function showHealth(tick, { isHeard = true, isCurrent = true, absence = null } = {}) {
  const [status, why] = withAbsence(verdict(tick, { isHeard, isCurrent }), absence);
  const components = !isCurrent || ["unknown", "gone"].includes(status) ? [] : (tick.health.components ?? []).map(chip);
  const degraded = (tick.health.degraded ?? []).map(({ what }) => what).filter((what) => !why.includes(what));
  const unchecked = tick.health.unchecked ?? [];
  const element = byId("health");
  const isOutdated = !isCurrent || !tick.causes;
  const signature = JSON.stringify([status, why, isOutdated, degraded, unchecked, components.map(({ textContent }) => textContent)]);
  if (element.dataset.shown === signature) return;
  element.dataset.shown = signature;
  element.className = `health ${status}${isOutdated ? " outdated" : ""}`;
  element.dataset.status = status;
  const problems = degraded.slice(0, LISTED).map((what) => make("li", {}, what));
  if (degraded.length > LISTED) problems.push(make("li", {}, `and ${degraded.length - LISTED} more`));
  element.replaceChildren(
    make("h2", {}, make("span", { class: "dot", "aria-hidden": "true" }), make("span", { role: "status" }, status)),
    components.length ? make("ul", { class: "chips", "aria-label": "Components" }, ...components) : "",
    make("p", { class: "why" }, why),
    problems.length ? make("ul", { class: "degraded", "aria-label": "Monitoring problems" }, ...problems) : "",
    unchecked.length ? make("details", { class: "unchecked quiet" }, make("summary", {}, `Not checked (${unchecked.length})`),
      make("ul", {}, ...unchecked.map((what) => make("li", {}, what)))) : "",
  );
}
