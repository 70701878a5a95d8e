// @ts-check
// Counts events exactly. `increase` extrapolates to the edges of its window, which turns one election into anything up to two.

/** Matches the increase of a selector, and captures the selector and the window. */
const INCREASE = /\bincrease\(([\w:]+(?:\{[^}]*\})?)\[([^\]]+)\]\)/g;

/**
 * Replaces each `increase` of a counter with the difference between its samples, in PromQL that any backend can evaluate.
 * @param {string} expression
 */
export function withExactCounts(expression) {
  return expression.replace(INCREASE, (increase, counter, window) => {
    const differences = [
      `${counter} - ${counter} offset ${window} >= 0`,
      // A series that began in the window counts in full only if it began at zero. `increase` knows that, and is then no less.
      `(${counter} + 0 <= ${increase})`,
      `${counter} - min_over_time(${counter}[${window}])`,
    ];
    // Only `increase` can add up the parts before and after a reset.
    return `((${differences.join(" or ")}) unless resets(${counter}[${window}]) > 0 or round(${increase}))`;
  });
}
