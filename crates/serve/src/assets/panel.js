// A panel: a question, and the chart that answers it. It knows what to ask for a range and for each tick, and draws what comes.

import { answer, isRefusal } from "./api.js";
import { withBands } from "./bands.js";
import { isEverRecorded } from "./bundles.js";
import { Chart, Frame, drawLines, empty, keyOf, latest, lineColour } from "./chart.js";
import { withExactCounts } from "./counts.js";
import { colour, failure, make, notes, prose, say } from "./dom.js";
import { EventList } from "./events.js";
import { noteData, shownRange } from "./extent.js";
import { inUnit, moment, named, telling, written } from "./format.js";
import { Columns, QUANTILES, RECENT, drawHeatmap } from "./heatmap.js";
import { groupLabels, labelName } from "./nodes.js";
import { POINTS, plan, timesOf, view } from "./plan.js";
import { filtered } from "./promql.js";
import { Slowest } from "./slowest.js";
import { TOTAL, isHeatmap, split, totalRate } from "./split.js";
import { change, state } from "./state.js";
import { LANES, drawTimeline, oneRowPerNode } from "./timeline.js";
import { Tools, panelId } from "./tools.js";
import { MANY, RELOAD, WORST, orderOf } from "./worst.js";

/** Seconds that a timeline shows one by one. */
const FINE = 900;
/** Series in a legend, unless all are asked for. */
const LEGEND = 8;
/** A longer name may be cut short in a legend, so its tooltip has all of it. */
const LONG_NAME = 40;
/** A panel that adds up many series keeps its points until they should be this many times further apart, or closer. */
const STEP_TOLERANCE = 1.5;
/** After filling a hole, a panel waits this many times as long as that took before it fills another, to spare a slow process. */
const REFILL_PAUSE = 10;

/** A target of a heat map that is one of the quantiles that come with its columns. */
const isQuantile = ({ expression, legend }) => {
  return expression.startsWith("histogram_quantile(") && QUANTILES.some(([, name]) => name === legend);
};

export class Panel {
  constructor(spec, clockOf, onRange, onLoaded) {
    this.id = panelId(spec);
    this.declared = spec;
    /** The displayed spec. It differs from `declared` while the panel is split. */
    this.spec = spec;
    this.onLoaded = onLoaded;
    /** Whether it has too many series to be updated with each tick. This is unknown until it has loaded. */
    this.isLarge = spec.isUnranked ? false : null;
    this.clockOf = clockOf;
    this.isShown = false;
    this.isDue = true;
    /** The time up to which values are missing, or null. `refill` loads them once `performance.now()` reaches `refillAt`. */
    this.holeEnd = null;
    this.refillAt = 0;
    this.figure = make("output", { class: "figure" });
    this.body = make("div", {
      class: `chart ${spec.kind}`, tabindex: "0", role: "group", "aria-roledescription": "chart", "aria-label": `${spec.title}: loading`,
    });
    this.legend = make("ul", { class: "legend", "aria-label": "Series; click one to see it alone" });
    this.at = make("span", { class: "at" });
    this.portion = make("span", { class: "portion" });
    this.caption = make("span", { class: "caption" });
    this.events = new EventList();
    this.tools = new Tools(spec, () => this.view());
    this.slowest = this.isHeatmap && spec.unit === "seconds" ? new Slowest(this.id, spec, () => shownRange(clockOf().now)) : null;
    if (this.slowest) this.tools.buttons.prepend(this.slowest.button);
    this.notes = make("div");
    const question = spec.question ? make("p", { class: "question", title: spec.question }, ...prose(spec.question)) : null;
    const origin = spec.origin ? make("p", { class: "origin" }, spec.origin) : null;
    const alerts = (spec.thresholds ?? []).map(({ alert, severity }) => {
      return make("span", { class: `badge ${severity}`, title: `alert ${alert}`, "data-alert": alert }, alert);
    });
    this.element = make(
      "article", { class: `panel ${spec.kind}`, "data-metric": spec.metric, "aria-label": spec.title },
      make("header", {}, origin, make("h4", {}, spec.title, this.caption), this.figure, question, ...alerts),
      this.body, make("div", { class: "below" }, this.at, this.portion, this.legend, this.tools.buttons),
      this.tools.menu, this.slowest?.element, this.slowest?.preview, this.events.element, this.notes,
    );
    // The results of a search and of a query belong to the place of their box.
    if (!spec.origin && !spec.isQuery) this.element.dataset.place = this.id;
    this.chart = new Chart(this.body, spec, {
      onCursor: (index) => this.point(index),
      onSelect: onRange,
      onClick: (from, to) => {
        if (!this.slowest?.isOffered) return;
        this.slowest.select(this.columns?.covered(from, to, clockOf().least) ?? { from: from - this.loaded.step, to });
      },
    });
    this.body.append(empty("Loading…"));
    this.arrange();
  }

