// What all charts share: the frame of times that values stand in, axes, cursor, thresholds; and the chart of lines.

import { timeLabels, valueTicks } from "./axes.js";
import { colour, make, seriesColour } from "./dom.js";
import { inUnit } from "./format.js";

/** Charts of one page move their cursors together. */
const CURSOR = "page";
/** The minimum length of a drag, in pixels. A shorter movement is a click, which selects a span this wide. */
const DRAG = 8;
const HEIGHT = 190;
const ENLARGED_HEIGHT = 420;
/** The last two digits of a band's hexadecimal colour. */
const BAND_OPACITY = "38";
/** How late a tick can be and still count as on time, in seconds. */
const JITTER = 0.1;
/** Values within this fraction of each other differ only by rounding, and are drawn as equal. */
const ROUNDING = 1e-12;

/**
 * Whether a point at `time` takes the place of the `last` one, which follows the one `before`. Each point covers a step, so points that
 * are further apart would leave values out.
 */
export const isReplaced = (before, last, time, step) => last - before < step * 0.75 && time - before <= step + JITTER;

/** Times, and a row of values for each series. Shared by all lines of a chart. */
export class Frame {
  constructor(start, end, step) {
    this.step = step;
    this.times = [];
    for (let time = start; time <= end + 1e-6; time += step) this.times.push(Math.round(time * 1000) / 1000);
    this.rows = new Map();
    /** How many of the times are of the first answer. */
    this.start = start;
  }

  /** The row of a series, with what is known of it. */
  row(key, labels, target) {
    if (!this.rows.has(key)) {
      this.rows.set(key, { key, labels, target, values: new Array(this.times.length).fill(null) });
    }
    return this.rows.get(key);
  }

  fill(key, labels, target, samples) {
    const { values } = this.row(key, labels, target);
    for (const [time, text] of samples) {
      const at = Math.round((time - this.start) / this.step);
      const value = Number(text);
      if (at >= 0 && at < values.length && !Number.isNaN(value)) values[at] = value;
    }
  }

  /** Begins a column for `time`, in the place of the last one if that `isReplaced`. */
  advance(time, span) {
    const last = this.times.length - 1;
    if (last >= 0 && time <= this.times[last]) {
      for (const row of this.rows.values()) row.values[last] = null;
      return;
    }
    const isProvisional = last >= 1 && isReplaced(this.times[last - 1], this.times[last], time, this.step);
    if (isProvisional) this.times[last] = time;
    else this.times.push(time);
    for (const row of this.rows.values()) {
      if (isProvisional) row.values[last] = null;
      else row.values.push(null);
    }
    const begin = this.times.findIndex((one) => one >= time - span - this.step);
    if (begin > 0) {
      this.times.splice(0, begin);
      this.start = this.times[0];
      for (const row of this.rows.values()) row.values.splice(0, begin);
    }
  }

  put(key, labels, target, value) {
    const { values } = this.row(key, labels, target);
    if (!Number.isNaN(value)) values[values.length - 1] = value;
  }

  /** Continues with the values that a later frame has `after` a time, and keeps `span` seconds. */
  append(later, span, after = -Infinity) {
    later.times.forEach((time, at) => {
      if (time <= after) return;
      this.advance(time, span);
      for (const { key, labels, target, values } of later.rows.values()) this.put(key, labels, target, values[at]);
    });
    return this;
  }

  /** The time of the first value, or Infinity. */
  firstTime() {
    const rows = [...this.rows.values()];
    return this.times.find((_, at) => rows.some(({ values }) => values[at] !== null)) ?? Infinity;
  }

  /** The rows that have something, by target and labels. */
  shown() {
    return [...this.rows.values()].filter((row) => row.values.some((value) => value !== null));
  }
}

export const keyOf = (target, labels) => `${target}|${JSON.stringify(Object.entries(labels).sort())}`;

/** The latest value of a row, and for a row that ended nothing. */
export const latest = (row) => row.values[row.values.length - 1] ?? row.values[row.values.length - 2] ?? null;

const FONT = "11px system-ui, sans-serif";

/** Minutes need less room than seconds. */
const timeSpace = (u, axis, from, to, size) => {
  const minute = size / ((to - from) / 60);
  return minute >= 44 && minute < 76 ? 44 : 76;
};

export const timeAxis = () => ({
  stroke: () => colour("quiet"), font: FONT, size: 26, gap: 8, space: timeSpace,
  grid: { stroke: () => colour("grid"), width: 1 }, ticks: { show: false },
  values: (u, times) => timeLabels(times),
});

/** The width of a value axis, which fits its longest label. */
function axisWidth({ ctx }, labels) {
  ctx.save();
  ctx.font = FONT;
  const widths = (labels ?? []).map((label) => Math.ceil(ctx.measureText(label).width) + 10);
  ctx.restore();
  return Math.max(62, ...widths);
}

/** The least distance between the ticks of a value axis, in pixels. */
const TICK_SPACE = 30;

