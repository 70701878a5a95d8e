// @ts-check
// Instant queries that follow the state. Tables and sentences read through these, so they have the filter and the time of the charts.

import { answer, isRefusal } from "./api.js";
import { filtered } from "./promql.js";
import { endTime, state } from "./state.js";

/** @typedef {{ query: string, time: number, range?: number, step?: number }} Instant The parameters of an instant query. */
/** @typedef {Error & { query: string, status?: number }} Failure */
/** @typedef {{ data: any, warnings?: string[], infos?: string[] }} Answer */

/**
 * The query of an expression at the end of the time range, within the filter.
 * @param {string} expression
 * @param {number} now The time of the newest data.
 * @param {Record<string, string>} filter
 * @returns {Instant}
 */
export const instant = (expression, now, filter = state.filter) => ({ query: filtered(expression, filter), time: endTime(now) });

/**
 * What the user has chosen of a query. Its time also moves by itself.
 * @param {Instant} parameters
 */
const choiceOf = ({ query }) => JSON.stringify([query, state.to]);

/** The seconds after which a query without an answer counts as failed, until the answer comes. */
const OVERDUE = 15;

/** Keeps the answer to an instant query up to date, with one request at a time. */
export class Reading {
  /**
   * @param {(found: Answer) => number | void} show May return the seconds for which this answer is recent enough.
   * @param {(error: Failure) => void} fail Must remove what `show` has shown.
   */
  constructor(show, fail) {
    this.show = show;
    this.fail = fail;
    this.choice = "";
    /** The parameters of the answer that is shown. */
    this.shown = "";
    /** The same choice is queried again no earlier than this time of `performance.now()`. */
    this.restsUntil = 0;
    this.controller = new AbortController();
  }

  /**
   * Queries at once if the user has chosen something else. Newer data and retries wait until the reading has rested.
   * @param {Instant} parameters
   */
  async update(parameters) {
    const started = performance.now();
    const [choice, wanted] = [choiceOf(parameters), JSON.stringify(parameters)];
    if (choice === this.choice && (wanted === this.shown || started < this.restsUntil)) return;
    this.stop();
    const { signal } = this.controller = new AbortController();
    Object.assign(this, { choice, shown: "", restsUntil: Infinity });
    let seconds = 0;
    const overdue = setTimeout(() => {
      this.fail(Object.assign(new Error(`No answer for ${OVERDUE} s. Still waiting.`), { query: parameters.query }));
    }, 1000 * OVERDUE);
    try {
      const found = await answer("query", parameters, signal);
      signal.throwIfAborted();
      seconds = this.show(found) ?? 0;
      this.shown = wanted;
    } catch (error) {
      if (signal.aborted) return;
      this.fail(/** @type {Failure} */ (error));
      if (isRefusal(error)) return;
    } finally {
      clearTimeout(overdue);
    }
    // Rest for at least as long as the query took, so that a table does not keep a large process busy.
    this.restsUntil = started + Math.max(1000 * seconds, 2 * (performance.now() - started));
  }

  stop() { this.controller.abort(); }
}