  /** Splits and enlarges the panel, and lists its slowest operations, as the state requires. */
  arrange() {
    this.tools.show();
    this.slowest?.show();
    this.body.classList.toggle("selectable", Boolean(this.slowest?.isOffered));
    const spec = split(this.declared, state.split.get(this.id));
    if (spec.splitBy !== this.spec.splitBy) {
      this.controller?.abort();
      this.chart.destroyPlot();
      this.chart.panel = spec;
      Object.assign(this, { spec, frame: null, columns: null, rows: [], only: null, total: null, isLarge: null, isDue: true });
      this.body.replaceChildren(empty("Loading…"));
      const by = spec.splitBy === TOTAL ? "" : ` by ${labelName(spec.splitBy, spec.labels.map(({ name }) => name))}`;
      say(this.caption, spec.splitBy ? ` · ${spec.statistic}${by}` : "");
      say(this.portion, "");
      this.point(null, true);
    }
    const isEnlarged = state.enlarged === this.id;
    const selected = this.slowest?.span ?? null;
    const isResized = isEnlarged !== Boolean(this.chart.isEnlarged);
    if (!isResized && JSON.stringify(selected) === JSON.stringify(this.chart.selected ?? null)) return;
    Object.assign(this.chart, { isEnlarged, selected });
    this.element.classList.toggle("wide", isEnlarged || (selected !== null && !this.spec.isInOverview));
    if (isResized) this.chart.destroyPlot();
    this.redraw();
    if (isEnlarged || selected || this.element.contains(document.activeElement)) this.element.scrollIntoView({ block: "nearest" });
  }

  get isHeatmap() { return isHeatmap(this.spec); }
  get isTimeline() { return this.spec.kind === "timeline"; }

  /** The expressions of its lines. */
  targets() {
    const lines = this.isHeatmap ? this.spec.targets.filter((target) => !isQuantile(target)) : this.spec.targets;
    const companions = this.isTimeline && this.spec.companions
      ? [...this.spec.companions.numbers, ...this.spec.companions.changes] : [];
    const step = `${Math.round(this.view().step * 1000)}ms`;
    const countsEvents = this.spec.type === "counter" && this.spec.unit === "number";
    // The expressions of alerts come first, and stay as their rules have them.
    const exact = (expression, index) => countsEvents && index >= this.spec.thresholds.length ? withExactCounts(expression) : expression;
    const write = ({ expression }, index) => filtered(exact(expression, index).replaceAll("$step", step), state.filter);
    return [...lines, ...companions].map((target, index) => ({ ...target, text: write(target, index) }));
  }

  /** The expression of a heat map's columns. Scraped as text, a histogram is its buckets. */
  cells(window = "$window") {
    const { histogram } = this.spec;
    const both = `sum(increase(${histogram}[${window}])) or sum by (le) (increase(${histogram}_bucket[${window}]))`;
    return filtered(both, state.filter);
  }

  recentCells() { return this.cells(`${RECENT}s`); }

  /** The range to query. A chart with only a `few` points spends them on the time that is shown. */
  view(few = undefined) {
    const { now, least } = this.clockOf();
    return view(now, least, few ?? this.spec.points ?? (this.isTimeline ? FINE : POINTS), few !== undefined);
  }

  /** What it wants to be told with each tick. */
  wanted() {
    if (!this.isShown || state.to !== null || this.isLarge !== false) return { queries: [], heatmaps: [] };
    return { queries: this.targets().map(({ text }) => text), heatmaps: this.isHeatmap ? [this.cells(), this.recentCells()] : [] };
  }