/** An axis with the ticks that `ticksOf(u, low, high, least)` returns. `least` is the shortest step for which there is room. */
export function valueAxis(ticksOf) {
  let ticks = [];
  return {
    stroke: () => colour("quiet"), font: FONT, size: axisWidth, gap: 6, space: TICK_SPACE,
    grid: { stroke: () => colour("grid"), width: 1 }, ticks: { show: false },
    splits: (u, axis, low, high, step, space) => {
      ticks = ticksOf(u, low, high, step * TICK_SPACE / space);
      return ticks.map(({ value }) => value);
    },
    values: () => ticks.map(({ label }) => label),
  };
}

/** Whether a chart counts things, such as terms or bytes. */
function isWhole({ data }, unit) {
  return ["number", "bytes"].includes(unit) && data.slice(1).every((values) => values.every((value) => Number.isInteger(value ?? 0)));
}

/** What severities look like. */
export const severityColour = (severity) => {
  return colour(severity === "critical" || severity === "page" ? "bad" : severity === "warning" ? "warn" : "quiet");
};

/** Dashed lines where alerts begin; one that is beyond the chart is told at its edge. */
export function drawThresholds(u, thresholds, unit, place = (value) => value) {
  const { ctx, bbox } = u;
  const scale = devicePixelRatio;
  ctx.save();
  ctx.font = `${11 * scale}px system-ui, sans-serif`;
  ctx.textAlign = "right";
  ctx.textBaseline = "alphabetic";
  const drawn = new Set();
  for (const { operator, value, severity } of thresholds) {
    const at = place(value);
    if (!Number.isFinite(at) || drawn.has(at)) continue;
    drawn.add(at);
    const y = u.valToPos(at, "y", true);
    const inside = y >= bbox.top - 1 && y <= bbox.top + bbox.height + 1;
    ctx.fillStyle = ctx.strokeStyle = severityColour(severity);
    if (inside) {
      ctx.setLineDash([6 * scale, 4 * scale]);
      ctx.lineWidth = 1.25 * scale;
      ctx.beginPath();
      ctx.moveTo(bbox.left, y);
      ctx.lineTo(bbox.left + bbox.width, y);
      ctx.stroke();
    }
    const text = `${inside ? "" : y < bbox.top ? "↑ " : "↓ "}alert ${operator} ${inUnit(value, unit)}`;
    const top = y < bbox.top;
    const line = inside ? (y - bbox.top < 16 * scale ? y + 13 * scale : y - 5 * scale)
      : top ? bbox.top + 12 * scale : bbox.top + bbox.height - 5 * scale;
    ctx.lineWidth = 3 * scale;
    ctx.setLineDash([]);
    ctx.strokeStyle = colour("card");
    ctx.strokeText(text, bbox.left + bbox.width - 4 * scale, line);
    ctx.fillText(text, bbox.left + bbox.width - 4 * scale, line);
  }
  ctx.restore();
}

/** A chart in an element: as wide as it, moved by the keyboard, redrawn when the theme changes. */
export class Chart {
  constructor(element, panel, options) {
    this.element = element;
    this.panel = panel;
    this.options = options;
    this.observer = new ResizeObserver(() => this.resize());
    this.observer.observe(element);
    element.addEventListener("keydown", (event) => this.step(event));
    element.addEventListener("blur", () => this.plot?.setCursor({ left: -10, top: -10 }));
  }

  base() {
    const { onCursor, onSelect } = this.options;
    return {
      width: Math.max(this.element.clientWidth, 120),
      height: this.isEnlarged ? ENLARGED_HEIGHT : this.panel.height ?? HEIGHT,
      legend: { show: false },
      padding: [10, 28, 0, 0],
      cursor: {
        sync: { key: CURSOR }, y: false, points: { size: 6 },
        drag: { x: true, y: false, setScale: false },
      },
      hooks: {
        setCursor: [(u) => onCursor?.(u.cursor.idx ?? null)],
        setSelect: [(u) => {
          const { left, width } = u.select;
          u.setSelect({ left: 0, width: 0, top: 0, height: 0 }, false);
          if (width >= DRAG) onSelect?.(u.posToVal(left, "x"), u.posToVal(left + width, "x"));
        }],
      },
    };
  }

  /** Draws `data`. The plot is rebuilt only if its series have changed, and then keeps its cursor. */
  draw(signature, build, data, { from, to }) {
    const cursor = this.plot?.cursor.left;
    const isRebuilt = this.signature !== signature;
    if (isRebuilt) {
      this.destroyPlot();
      this.signature = signature;
      this.element.replaceChildren();
      this.plot = new uPlot(build(this.base()), data, this.element);
      this.plot.root.querySelector("canvas").setAttribute("aria-hidden", "true");
      this.listenForClicks(this.plot);
    } else {
      this.plot.setData(data, false);
    }
    // Also gives the other axis its range anew.
    this.plot.setScale("x", { min: from, max: to });
    if (isRebuilt && cursor >= 0 && this.element.matches(":focus")) {
      // uPlot applies the scale in a microtask, and cannot place a cursor before that.
      queueMicrotask(() => this.plot?.setCursor({ left: cursor, top: 10 }));
    }
  }

