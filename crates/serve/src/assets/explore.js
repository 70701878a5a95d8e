// The query box: an expression, and what it finds: a chart of its range and a table of its latest values.

import { answer as ask } from "./api.js";
import { byId, failure, make, notes, onShortcut, tableOf } from "./dom.js";
import { inUnit, named, telling, written } from "./format.js";
import { completes } from "./complete.js";
import { change, state } from "./state.js";

/** Rows of the table. */
const ROWS = 50;

/** Shows a query of one of the `panels` as the placeholder, so that it has a result. `names` are the metrics that have series. */
export function suggestQuery(panels, names) {
  const recorded = panels.filter(({ metric, type }) => ["counter", "gauge"].includes(type) && names.includes(metric));
  const headlines = recorded.filter(({ headline }) => headline);
  const { metric = "time()", type } = headlines.find((panel) => panel.type === "counter") ?? headlines[0] ?? recorded[0] ?? {};
  byId("query").placeholder = type === "counter" ? `rate(${metric}[1m])` : metric;
}

/** `place(panel)` makes the element of a panel, `remove(element)` takes it back. */
export function explore(place, remove, onNew) {
  const form = byId("ask");
  const input = byId("query");
  const answer = byId("answer");
  const close = completes(input);
  let shown = null;
  let asking = false;

  const clear = () => {
    if (shown) remove(shown);
    shown = null;
    answer.hidden = true;
    answer.replaceChildren();
  };

  const table = (data) => {
    if (data.resultType === "scalar" || data.resultType === "string") {
      return make("p", { class: "result" }, String(data.result[1]));
    }
    if (data.result.length === 0) {
      return make("p", { class: "table quiet" }, "No series matches now. Check the names and labels, or widen the window of a rate.");
    }
    const names = telling(data.result.map(({ metric }) => metric));
    const columns = names.length ? names : ["series"];
    // A table that is cut short keeps the highest values, unless the query defines an order.
    const isOrdered = data.result.length <= ROWS || /^\s*(sort|topk|bottomk)/.test(state.query);
    const size = ({ value }) => Number.isNaN(Number(value?.[1])) ? -Infinity : Number(value[1]);
    const sorted = isOrdered ? data.result : data.result.toSorted((a, b) => size(b) - size(a) || 0);
    const rows = sorted.slice(0, ROWS).map(({ metric, value, histogram }) => {
      const text = value ? inUnit(Number(value[1]), "number") : histogram ? `${inUnit(Number(histogram[1].count), "number")} values` : "";
      const cells = names.length ? names.map((name) => metric[name] ?? "") : [named(metric, "", [], "value")];
      return make("tr", {}, ...cells.map((cell) => make("td", {}, cell)),
        make("td", { class: "number", title: value ? value[1] : "" }, text));
    });
    const note = data.result.length > ROWS ? make("p", { class: "quiet" }, `${data.result.length - ROWS} more series`) : null;
    return make("div", { class: "table", tabindex: "0", role: "region", "aria-label": "Values" },
      tableOf([...columns.map((name) => [name]), ["value", "number"]], make("tbody", {}, ...rows)), note);
  };

  const run = async () => {
    clear();
    const text = state.query.trim();
    if (!text) return;
    answer.hidden = false;
    answer.append(make("p", { class: "quiet", role: "status" }, "Loading…"));
    try {
      const found = await ask("query", { query: text });
      const { data } = found;
      if (state.query.trim() !== text) return;
      const count = data.resultType === "vector" ? data.result.length : 1;
      // Series that have ended still have a past.
      const isChart = data.resultType === "scalar" || (data.resultType === "vector" && !data.result[0]?.histogram);
      const isCells = data.resultType === "vector" && count > 0 && data.result[0].histogram;
      const close = make("button", { type: "button", class: "close", onclick: () => { input.value = ""; change({ query: "" }); } }, "Close");
      const heading = make("p", { class: "found", role: "status" }, `${written(count)} series`, close);
      const parts = [heading, notes([found]) ?? ""];
      if (isChart) {
        shown = place({
          metric: text, title: text, question: "", kind: "lines", unit: "number", targets: [{ expression: text, legend: "" }],
          thresholds: [], states: [], histogram: null, isUnranked: true, isQuery: true, labelName: (name) => name,
        });
        parts.push(make("div", { class: "grid one" }, shown));
      }
      if (isCells) heading.prepend("The result is a histogram; use histogram_quantile(0.99, …) for a quantile. ");
      parts.push(table(data));
      answer.replaceChildren(...parts);
      onNew();
    } catch (error) {
      answer.replaceChildren(failure(error));
    }
  };

  /** Brings the table up to date: it moves as the chart above it does. */
  const tick = async () => {
    const text = state.query.trim();
    const old = answer.querySelector(".table, .result");
    if (!text || !old || asking || state.to !== null) return;
    asking = true;
    try {
      const { data } = await ask("query", { query: text });
      if (old.isConnected && state.query.trim() === text) {
        const next = table(data);
        const { scrollTop } = old;
        old.replaceWith(next);
        next.scrollTop = scrollTop;
      }
    } catch { /* The chart says what is wrong. */ } finally { asking = false; }
  };

  form.addEventListener("submit", (event) => {
    event.preventDefault();
    close();
    if (input.value === state.query) run();
    else change({ query: input.value });
  });
  onShortcut("/", input);
  return { run, tick, show() { if (input.value !== state.query) input.value = state.query; } };
}
