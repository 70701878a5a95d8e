// @ts-check
// The header's controls for the time range: presets, panning, zooming out, and a form for typing a range.

import { byId, make } from "./dom.js";
import { shownRange } from "./extent.js";
import { dateAndTime, lasting } from "./format.js";
import { DEFAULT_RANGE, RANGES, change, state } from "./state.js";
import { MAX_RANGE, moved, parseRange } from "./times.js";

/** @param {string} id */
const input = (id) => /** @type {HTMLInputElement} */ (byId(id));

/** Updates the controls to match the current range. */
export function showRange() {
  const isLive = state.to === null;
  for (const button of byId("range").querySelectorAll("button[data-range]")) {
    button.ariaPressed = String(isLive && !state.isFitted && Number(button.getAttribute("data-range")) === state.range);
  }
  byId("fit").ariaPressed = String(isLive && state.isFitted);
  byId("custom").classList.toggle("chosen", !isLive || !RANGES.some(([seconds]) => seconds === state.range));
  // A disabled button would lose the keyboard focus.
  byId("later").ariaDisabled = String(isLive);
  byId("now").hidden = isLive;
  fillForm();
}

/**
 * Makes a range that ends in the future follow the newest data instead, because nothing has a value at its end.
 * @param {number} now The time of the newest data.
 * @param {number} slack The seconds by which the end of a link to the present can be ahead of `now`.
 */
export function keepOutOfFuture(now, slack) {
  const { from, to } = state;
  if (from === null || to === null || to <= now + slack) return;
  change({ range: Math.min(Math.ceil((from < now ? now : to) - from), MAX_RANGE), from: null, to: null }, { isCorrection: true });
}

function fillForm() {
  const { range, from, to } = state;
  const ago = range % 3600 === 0 ? `${range / 3600}h` : range % 60 === 0 ? `${range / 60}m` : `${range}s`;
  input("from").value = from === null ? `now-${ago}` : dateAndTime(from);
  input("to").value = to === null ? "now" : dateAndTime(to);
  byId("times-error").textContent = "";
}

/** @param {boolean} isOpen */
function toggleForm(isOpen) {
  byId("times").hidden = !isOpen;
  byId("custom").ariaExpanded = String(isOpen);
  fillForm();
  (isOpen ? input("from") : byId("custom")).focus();
  if (isOpen) input("from").select();
}

/**
 * Connects the controls.
 * @param {() => number} now Returns the time of the newest data.
 */
export function startRange(now) {
  byId("fit").after(...RANGES.map(([seconds, name]) => make("button", {
    type: "button", "data-range": String(seconds), "aria-label": `the last ${lasting(seconds)}`,
    onclick: () => change({ range: seconds, from: null, to: null }),
  }, name)));
  const movements = { earlier: { shift: -0.5 }, later: { shift: 0.5 }, wider: { scale: 2 } };
  for (const [id, movement] of Object.entries(movements)) {
    byId(id).addEventListener("click", () => {
      change(moved(shownRange(now()), movement, now()));
    });
  }
  byId("fit").addEventListener("click", () => change({ range: DEFAULT_RANGE, isFitted: true, from: null, to: null }));
  byId("now").addEventListener("click", () => change({ from: null, to: null }));
  byId("custom").addEventListener("click", () => toggleForm(byId("times").hidden));
  byId("times").addEventListener("keydown", ({ key }) => { if (key === "Escape") toggleForm(false); });
  byId("times").addEventListener("submit", (event) => {
    event.preventDefault();
    try {
      change(parseRange(input("from").value, input("to").value, now()));
      toggleForm(false);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      byId("times-error").textContent = error.message;
    }
  });
  showRange();
}
