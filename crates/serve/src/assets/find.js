// @ts-check
// The search for panels. While it has text, the matching panels take the place of all others, even those of collapsed sections.

import { byId, onShortcut, say } from "./dom.js";
import { counted } from "./format.js";
import { change, state } from "./state.js";

/** @typedef {import("./split.js").Spec & { question: string, help?: string }} Spec */
/** @typedef {{ title: string, sections: { title: string, panels: Spec[] }[] }} Bundle */
/** @typedef {{ spec: Spec, origin: string }} Entry A panel, with the names of its bundle and its section. */

/** The maximum number of panels that a search shows. */
const MOST = 24;
/** A search waits this many milliseconds for the next key. */
const TYPING = 200;

/**
 * Returns the entries that have all words of `text`. Those that have them in the title come first, and then in the metric's name.
 * @param {Entry[]} entries
 * @param {string} text
 */
function matching(entries, text) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  /** @type {Entry[][]} */
  const ranks = [[], [], []];
  for (const entry of entries) {
    const { title, metric, question, help = "" } = entry.spec;
    const texts = [title, `${title} ${metric}`, `${title} ${metric} ${question} ${help} ${entry.origin}`];
    const rank = texts.findIndex((one) => words.every((word) => one.toLowerCase().includes(word)));
    if (rank >= 0) ranks[rank].push(entry);
  }
  return ranks.flat();
}

/** @param {number} count @param {string} text */
function summary(count, text) {
  if (count === 0) return `No panel matches "${text}". The search covers titles, descriptions and the names of metrics.`;
  const all = `${counted(count, "panel")} ${count === 1 ? "matches" : "match"} "${text}".`;
  return count > MOST ? `${all} These are the first ${MOST}; add a word to see others.` : all;
}

export class PanelSearch {
  /**
   * @param {(spec: Spec & { origin: string }) => HTMLElement} place Makes the element of a panel.
   * @param {(element: Element) => void} remove Destroys the panel of an element.
   */
  constructor(place, remove) {
    this.place = place;
    this.remove = remove;
    /** Null until the page has been laid out. @type {Entry[] | null} */
    this.entries = null;
    this.timer = 0;
    this.input = /** @type {HTMLInputElement} */ (byId("find"));
    this.input.addEventListener("input", () => {
      clearTimeout(this.timer);
      this.timer = setTimeout(() => this.apply(this.input.value), TYPING);
    });
    this.input.addEventListener("keydown", ({ key }) => {
      if (key !== "Enter") return;
      this.apply(this.input.value);
      if (state.find.trim()) byId("matches").focus({ preventScroll: true });
    });
    // Enter moves the focus to the results, so Escape must work outside the box too. Other fields have their own use for it.
    addEventListener("keydown", ({ key, target }) => {
      if (key === "Escape" && (target === this.input || !(target instanceof HTMLInputElement))) this.apply("");
    });
    onShortcut("f", this.input);
  }

  /** @param {string} text */
  apply(text) {
    clearTimeout(this.timer);
    this.input.value = text;
    if (text === state.find) return;
    change({ find: text });
    scrollTo(0, 0);
  }

  /** @param {Bundle[]} bundles */
  use(bundles) {
    this.entries = bundles.flatMap((bundle) => bundle.sections.flatMap(({ title, panels }) => {
      const origin = title === bundle.title ? title : `${bundle.title} › ${title}`;
      return panels.map((spec) => ({ spec, origin }));
    }));
    this.list();
  }

  /** Updates the search box and the results to match the state. */
  show() {
    this.input.value = state.find;
    this.list();
  }

  list() {
    const text = state.find.trim();
    document.body.classList.toggle("finding", text !== "");
    const grid = byId("matching-panels");
    for (const panel of grid.children) this.remove(panel);
    const found = text && this.entries ? matching(this.entries, text) : [];
    grid.replaceChildren(...found.slice(0, MOST).map(({ spec, origin }) => this.place({ ...spec, origin })));
    say(byId("match-count"), text && this.entries ? summary(found.length, text) : "");
  }
}
