// @ts-check
// The header's controls for the time range: presets, panning, zooming out, and a form for typing a range.

import { byId, make } from "./dom.js";
import { shownRange } from "./extent.js";
import { dateAndTime, lasting } from "./format.js";
import { DEFAULT_RANGE, RANGES, change, state } from "./state.js";
import { moved, parseRange } from "./times.js";

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (byId(id));
/** @param {string} id */
const input = (id) => /** @type {HTMLInputElement} */ (byId(id));

/** Updates the controls to match the current range. */
export function showRange() {
  const isLive = state.to === null;
  for (const button of element("range").querySelectorAll("button[data-range]")) {
    button.ariaPressed = String(isLive && !state.isFitted && Number(button.getAttribute("data-range")) === state.range);
  }
  element("fit").ariaPressed = String(isLive && state.isFitted);
  element("custom").classList.toggle("chosen", !isLive || !RANGES.some(([seconds]) => seconds === state.range));
  // A disabled button would lose the keyboard focus.
  element("later").ariaDisabled = String(isLive);
  element("now").hidden = isLive;
  fillForm();
}

function fillForm() {
  const { range, from, to } = state;
  const ago = range % 3600 === 0 ? `${range / 3600}h` : range % 60 === 0 ? `${range / 60}m` : `${range}s`;
  input("from").value = from === null ? `now-${ago}` : dateAndTime(from);
  input("to").value = to === null ? "now" : dateAndTime(to);
  element("times-error").textContent = "";
}

/** @param {boolean} isOpen */
function toggleForm(isOpen) {
  element("times").hidden = !isOpen;
  element("custom").ariaExpanded = String(isOpen);
  fillForm();
  (isOpen ? input("from") : element("custom")).focus();
  if (isOpen) input("from").select();
}

/**
 * Connects the controls.
 * @param {() => number} now Returns the time of the newest data.
 */
export function startRange(now) {
  element("fit").after(...RANGES.map(([seconds, name]) => make("button", {
    type: "button", "data-range": String(seconds), "aria-label": `the last ${lasting(seconds)}`,
    onclick: () => change({ range: seconds, from: null, to: null }),
  }, name)));
  const movements = { earlier: { shift: -0.5 }, later: { shift: 0.5 }, wider: { scale: 2 } };
  for (const [id, movement] of Object.entries(movements)) {
    element(id).addEventListener("click", () => {
      change(moved(shownRange(now()), movement, now()));
    });
  }
  element("fit").addEventListener("click", () => change({ range: DEFAULT_RANGE, isFitted: true, from: null, to: null }));
  element("now").addEventListener("click", () => change({ from: null, to: null }));
  element("custom").addEventListener("click", () => toggleForm(element("times").hidden));
  element("times").addEventListener("keydown", ({ key }) => { if (key === "Escape") toggleForm(false); });
  element("times").addEventListener("submit", (event) => {
    event.preventDefault();
    try {
      change(parseRange(input("from").value, input("to").value, now()));
      toggleForm(false);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      element("times-error").textContent = error.message;
    }
  });
  showRange();
}
