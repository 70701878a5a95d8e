// @ts-check
// Counts events exactly. `increase` extrapolates to the edges of its window, which turns one election into up to three.

/** Matches the increase of a selector, and captures the selector and the window. */
const INCREASE = /\bincrease\(([\w:]+(?:\{[^}]*\})?)\[([^\]]+)\]\)/g;

/** The lines of `charts::EXACT_COUNT` in the catalogue, which explains them. */
const EXACT_COUNT = [
  "((SELECTOR - (SELECTOR offset RANGE) * ((SELECTOR offset RANGE) <= bool min_over_time(SELECTOR[RANGE]))",
  "or SELECTOR + 0 <= increase(SELECTOR[RANGE])",
  "or SELECTOR - min_over_time(SELECTOR[RANGE])) unless resets(SELECTOR[RANGE]) > 0",
  "or floor(increase(SELECTOR[RANGE]) + 0.000001) <= (count_over_time(SELECTOR[RANGE]) + 1.2) / 2.2)",
].join(" ");

/**
 * Replaces each `increase` of a counter with the true number of its events, in PromQL that any backend can evaluate.
 * @param {string} expression
 */
export function withExactCounts(expression) {
  return expression.replace(INCREASE, (_, selector, range) => {
    return EXACT_COUNT.replace(/SELECTOR|RANGE/g, (word) => word === "RANGE" ? range : selector);
  });
}