  /** Queries the whole range. For an update, a panel that adds up many series queries only what is new. */
  async load({ isUpdate = false, isRefill = false } = {}) {
    const startedAt = performance.now();
    this.isDue = false;
    this.controller?.abort();
    const controller = this.controller = new AbortController();
    this.element.setAttribute("aria-busy", "true");
    if (this.filter !== state.filter && !this.spec.isUnranked) this.isLarge = null;
    this.filter = state.filter;
    try {
      const { targets, isLarge, points, total } = await plan(this.spec, this.targets(), this.view(), controller.signal);
      controller.signal.throwIfAborted();
      this.isLarge = isLarge;
      const shown = this.view(points);
      const isContinued = isUpdate && this.isCoarse && points !== undefined && shown.from >= this.loaded.from - this.loaded.step
        && Math.max(shown.step / this.loaded.step, this.loaded.step / shown.step) <= STEP_TOLERANCE;
      if (isContinued) shown.step = this.loaded.step;
      const whole = timesOf(shown, isLarge);
      const recent = isContinued ? timesOf({ ...shown, from: Math.max(shown.from, this.loaded.to + shown.step) }, isLarge) : whole;
      // The lines over a heat map are those of the worst series, which can change.
      const keepsLines = isContinued && targets.length === this.asked.length && targets.every(({ text }, at) => text === this.asked[at].text);
      const range = keepsLines ? recent : whole;
      const lines = targets.map(({ text }) => answer("query_range", { ...range, query: text }, controller.signal));
      const cells = (times, query) => {
        return this.isHeatmap ? answer("heatmap", { ...times, query, quantile: QUANTILES.map(([q]) => q) }, controller.signal) : null;
      };
      const end = { start: shown.to, end: shown.to, step: shown.step };
      const [map, last, ...answers] = await Promise.all([cells(recent, this.cells()), cells(end, this.recentCells()), ...lines]);
      controller.signal.throwIfAborted();
      const frame = new Frame(range.start, range.end, range.step);
      answers.forEach(({ data }, index) => {
        for (const { metric, values } of data.result) {
          if (values) frame.fill(keyOf(index, metric), metric, index, values);
        }
      });
      // Dropping the ticks that came during a slow refill would leave the next hole.
      const keepsTicks = isRefill && this.frame && !isLarge && shown.isLive && shown.step === this.loaded.step;
      if (keepsTicks) frame.append(this.frame, state.range, frame.times.at(-1));
      if (!keepsTicks || this.holeEnd <= shown.to) this.holeEnd = null;
      this.frame = keepsLines ? this.frame.append(frame, state.range) : frame;
      this.asked = targets;
      this.total = total;
      if (isContinued) {
        this.columns?.append(new Frame(recent.start, recent.end, recent.step).times, map.data, state.range);
      } else {
        if (!keepsTicks) this.columns = map && new Columns(shown.step);
        this.columns?.fill(map.data, range.end);
      }
      this.columns?.setRecent(last.data);
      const remarks = this.spec.isQuiet ? null : notes([map, ...answers].map((one) => this.spec.isQuery ? one : withoutHints(one)));
      // A note stays for as long as the points that it came with.
      if (remarks || !isContinued || shown.from > this.notedAt) this.notes.replaceChildren(remarks ?? "");
      if (remarks) this.notedAt = shown.to;
      this.loaded = shown;
      this.loadedAt = performance.now();
      this.refillAt = isRefill ? this.loadedAt + Math.max(1000 * RELOAD, REFILL_PAUSE * (this.loadedAt - startedAt)) : 0;
      this.isCoarse = points !== undefined;
      this.error = null;
      this.draw(shown.isLive ? this.clockOf().now : shown.to);
    } catch (error) {
      if (controller.signal.aborted) return;
      this.fail(error);
    } finally {
      if (this.controller === controller) {
        this.element.setAttribute("aria-busy", "false");
        this.onLoaded();
      }
    }
  }

  get isLoading() { return this.element.getAttribute("aria-busy") === "true"; }

