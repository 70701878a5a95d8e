// @ts-check
// The buttons below a panel's chart, which split and enlarge it. They only change the state, which the panel follows.

import { failure, make } from "./dom.js";
import { labelName } from "./nodes.js";
import { TOTAL, canAdd, canSplit, splittingLabels } from "./split.js";
import { change, state } from "./state.js";

/** @typedef {import("./split.js").Spec} Spec */

/**
 * Identifies a panel in the URL. A metric can have several panels.
 * @param {Spec} spec
 */
export const panelId = ({ metric, title }) => metric === title ? metric : `${metric}/${title}`;

/**
 * @param {string} name
 * @param {string} text
 * @param {() => void} onclick
 * @returns {HTMLButtonElement}
 */
const button = (name, text, onclick) => make("button", { type: "button", "data-tool": name, onclick }, text);

export class Tools {
  /**
   * @param {Spec} spec The panel as it was declared.
   * @param {() => { from: number, to: number, step: number }} range Returns the time range that the panel shows.
   */
  constructor(spec, range) {
    this.spec = spec;
    this.range = range;
    this.id = panelId(spec);
    this.split = button("split", "Split", () => this.toggleMenu());
    this.split.ariaExpanded = "false";
    this.enlarge = button("enlarge", "Enlarge", () => change({ enlarged: state.enlarged === this.id ? null : this.id }));
    /** @type {HTMLElement} */
    this.buttons = make("div", { class: "actions" }, canSplit(spec) ? this.split : null, this.enlarge);
    /** @type {HTMLElement} */
    this.menu = make("div", { class: "split", role: "group", "aria-label": `Split ${spec.title}`, hidden: true });
  }

  /** Updates the buttons to match the state. */
  show() {
    this.enlarge.textContent = state.enlarged === this.id ? "Shrink" : "Enlarge";
    for (const choice of this.menu.querySelectorAll("button")) {
      choice.ariaPressed = String(choice.dataset.label === state.split.get(this.id));
    }
  }

  async toggleMenu() {
    this.menu.hidden = !this.menu.hidden;
    this.split.ariaExpanded = String(!this.menu.hidden);
    if (this.menu.hidden) return;
    this.menu.replaceChildren("Looking for labels…");
    try {
      const current = state.split.get(this.id) ?? TOTAL;
      const found = await splittingLabels(this.spec, this.range());
      const labels = found.includes(current) || current === TOTAL ? found : [...found, current];
      this.menu.replaceChildren(
        this.choice(undefined, "Default"),
        canAdd(this.spec) ? this.choice(TOTAL, "Total") : "",
        ...labels.map((label) => this.choice(label, `By ${labelName(label, labels)}`)),
        labels.length ? "" : "No label has more than one value.",
      );
      this.show();
    } catch (error) {
      this.menu.replaceChildren(failure(/** @type {Error & { query: string }} */ (error)));
    }
  }

  /**
   * @param {string | undefined} label
   * @param {string} text
   * @returns {HTMLButtonElement}
   */
  choice(label, text) {
    const onclick = () => {
      const split = new Map(state.split);
      if (label === undefined) split.delete(this.id);
      else split.set(this.id, label);
      change({ split });
    };
    return make("button", { type: "button", "data-label": label, onclick }, text);
  }
}
