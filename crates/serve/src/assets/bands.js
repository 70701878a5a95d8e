// @ts-check
// Peak gauges. A gauge `NAME` that comes with `NAME_min` and `NAME_max` is one panel: a line within a band.

/** @typedef {{ expression: string, legend: string, edge?: string }} Target */
/** @typedef {{ labels: Record<string, string>, target: number, values: (number | null)[], band?: Row[] }} Row */

const EDGES = ["min", "max"];

/**
 * Adds the edges of a band to a panel that plots a peak gauge.
 * @param {{ metric: string, kind: string, targets: Target[] }} panel
 * @param {(metric: string) => boolean} isGauge
 * @returns {string[]} The metrics of the edges, which need no panels of their own.
 */
export function addBand(panel, isGauge) {
  const { metric, kind, targets } = panel;
  const edges = EDGES.map((edge) => ({ expression: `${metric}_${edge}`, legend: "", edge }));
  const metrics = edges.map(({ expression }) => expression);
  if (kind !== "lines" || targets.length !== 1 || targets[0].expression !== metric || ![metric, ...metrics].every(isGauge)) return [];
  panel.targets = [...targets, ...edges];
  return metrics;
}

/**
 * Returns the rows that are lines, each with the rows of its edges as `band`.
 * @param {Row[]} rows
 * @param {Target[]} targets
 * @returns {Row[]}
 */
export function withBands(rows, targets) {
  if (!targets.some(({ edge }) => edge)) return rows;
  /** @param {Row} row @param {string | undefined} edge */
  const keyOf = ({ labels }, edge) => JSON.stringify([edge, Object.entries(labels).filter(([name]) => name !== "__name__").sort()]);
  const byKey = new Map(rows.map((row) => [keyOf(row, targets[row.target].edge), row]));
  return rows.filter(({ target }) => !targets[target].edge).map((row) => {
    const band = EDGES.flatMap((edge) => byKey.get(keyOf(row, edge)) ?? []);
    return band.length === EDGES.length ? { ...row, band } : row;
  });
}
