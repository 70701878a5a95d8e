// @ts-check
// Keeps the state's place and the window's position in step. A place is an element with `data-place`: a section, a fold or a panel.

import { byId } from "./dom.js";
import { OVERVIEW, change, follow, state } from "./state.js";

/** An element is at the top once it is within this many pixels of the bar. */
export const MARGIN = 40;

/** The place that the window shows, or null until the page has been laid out. @type {string | null} */
let shown = null;
/** Whether the user chose that place. It then stays the place while it is in view, because not every element can reach the top. */
let isChosen = false;
/** The window's position while a place is held at the top, which lasts until the user scrolls or acts. @type {number | null} */
let heldAt = null;

/** The height of what stays at the top of the window. On a narrow screen, the header scrolls away, and `#top` has no box. */
const pinnedHeight = () => byId("top").offsetHeight || byId("pinned").offsetHeight;

function places() {
  const all = /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-place]"));
  return [...all].filter((element) => element.offsetHeight > 0 && !element.closest("details:not([open]) > .grid"));
}

/** The element of the state's place, if it is on the page. */
export const placeElement = () => places().find(({ dataset }) => dataset.place === state.place);

/** @param {HTMLElement} element */
const depthOf = (element) => element.getBoundingClientRect().top - pinnedHeight();

function isInView() {
  const element = placeElement();
  return element !== undefined && depthOf(element) >= -MARGIN && element.getBoundingClientRect().top < innerHeight - MARGIN;
}

/** @param {number | null} position */
function hold(position) {
  heldAt = position;
  // The browser's own anchoring would look like scrolling by the user.
  document.documentElement.style.overflowAnchor = position === null ? "" : "none";
}

/** Scrolls to the state's place, and holds it there while the panels above it load and grow. */
function scrollToPlace() {
  const element = state.place === OVERVIEW ? undefined : placeElement();
  if (element) element.scrollIntoView();
  else scrollTo(0, 0);
  hold(element ? scrollY : null);
}

/** Follows a move of the window or a change in the layout. */
function track() {
  if (shown === null) return;
  if (heldAt !== null) {
    // A page that has shrunk moves the window too.
    const expected = Math.min(heldAt, document.documentElement.scrollHeight - innerHeight);
    if (Math.abs(scrollY - expected) < 2) { scrollToPlace(); return; }
    hold(null);
  }
  isChosen &&= isInView();
  if (isChosen) return;
  const passed = scrollY > 0 ? places().filter((element) => depthOf(element) <= MARGIN) : [];
  shown = passed.sort((a, b) => depthOf(b) - depthOf(a))[0]?.dataset.place ?? OVERVIEW;
  if (shown !== state.place) change({ place: shown });
}

/**
 * Makes `place` the state's place, and scrolls it to the top.
 * @param {string} place
 */
export function goTo(place) {
  change({ place });
  isChosen = true;
  scrollToPlace();
}

/** Returns to the state's place after the page has been laid out. */
export function restorePlace() {
  shown = state.place;
  isChosen = shown !== OVERVIEW;
  if (isChosen) scrollToPlace();
}

export function startPlaces() {
  history.scrollRestoration = "manual";
  follow((/** @type {Set<string>} */ changed) => {
    hold(null);
    if (shown === null || !changed.has("place") || state.place === shown) return;
    shown = state.place;
    isChosen = true;
    if (!isInView()) scrollToPlace();
  });
  const observer = new ResizeObserver(() => {
    // Whatever is scrolled into view must stay clear of the bar, whose height depends on how it wraps.
    document.documentElement.style.scrollPaddingTop = `${pinnedHeight()}px`;
    track();
  });
  for (const observed of [byId("top"), byId("pinned"), document.body]) observer.observe(observed);
  addEventListener("scroll", track, { passive: true });
}