  /** Notes a hole to fill without a pause. A load in progress continues, or a slow process would never get to finish one. */
  noteOutage(end) {
    if (!this.isLoading && !this.isLarge) Object.assign(this, { holeEnd: end, refillAt: 0 });
  }

  refill() {
    if (this.holeEnd !== null && !this.isLoading && performance.now() >= this.refillAt) this.load({ isRefill: true });
  }

  fail(error) {
    this.error = error;
    this.holeEnd = null;
    this.chart.destroyPlot();
    this.body.replaceChildren(failure(error));
    // The figure and the legend may be those of another time or filter.
    Object.assign(this, { frame: null, columns: null, rows: [], total: null, isCoarse: false });
    this.events.show([]);
    say(this.portion, "");
    this.point(null, true);
    this.isDue = state.to === null || !isRefusal(error);
  }

  /** Takes what a tick says. */
  tick(time, values, heatmaps) {
    if (!this.frame || this.isDue || this.isLarge === null || state.to !== null) return;
    if (this.isLarge) {
      const interval = this.spec.histogram ? Math.min(Math.max(this.loaded.step, RELOAD), 3 * RELOAD) : RELOAD;
      // If the data stop, ticks repeat their last time. That must be shown too, however close it is to the loaded one.
      const waited = time > this.loaded.to ? Math.max(time - this.loaded.to, (performance.now() - this.loadedAt) / 1000) : 0;
      if (!this.isLoading && waited >= interval) this.load({ isUpdate: true });
      return;
    }
    const hasGrown = !this.spec.isUnranked && this.targets().some(({ text }) => values.get(text)?.result?.length > MANY);
    if (hasGrown || this.view().step !== this.loaded.step) {
      if (!this.isLoading) this.load();
      return;
    }
    // A failed query says nothing about its series. Reloading either fills the gap or shows the error.
    const answers = [...this.targets().map(({ text }) => values.get(text)), this.columns && heatmaps.get(this.cells())];
    if (answers.some((one) => one?.error)) {
      if (!this.isLoading) this.load();
      return;
    }
    // Missed ticks leave a hole if this one's values do not reach back to the last point.
    if (time - this.frame.times.at(-1) > Math.max(this.loaded.step, this.clockOf().reach)) this.holeEnd = time;
    const keep = state.range;
    this.frame.advance(time, keep);
    this.targets().forEach(({ text }, index) => {
      for (const { metric, value } of series(values.get(text))) this.frame.put(keyOf(index, metric), metric, index, value);
    });
    if (this.columns) {
      const column = heatmaps.get(this.cells());
      if (column?.columns) this.columns.add(time, column, keep);
      this.columns.setRecent(heatmaps.get(this.recentCells()));
    }
    this.draw(time);
  }

  draw(now) {
    if (!this.body.isConnected || this.body.clientWidth === 0) return;
    if (!this.isCoarse && !this.spec.isQuery) noteData(Math.min(this.frame.firstTime(), this.columns?.firstTime() ?? Infinity));
    const window = shownRange(now);
    this.element.dataset.seconds = Math.round(window.to - window.from);
    const labels = [...this.frame.rows.values()].map((row) => row.labels);
    this.names = telling(labels).filter((name) => name !== "__name__" || this.spec.targets.length === 1);
    // The worst series often share a group or a node, which must still be named.
    const declared = (this.spec.labels ?? []).map(({ name }) => name);
    if (this.isLarge) this.names = [...new Set([...groupLabels(), ...declared, "node", "replica", ...this.names])];
    const { splitBy = TOTAL } = this.spec;
    if (splitBy !== TOTAL && !this.names.includes(splitBy)) this.names.push(splitBy);
    const unlabelled = this.asked[0]?.summed ? "total" : splitBy === TOTAL ? this.spec.title : `no ${labelName(splitBy)}`;
    for (const row of this.frame.rows.values()) {
      const { legend, title, tone } = this.asked[row.target] ?? {};
      row.tone = tone;
      row.name = named(row.labels, title ? "" : legend, this.names, title ?? unlabelled, this.spec.labelName);
      // What an alert looks at, beside what the panel is about.
      const watching = this.spec.targets.length > this.spec.thresholds.length && !this.isHeatmap && !this.isTimeline;
      const threshold = watching ? this.spec.thresholds[row.target] : null;
      row.isWatched = Boolean(threshold);
      // While all is well it says the same as the panel's own lines.
      row.isHidden = row.isWatched && !isBeyond(threshold, latest(row));
      if (threshold) row.name = `alert: ${row.name === this.spec.title ? threshold.alert : row.name}`;
    }
    if (!this.isTimeline && !this.frame.shown().some((row) => row.key === this.only)) this.only = null;
    let rows;
    if (this.isTimeline) rows = this.drawTimeline(window);
    else if (this.isHeatmap) rows = this.drawHeatmap(window);
    else rows = this.drawLines(window);
    this.rows = rows;
    const isEmpty = this.isHeatmap ? this.columns.bounds() === null : rows.length === 0 && !this.events.element.children.length;
    this.element.classList.toggle("none", isEmpty);
    if (isEmpty) {
      this.chart.destroyPlot();
      this.body.replaceChildren(empty(this.whyEmpty()));
    }
    this.point(this.pointed ?? null, true);
  }