  /** uPlot suppresses the `click` event if the mouse has moved by as little as one pixel. */
  listenForClicks(u) {
    let pressedAt = NaN;
    u.over.addEventListener("pointerdown", ({ button, clientX }) => { pressedAt = button === 0 ? clientX : NaN; });
    u.over.addEventListener("pointerup", ({ clientX }) => {
      const isClick = Math.abs(clientX - pressedAt) < DRAG;
      const x = clientX - u.over.getBoundingClientRect().left;
      pressedAt = NaN;
      // The chart may be replaced in response, so let uPlot see the end of the gesture first.
      const [from, to] = [x - DRAG / 2, x + DRAG / 2].map((edge) => u.posToVal(edge, "x"));
      if (isClick) setTimeout(() => this.options.onClick?.(from, to));
    });
  }

  resize() {
    if (this.plot && this.element.clientWidth > 0 && this.plot.width !== this.element.clientWidth) {
      this.plot.setSize({ width: this.element.clientWidth, height: this.plot.height });
    }
  }

  /** Arrow keys move the cursor from value to value, and Enter clicks at the cursor. */
  step(event) {
    const u = this.plot;
    if (!u || !["ArrowLeft", "ArrowRight", "Home", "End", "Enter"].includes(event.key)) return;
    event.preventDefault();
    const times = u.data[0];
    const last = times.length - 1;
    const by = event.shiftKey ? 10 : 1;
    const at = u.cursor.idx ?? last;
    if (event.key === "Enter") { this.options.onClick?.(times[at], times[at]); return; }
    const to = { ArrowLeft: at - by, ArrowRight: at + by, Home: 0, End: last }[event.key];
    const index = Math.min(Math.max(to, 0), last);
    u.setCursor({ left: u.valToPos(times[index], "x"), top: 10 });
  }

  destroyPlot() {
    this.plot?.destroy();
    this.plot = null;
    this.signature = null;
  }

  destroy() {
    this.observer.disconnect();
    this.destroyPlot();
  }
}

/** The colour of the line at `index`. One with a meaning, such as failures, has its own. */
export const lineColour = ({ tone }, index) => tone ? colour(tone) : seriesColour(index);

/** Draws a line for each of `rows`, or just for the row whose key is `only`. A row's `band` holds the rows of its lower and upper edge. */
export function drawLines(chart, frame, rows, span, only = null) {
  const { panel } = chart;
  const isAlone = rows.some((row) => row.key === only);
  const signature = `lines ${isAlone ? only : ""} ${rows.map((row) => row.key + Boolean(row.band)).join()}`;
  const thresholds = panel.thresholds ?? [];
  const banded = rows.filter((row) => row.band && (!isAlone || row.key === only));
  const edges = banded.flatMap(({ band }) => band);
  const build = (base) => ({
    ...base,
    scales: { x: { time: true }, y: { range: (u, low, high) => bounds(low, high, thresholds, panel.unit) } },
    axes: [timeAxis(), valueAxis((u, low, high, least) => valueTicks(low, high, least, panel.unit, isWhole(u, panel.unit)))],
    series: [{}, ...rows.map((row, index) => ({
      stroke: () => lineColour(row, index), width: 1.75, spanGaps: false, dash: row.isWatched ? [6, 3] : undefined,
      points: { show: false }, show: !isAlone || row.key === only,
    })), ...edges.map(() => ({ stroke: "transparent", spanGaps: false, points: { show: false } }))],
    bands: banded.map((row, index) => {
      const lower = 1 + rows.length + 2 * index;
      return { series: [lower + 1, lower], fill: () => `${seriesColour(rows.indexOf(row))}${BAND_OPACITY}` };
    }),
    hooks: { ...base.hooks, draw: [(u) => drawThresholds(u, thresholds, panel.unit)] },
  });
  chart.draw(signature, build, [frame.times, ...[...rows, ...edges].map((row) => row.values)], span);
}

/** From zero where that is near; with thresholds that are near. */
function bounds(low, high, thresholds, unit) {
  if (low === null || high === null || !Number.isFinite(low) || !Number.isFinite(high)) return [0, 1];
  let from = low;
  let to = high;
  if (low >= 0 && low < high * 0.6) from = 0;
  for (const { value } of thresholds) {
    if (value > to && (to >= value / 8 || to === 0)) to = value * 1.08;
    if (value < from) from = value;
  }
  if (to - from <= Math.abs(to) * ROUNDING) {
    if (from <= 0) return from === 0 ? [0, 1] : [from * 1.5, -from];
    // The axis of a share has no tick above 100 %.
    return [0, unit === "ratio" && to <= 1 ? Math.min(to * 1.5, 1.06) : to * 1.5];
  }
  const room = (to - from) * 0.06;
  return [from === 0 ? 0 : from - room, to + room];
}

export const empty = (text) => make("p", { class: "empty" }, text);
