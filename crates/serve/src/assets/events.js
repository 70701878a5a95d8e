// @ts-check
// The list of events below a timeline, newest first.

import { make } from "./dom.js";
import { moment, usualSeverity } from "./format.js";

/**
 * @typedef {object} Event
 * @property {number} time
 * @property {string} text
 * @property {string} [node] The node or process that it concerns.
 * @property {string} [severity] The severity of its alert.
 */

/** The number of events that are listed until the user asks for all. */
const NEWEST = 6;

export class EventList {
  constructor() {
    /** @type {HTMLElement} */
    this.element = make("ol", { class: "events", "aria-label": "Events" });
    this.isUnfolded = false;
    this.signature = "";
  }

  /** @param {Event[]} events Oldest first. */
  show(events) {
    const signature = JSON.stringify([this.isUnfolded, events]);
    if (signature === this.signature) return;
    this.signature = signature;
    const items = events.slice(this.isUnfolded ? 0 : -NEWEST).reverse().map(({ time, text, node, severity }) => make(
      "li", { "data-time": String(time), "data-severity": severity && usualSeverity(severity) },
      make("time", {}, moment(time)), " ", node === undefined ? null : make("strong", { class: "node" }, node), make("span", {}, text),
    ));
    if (events.length > NEWEST) {
      const onclick = () => {
        this.isUnfolded = !this.isUnfolded;
        this.show(events);
      };
      const text = this.isUnfolded ? "Show fewer" : `Show ${events.length - NEWEST} earlier`;
      items.push(make("li", { class: "earlier" }, make("button", { type: "button", class: "link", onclick }, text)));
    }
    const hadFocus = this.element.contains(document.activeElement);
    this.element.replaceChildren(...items);
    if (hadFocus) this.element.querySelector("button")?.focus({ preventScroll: true });
  }
}
