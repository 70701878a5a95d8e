// @ts-check
// The start of the charts. Until the user chooses a range, they begin with the data instead of leaving most of their width empty.

import { endTime, state } from "./state.js";

/** The shortest fitted range, in seconds. */
const SHORTEST = 10;

/** The earliest time for which a panel has had a value. */
let earliest = Infinity;
let onEarlier = () => {};

/**
 * Forgets the data of the previous process.
 * @param {() => void} listener Called whenever a panel finds earlier data than all others.
 */
export function resetExtent(listener) {
  earliest = Infinity;
  onEarlier = listener;
}

/** @param {number} time The time of a panel's first value. */
export function noteData(time) {
  if (time >= earliest) return;
  earliest = time;
  queueMicrotask(onEarlier);
}

/**
 * The time range that the charts show.
 * @param {number} now The time of the newest data.
 * @returns {{ from: number, to: number }}
 */
export function shownRange(now) {
  const to = endTime(now);
  const from = state.from ?? to - state.range;
  const isFitted = state.isFitted && state.to === null && earliest < Infinity;
  return { from: isFitted ? Math.max(from, Math.min(earliest, to - SHORTEST)) : from, to };
}