  /** The text that takes the place of a chart without values. */
  whyEmpty() {
    if (!this.spec.isUnranked && !isEverRecorded(this.declared)) return "This metric has not been recorded";
    const what = this.isHeatmap ? "No observations" : "No data";
    return Object.keys(state.filter).length ? `${what} for this filter in this time range` : `${what} in this time range`;
  }

  /** Sorts rows by their latest values, worst first. Unless the panel is large, similar values keep their order, so legends stay calm. */
  worstFirst(rows) {
    const orders = this.asked.map((_, target) => orderOf(this.spec, target));
    const ranked = rows.map((row) => {
      const value = latest(row.band?.[1] ?? row);
      const badness = value === null ? -Infinity : orders[row.target].badness(value);
      const isRounded = !this.isLarge && rows.length <= LEGEND;
      return { row, isMet: isBeyond(this.spec.thresholds?.[row.target] ?? {}, value), badness: isRounded ? Number(badness.toPrecision(2)) : badness };
    });
    return ranked.sort((a, b) => b.isMet - a.isMet || b.badness - a.badness || 0).map(({ row }) => row);
  }

  /** Keeps only the worst of too many rows, and says so below the chart. */
  worstOf(rows, most = MANY) {
    const sorted = this.worstFirst(rows);
    const { summed } = this.asked[0] ?? {};
    const kept = (this.isLarge && !summed) || rows.length > most ? sorted.slice(0, Math.min(WORST, most)) : sorted;
    // An alert's expression repeats the series of the panel's own expressions.
    const own = this.asked.slice(this.spec.thresholds?.length ?? 0);
    const total = Math.max(rows.length, (own.length ? own : this.asked).reduce((sum, target) => sum + (target.total ?? 0), 0));
    this.extreme = total > kept.length ? orderOf(this.spec, kept[0]?.target ?? 0).extreme : null;
    if (summed) say(this.portion, `All ${written(summed)} series:`);
    else say(this.portion, this.extreme ? `The ${kept.length} ${this.extreme} of ${written(total)} series:` : "");
    return kept;
  }

  drawLines(window) {
    const all = withBands(this.frame.shown(), this.asked).filter((row) => !row.isHidden);
    const worst = this.spec.sumOf ? all : this.worstOf(all);
    // Lines keep their order, and so their colours, when their ranks change.
    const drawn = all.filter((row) => worst.includes(row));
    drawLines(this.chart, this.frame, drawn, window, this.only);
    return worst.map((row) => ({ ...row, colour: lineColour(row, drawn.indexOf(row)) }));
  }

