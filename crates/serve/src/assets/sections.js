// @ts-check
// The navigation bar: a button for each section of the page, with the current one marked.

import { byId, make } from "./dom.js";
import { change, state } from "./state.js";

/** A section is current once its top is within this many pixels of the bar. */
const MARGIN = 40;

/** @type {{ section: HTMLElement, button: HTMLElement }[]} */
let entries = [];
/** The section that was chosen last. It stays current while it is in view, because the last sections cannot reach the top. @type {HTMLElement | null} */
let chosen = null;

/** The height of what stays at the top of the window. On a narrow screen, the header scrolls away, and `#top` has no box. */
const pinnedHeight = () => byId("top").offsetHeight || byId("pinned").offsetHeight;

function markCurrent() {
  const edge = pinnedHeight();
  const chosenTop = chosen?.getBoundingClientRect().top ?? -Infinity;
  if (chosenTop < edge - MARGIN || chosenTop > innerHeight) chosen = null;
  const passed = entries.findLast(({ section }) => section.getBoundingClientRect().top <= edge + MARGIN) ?? entries[0];
  const current = state.find.trim() ? null : chosen ?? passed?.section;
  for (const { section, button } of entries) {
    const isCurrent = section === current;
    // The bar scrolls if its buttons do not fit.
    if (isCurrent && !button.ariaCurrent) byId("sections").scrollTo(button.offsetLeft - MARGIN, button.offsetTop);
    button.ariaCurrent = isCurrent ? "true" : null;
  }
}

/** @param {HTMLElement} section */
function jumpTo(section) {
  if (state.find) change({ find: "" });
  chosen = section;
  if (section === entries[0].section) scrollTo(0, 0);
  else section.scrollIntoView();
  section.focus({ preventScroll: true });
  markCurrent();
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
  markCurrent();
}

export function startSections() {
  const observer = new ResizeObserver(() => {
    // Whatever is scrolled into view must stay clear of the bar, whose height depends on how it wraps.
    document.documentElement.style.scrollPaddingTop = `${pinnedHeight()}px`;
    markCurrent();
  });
  for (const observed of [byId("top"), byId("pinned"), document.body]) observer.observe(observed);
  addEventListener("scroll", markCurrent, { passive: true });
}
