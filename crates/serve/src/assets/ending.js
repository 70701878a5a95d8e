// @ts-check
// Says how and when the process of an opened history ended. `tacho open` finds that out, and records it in a series.

import { ask } from "./api.js";
import { byId, failure, make } from "./dom.js";
import { dateAndTime } from "./format.js";

/** The time of each ending, with the labels `history` and `how`. `ending.rs` in `tacho` has the same name. */
export const ENDED = "tacho:process_ended:timestamp_seconds";

/**
 * @param {string} how
 * @param {string} time
 * @returns {[string, string]} The main clause, and the rest of the sentence.
 */
function wording(how, time) {
  switch (how) {
    case "stopped": return ["The process stopped cleanly", ` at ${time}.`];
    case "panicked": return ["The process panicked", ` at ${time}.`];
    case "killed_or_running": return ["The process was killed", ` after ${time}, unless it hangs or still runs.`];
    default: return ["The data ends", ` at ${time}, and does not say how the process ended.`];
  }
}

/**
 * @param {string[]} names The names of all metrics.
 * @param {number} now The time that the dashboard shows.
 */
export async function showEndings(names, now) {
  const element = byId("endings");
  element.hidden = !names.includes(ENDED);
  if (element.hidden) return;
  try {
    /** @type {{ result: { metric: Record<string, string>, value: [number, string] }[] }} */
    const { result } = await ask("query", { query: `sort(${ENDED})`, time: now });
    const items = result.map(({ metric: { history, how }, value }) => {
      const [clause, rest] = wording(how, dateAndTime(Number(value[1])));
      return make("li", { "data-how": how }, result.length > 1 ? make("bdi", {}, `${history}: `) : null, make("strong", {}, clause), rest);
    });
    const note = `Health and alerts are those of ${dateAndTime(now)}, before any shutdown began.`;
    element.replaceChildren(make("ul", {}, ...items), make("p", { class: "quiet" }, note));
  } catch (error) {
    element.replaceChildren(failure(/** @type {Error & { query: string }} */ (error)));
  }
}