  drawTimeline(window) {
    const first = this.spec.targets.length;
    const rows = this.frame.shown();
    const reported = rows.filter((row) => row.target < first);
    const own = this.spec.lanes?.(reported) ?? oneRowPerNode(reported, orderOf(this.spec, first - 1).badness);
    if (!own.some((row) => row.key === this.only)) this.only = null;
    const states = this.spec.isUnranked ? this.worstFirst(own) : this.worstOf(own, LANES);
    const names = (this.isLarge ? this.names : telling(own.map((row) => row.labels))).filter((name) => name !== "__name__");
    // One of two labels that always agree is enough.
    const short = names.filter((name, at) => !names.slice(0, at).some((other) => own.every(({ labels }) => labels[name] === labels[other])));
    for (const row of own) row.name = named(row.labels, this.spec.targets[0]?.legend ?? "", short, this.spec.title);
    const { numbers = [], changes = [] } = this.spec.companions ?? {};
    const group = (all, from) => all.map((one, index) => ({ ...one, rows: rows.filter((row) => row.target === from + index) }));
    const shownStates = this.only ? states.filter((row) => row.key === this.only) : states;
    const groups = { reported, all: own, states: shownStates, numbers: group(numbers, first), changes: group(changes, first + numbers.length) };
    const { events, states: words, rows: shown } = drawTimeline(this.chart, this.frame, groups, window);
    this.words = words;
    this.events.show(events);
    return shown.map((row) => ({ ...row, colour: null }));
  }

  drawHeatmap(window) {
    // What an alert looks at is seen while it is beyond its threshold.
    const isMet = (row) => isBeyond((this.spec.thresholds ?? [])[row.target] ?? {}, latest(row));
    const others = this.worstFirst(this.frame.shown().filter(isMet)).slice(0, 3).map((row) => {
      const alert = (this.spec.thresholds ?? [])[row.target];
      return {
        name: row.name === this.spec.title ? `alert: ${alert?.alert ?? "watched"}` : `alert: ${row.name}`,
        values: this.frame.times.map((time, index) => [time, row.values[index]]),
      };
    });
    return drawHeatmap(this.chart, this.columns, others, window).map((line) => ({ ...line, colour: colour(line.colour) }));
  }

  /** Shows the values at a place, or the latest. */
  point(index, isDrawn = false) {
    if (!isDrawn && index === this.pointed) return;
    this.pointed = index;
    const rows = this.rows ?? [];
    const times = this.isHeatmap ? this.columns?.all.map(({ time }) => time) : this.frame?.times;
    const at = index !== null && index < (times?.length ?? 0) ? index : null;
    say(this.at, at !== null ? moment(times[at]) : this.columns?.recent ? `Last ${RECENT} s` : "");
    const text = (row) => {
      const value = at === null ? row.recent ?? latest(row) : row.values[at];
      if (this.isTimeline) return this.words?.get(value) ?? (value === null ? "–" : String(value));
      const edges = row.band?.map((edge) => inUnit(at === null ? latest(edge) : edge.values[at], this.spec.unit));
      return inUnit(value, this.spec.unit) + (edges ? ` (${edges.join(" to ")})` : "");
    };
    this.list(rows.filter((row) => !this.only || this.only === row.key).map((row) => ({ row, text: text(row) })));
    const main = this.isHeatmap ? rows.find((row) => row.name === "p99") : rows.length === 1 || this.extreme ? rows[0] : null;
    const total = this.totalAt(at);
    const busiest = this.spec.sumOf && (rows.find((row) => latest(row) > 0) ?? rows[0]);
    if (total !== null) say(this.figure, `total ${inUnit(total, this.spec.unit)}`);
    else if (busiest) say(this.figure, `${busiest.name} ${text(busiest)}`);
    else say(this.figure, main && !this.isTimeline ? `${this.isHeatmap ? "p99 " : this.extreme ? `${this.extreme} ` : ""}${text(main)}` : "");
    const words = rows.slice(0, LEGEND).map((row) => `${row.name}: ${text(row)}`).join(", ");
    this.body.setAttribute("aria-label", `${this.spec.title}: ${words || "no values"}`);
  }

  /** The total of a counter's series in `column`, or the latest total if `column` is null. A large panel has only the latest. */
  totalAt(column) {
    const rate = this.frame && totalRate(this.spec);
    if (!rate) return null;
    if (this.isLarge !== false) return column === null ? this.total ?? null : null;
    const rows = this.frame.shown().filter(({ target }) => target === rate.target);
    const values = rows.map((row) => [row.labels, column === null ? latest(row) : row.values[column]]).filter(([, value]) => value !== null);
    return rows.length > 1 && values.length > 0 ? rate.of(values) : null;
  }

