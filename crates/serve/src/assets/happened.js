// What happened: which alerts fired from when to when, where a process began anew, and which version runs since then.

import { clock, counted, lasting, usualSeverity } from "./format.js";
import { PEERS, REPORTERS, groupLabels, groupName, nodesOf } from "./nodes.js";

/** Metrics that tell a version, in the conventions of Prometheus and OpenTelemetry, and the label that has it. */
const VERSIONS = [
  [/^(?:(.+)_)?build_info$/, "version"], [/^target_info$/, "service_version"], [/^(tachometer)_info$/, "version"],
];

/** So long after a process began, in seconds, its version may be told. */
const TOGETHER = 60;
/** If more nodes than this report an alert, they are counted instead of named. */
const NAMED_REPORTERS = 3;
/** An alert of more groups than this names none. The query reads only one more, so its result stays small with thousands. */
const NAMED_GROUPS = 3;

/** The states of a lane, from the least severe. An alert of any other severity is a warning, as it is for health. */
const STATES = [[1, "info"], [2, "warning"], [3, "critical"]];
const LEVELS = new Map([["info", 1], ["critical", 3], ["page", 3]]);

/** What a process is called where a page shows several. */
const of = ({ instance }) => instance ?? "";

function versions(names) {
  return names.flatMap((name) => VERSIONS.flatMap(([pattern, label]) => {
    const found = pattern.exec(name);
    const title = `${found?.[1] ?? ""} version`.trim();
    return found ? [{ title, label, expression: `max by (instance, ${label}) (${name})` }] : [];
  }));
}

/** The panel, given the names of all metrics. It is hidden while there are no events. */
export function happened(names) {
  // A counter of snapshots begins anew with its process; others say when they were started.
  const started = "-max by (instance) (tachometer_generations_total) or max by (instance) (process_start_time_seconds)";
  const fired = 'ALERTS{alertstate="firing"}';
  const by = ["alertname", "severity", "instance", ...REPORTERS, ...PEERS];
  // One that was shorter than a step fired, too.
  const ofGroups = `max by (${[...by, ...groupLabels()].join(", ")}) (${fired} or max_over_time(${fired}[$step]))`;
  return {
    metric: "ALERTS", title: "Event log", question: "Which alerts fired, and when did a process restart or change its version?",
    kind: "timeline", unit: "number", thresholds: [], states: STATES, histogram: null, gutter: 190,
    isQuiet: true, isUnranked: true, points: 2880, tell, lanes,
    targets: [{ expression: `topk by (${by.join(", ")}) (${NAMED_GROUPS + 1}, ${ofGroups})`, legend: "{{alertname}}" }],
    companions: { numbers: [], changes: [{ title: "started", expression: started }, ...versions(names)] },
  };
}

/** Merges the alerts that have the same key into one row, which has the highest value of its `parts`. */
function merged(rows, keyOf) {
  const all = new Map();
  for (const row of rows) {
    const key = keyOf(row.labels);
    const { values = [], parts = [] } = all.get(key) ?? {};
    const highest = row.values.map((value, at) => Math.max(value ?? 0, values[at] ?? 0) || null);
    all.set(key, { ...row, key, values: highest, parts: [...parts, row] });
  }
  return [...all.values()];
}

/** One lane for each rule, however many nodes raise its alerts, in the colour of the worst. */
function lanes(rows) {
  const level = ({ severity }) => LEVELS.get(usualSeverity(severity)) ?? 2;
  const levelled = rows.map((row) => ({ ...row, values: row.values.map((value) => value && level(row.labels)) }));
  return merged(levelled, ({ alertname }) => alertname).map((row) => ({ ...row, labels: { alertname: row.key } }));
}

/** The node that an alert is about. */
function subject(labels) {
  const { reporter, peer } = nodesOf(labels);
  return peer || reporter;
}

