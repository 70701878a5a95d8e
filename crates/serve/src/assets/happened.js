// What happened: which alerts fired from when to when, where a process began anew, and which version runs since then.

import { clock, lasting, moment } from "./format.js";

/** Metrics that tell a version, in the conventions of Prometheus and OpenTelemetry, and the label that has it. */
const VERSIONS = [
  [/^(?:(.+)_)?build_info$/, "version"], [/^target_info$/, "service_version"], [/^(tachometer)_info$/, "version"],
];

/** So long after a process began, in seconds, its version may be told. */
const TOGETHER = 60;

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
  return {
    metric: "ALERTS", title: "Event log", question: "Which alerts fired, and when did a process restart or change its version?",
    kind: "timeline", unit: "number", thresholds: [], states: [[1, "firing"]], histogram: null, gutter: 190,
    isQuiet: true, isUnranked: true, points: 2880, events: 24, tell,
    // One that was shorter than a step fired, too.
    targets: [{ expression: `max by (alertname, instance) (${fired} or max_over_time(${fired}[$step]))`, legend: "{{alertname}}" }],
    companions: { numbers: [], changes: [{ title: "started", expression: started }, ...versions(names)] },
  };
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

/** When an alert fired, from and to. */
function spells({ name, values }, { times, step }) {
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
    return { time: times[from], isBar: true, text };
  });
}

/** What is to be told, by time: alerts, which are drawn as bars, and what else changed. */
function tell(frame, { states, changes: [started, ...told] }) {
  const { times, step } = frame;
  const all = [...starts(times, started.rows), ...told.flatMap((one) => changes(times, one))].sort((a, b) => a.time - b.time);
  const events = [];
  for (const { time, who, what } of all) {
    const same = events.findLast((event) => event.who === who && time - event.time <= Math.max(TOGETHER, 2 * step));
    if (same) same.what.push(...what);
    else events.push({ time, who, what: [...what] });
  }
  const others = events.map(({ time, who, what }) => ({ time, text: `${who || "process"} ${what.join(" · ")}` }));
  const alerts = states.flatMap((row) => spells(row, frame));
  return [...alerts, ...others].sort((a, b) => a.time - b.time).map((event) => ({ ...event, at: moment(event.time) }));
}