  list(entries) {
    const isNamed = this.only || this.isLarge || this.isHeatmap || this.isTimeline || (this.spec.splitBy ?? TOTAL) !== TOTAL;
    const isOne = entries.length === 1 && !isNamed;
    // Most series of errors stay at zero, and would crowd out the others.
    const hidesZeros = !this.isUnfolded && !this.isTimeline && !this.isHeatmap && !this.extreme && entries.length > LEGEND / 2;
    const listed = hidesZeros ? entries.filter(({ row }) => [row, ...row.band ?? []].some(({ values }) => values.some(Boolean))) : entries;
    const shown = isOne ? [] : listed.slice(0, this.isUnfolded ? entries.length : this.extreme && this.isLarge ? LEGEND / 2 : LEGEND);
    const rest = `${entries.length - shown.length} ${shown.length ? "more" : "series"}${shown.length === listed.length ? " at 0" : ""}`;
    const signature = `${shown.map(({ row }) => row.key + row.colour).join()}|${rest}`;
    if (signature !== this.listed) {
      this.listed = signature;
      const items = shown.map(({ row }) => {
        const swatch = row.colour ? make("span", { class: "swatch", colour: row.colour }) : null;
        const inside = [swatch, make("span", { class: "name", title: row.name.length > LONG_NAME && row.name }, row.name), make("span", { class: "value" })];
        const distinguishing = this.distinguishing(row);
        return make("li", {}, distinguishing.length
          ? make("button", {
            type: "button", "data-key": row.key, "aria-pressed": String(this.only === row.key),
            title: "Show only this series. Shift-click to apply to all panels.",
            onclick: ({ shiftKey }) => { if (shiftKey) this.filterBy(distinguishing); else this.showOnly(row.key); },
          }, ...inside)
          : make("span", {}, ...inside));
      });
      if (entries.length > shown.length && !isOne) {
        items.push(make("li", {}, make("button", {
          type: "button", class: "more", onclick: () => { this.isUnfolded = true; this.listed = null; this.point(this.pointed, true); },
        }, rest)));
      }
      const focused = this.legend.querySelector(":focus")?.dataset.key;
      this.legend.replaceChildren(...items);
      if (focused) [...this.legend.querySelectorAll("button")].find(({ dataset }) => dataset.key === focused)?.focus({ preventScroll: true });
    }
    const values = this.legend.querySelectorAll(".value");
    shown.forEach(({ text }, index) => { if (values[index]) say(values[index], text); });
  }

  distinguishing({ labels }) {
    return Object.entries(labels).filter(([name]) => name !== "__name__" && this.names?.includes(name));
  }

  /** Shows one series of this panel, or all again. */
  showOnly(key) {
    this.only = this.only === key ? null : key;
    this.listed = null;
    this.redraw();
  }

  filterBy(pairs) {
    const isOn = pairs.every(([name, value]) => state.filter[name] === value);
    const filter = { ...state.filter };
    for (const [name, value] of pairs) {
      if (isOn) delete filter[name];
      else filter[name] = value;
    }
    change({ filter });
  }

  /** Follows a change in the start of the charts. */
  refit() {
    const { from } = shownRange(this.clockOf().now);
    this.isDue ||= this.isCoarse && Math.abs(from - this.loaded.from) > this.loaded.step;
    this.redraw();
  }

  redraw() { if (this.frame) this.draw(this.clockOf().now); }

  destroy() {
    this.controller?.abort();
    this.chart.destroy();
  }
}

/** Drops the infos of an empty answer. They are for the author of its query, and may suggest another name. */
function withoutHints(one) {
  return (one?.data.result ?? one?.data.columns)?.length ? one : { warnings: one?.warnings };
}

/** Whether an alert's threshold is met. */
function isBeyond({ operator, value: bound }, value) {
  if (value === null) return false;
  return { ">": value > bound, ">=": value >= bound, "<": value < bound, "<=": value <= bound }[operator] ?? false;
}

/** The series of an answer at one moment. */
function series(answer) {
  if (!answer) return [];
  if (answer.resultType === "scalar") return [{ metric: {}, value: Number(answer.result[1]) }];
  return answer.result.filter(({ value }) => value).map(({ metric, value }) => ({ metric, value: Number(value[1]) }));
}
