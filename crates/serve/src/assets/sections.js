// @ts-check
// The navigation bar: a button for each section of the page, with the one that has the state's place marked.

import { byId, make } from "./dom.js";
import { MARGIN, goTo, placeElement } from "./place.js";
import { OVERVIEW, change, state } from "./state.js";

/** @type {{ section: HTMLElement, button: HTMLElement }[]} */
let entries = [];

export function markSection() {
  const place = state.find.trim() ? null : placeElement() ?? null;
  for (const { section, button } of entries) {
    const isCurrent = section.contains(place);
    // The bar scrolls if its buttons do not fit.
    if (isCurrent && !button.ariaCurrent) byId("sections").scrollTo(button.offsetLeft - MARGIN, button.offsetTop);
    button.ariaCurrent = isCurrent ? "true" : null;
  }
}

/** @param {HTMLElement} section */
function jumpTo(section) {
  if (state.find) change({ find: "" });
  goTo(section.dataset.place ?? OVERVIEW);
  section.focus({ preventScroll: true });
}

/**
 * Lists the sections by their `aria-label`.
 * @param {HTMLElement[]} sections In the order of the page.
 */
export function showSections(sections) {
  entries = sections.map((section) => {
    section.tabIndex = -1;
    return { section, button: make("button", { type: "button", onclick: () => jumpTo(section) }, section.ariaLabel) };
  });
  byId("sections").replaceChildren(...entries.map(({ button }) => button));
  markSection();
}
