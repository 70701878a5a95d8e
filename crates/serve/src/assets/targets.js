// @ts-check
// The overview of a fleet: how many of its targets are up.

import { make, say } from "./dom.js";
import { written } from "./format.js";
import { Reading, instant } from "./instant.js";

/** A target has no `fleet_target_up` until its first scrape has ended. */
const COUNTS = { all: "sum(fleet_targets)", up: "sum(fleet_target_up)", scraped: "count(fleet_target_up)" };
const QUERY = Object.entries(COUNTS).map(([name, text]) => `label_replace(${text}, "count", "${name}", "", "")`).join(" or ");

/**
 * Whether the page is that of a fleet.
 * @param {{ bundles: { name: string }[], names: string[] }} inventory
 */
export const hasTargets = ({ bundles, names }) => bundles.some(({ name }) => name === "FleetMetrics") && names.includes("fleet_targets");

export class TargetCount {
  constructor() {
    this.reading = new Reading(({ data }) => {
      /** @type {Record<string, number>} */
      const counts = {};
      for (const { metric, value } of data.result) counts[metric.count] = Number(value[1]);
      this.showCounts(counts);
    }, ({ message }) => this.show("unknown", "unknown", message));
    /** @type {HTMLElement} */
    this.count = make("strong");
    /** @type {HTMLElement} */
    this.detail = make("span", { class: "quiet" });
    /** @type {HTMLElement} */
    this.element = make("article", { id: "targets", "aria-label": "Targets" }, make("h4", {}, "Targets"), this.count, this.detail);
  }

  /**
   * Shows the counts at the end of the time range. Like health, they ignore the page's filters.
   * @param {number} now The time of the newest data.
   */
  update(now) {
    this.reading.update(instant(QUERY, now, {}));
  }

  /** @param {Record<string, number | undefined>} counts */
  showCounts({ all, up = 0, scraped = 0 }) {
    if (all === undefined) {
      this.show("unknown", "unknown", "There is no data for this time.");
      return;
    }
    const others = [];
    if (scraped > up) others.push(`${written(scraped - up)} down`);
    if (all > scraped) others.push(`${written(all - scraped)} not scraped yet`);
    this.show(all > 0 && up === all ? "all" : "some", `${written(up)} of ${written(all)} up`, others.join(", "));
  }

  /**
   * @param {"all" | "some" | "unknown"} up
   * @param {string} count
   * @param {string} detail
   */
  show(up, count, detail) {
    this.element.dataset.up = up;
    say(this.count, count);
    say(this.detail, detail);
  }
}