/** Where the processes of a counter's rows began anew. */
function starts(times, rows) {
  return rows.flatMap(({ labels, values }) => {
    let before = null;
    const found = [];
    values.forEach((value, at) => {
      if (value === null) return;
      if (before !== null && value > before) found.push({ time: times[at], who: of(labels), what: ["started"] });
      before = value;
    });
    return found;
  });
}

/** Where each process shows another version than before. */
function changes(times, { title, label, rows }) {
  const found = [];
  for (const who of new Set(rows.map(({ labels }) => of(labels)))) {
    const own = rows.filter(({ labels }) => of(labels) === who && labels[label]);
    let [last, current] = [null, null];
    times.forEach((time, at) => {
      const there = new Set(own.filter(({ values }) => values[at] !== null).map(({ labels }) => labels[label]));
      if (there.size === 0) return;
      // The one before may be known for a while yet.
      const next = last && [...there].find((version) => !last.has(version));
      if (next) {
        const before = [...last].find((version) => !there.has(version)) ?? current;
        found.push({ time, who, what: [`${title} ${before} → ${next}`] });
      }
      current = next ?? (there.has(current) ? current : [...there][0]);
      last = there;
    });
  }
  return found;
}

/** Names the groups of some alerts. */
function inGroups(active) {
  const names = [...new Set(active.map(({ labels }) => groupName(labels)))].filter(Boolean).sort();
  if (names.length > NAMED_GROUPS) return ` · in more than ${NAMED_GROUPS} groups`;
  return names.length ? ` · in ${names.join("; ")}` : "";
}

/** Names the nodes that raised some alerts about a peer. */
function reportedBy(active) {
  const nodes = active.map(({ labels }) => nodesOf(labels)).filter(({ reporter, peer }) => reporter && peer);
  const names = [...new Set(nodes.map(({ reporter }) => reporter))].sort();
  return names.length ? ` · reported by ${names.length > NAMED_REPORTERS ? counted(names.length, "peer") : names.join(", ")}` : "";
}

/** The periods in which an alert fired. */
function spells({ labels, values, parts }, { times, step }) {
  const name = labels.alertname;
  const found = [];
  values.forEach((value, at) => {
    if (value === null) return;
    if (at > 0 && values[at - 1] !== null) found.at(-1).to = at;
    else found.push({ from: at, to: at });
  });
  return found.map(({ from, to }) => {
    let text = `${name} started firing`;
    if (to < times.length - 1) {
      // One that fired already when the chart begins lasted longer than is seen.
      const span = from === 0 ? "" : `, ${lasting(times[to] - times[from])}`;
      text = from === to ? `${name} fired for ${lasting(step)} at most` : `${name} fired until ${clock(times[to])}${span}`;
    }
    const active = parts.filter((part) => part.values.slice(from, to + 1).some((value) => value !== null));
    text += inGroups(active) + reportedBy(active);
    return { time: times[from], isBar: true, node: subject(labels), severity: labels.severity, text };
  });
}

/** What is to be told, by time: alerts, which are drawn as bars, and what else changed. */
function tell(frame, { reported, changes: [started, ...told] }) {
  const { times, step } = frame;
  const all = [...starts(times, started.rows), ...told.flatMap((one) => changes(times, one))].sort((a, b) => a.time - b.time);
  const events = [];
  for (const { time, who, what } of all) {
    const same = events.findLast((event) => event.who === who && time - event.time <= Math.max(TOGETHER, 2 * step));
    // A new version belongs to its start, but each start is an event.
    if (same && !same.what.includes(what[0])) same.what.push(...what);
    else events.push({ time, who, what: [...what] });
  }
  const others = events.map(({ time, who, what }) => ({ time, node: who, text: `process ${what.join(" · ")}` }));
  const byNode = merged(reported, (labels) => JSON.stringify([labels.alertname, labels.severity, subject(labels)]));
  return [...byNode.flatMap((row) => spells(row, frame)), ...others].sort((a, b) => a.time - b.time);
}
