// Converts the API's two kinds of samples into series for charts.

import { now } from "./http.js";

/** @typedef {{ times: number[], values: Record<string, (number | null)[]> }} Series times in Unix ms, oldest first; null is a gap */

const counters = ["publish", "deliver_get", "redeliver", "return_unroutable", "drop_unroutable"];

/** The query that adds ten minutes of samples to a queue or to the overview. */
export const lastTenMinutes = "lengths_age=600&lengths_incr=5&msg_rates_age=600&msg_rates_incr=5";

/** Converts the samples of that query. Counters become rates per second.
 * @param {Record<string, any> | undefined} lengths @param {Record<string, any> | undefined} stats
 * @returns {Series} */
export function fromSamples(lengths, stats) {
  /** @returns {Map<number, number>} */
  const byTime = (/** @type {any} */ from, /** @type {string} */ name) =>
    new Map(from?.[name + "_details"]?.samples?.map((/** @type {api.Sample} */ s) => [s.timestamp, s.sample]));
  const times = [...byTime(lengths, "messages_ready").keys()].reverse();
  /** @type {Series["values"]} */
  const values = {};
  for (const name of ["messages_ready", "messages_unacknowledged"]) {
    const samples = byTime(lengths, name);
    values[name] = times.map((t) => samples.get(t) ?? null);
  }
  for (const name of counters.filter((name) => stats?.[name + "_details"])) {
    const samples = byTime(stats, name);
    values[name] = times.map((t, i) => {
      const increase = (samples.get(t) ?? NaN) - (samples.get(times[i - 1]) ?? NaN);
      return increase >= 0 ? (1000 * increase) / (t - times[i - 1]) : null; // a counter that was reset has no rate
    });
  }
  if (values.drop_unroutable) values.unroutable = values.drop_unroutable.map((n, i) => n === null ? null : n + (values.return_unroutable[i] ?? 0));
  return { times, values };
}

/** Converts the cluster's totals of /api/history. Missing samples become gaps.
 * @param {api.History | undefined} history
 * @returns {Series} */
export function fromHistory(history) {
  if (!history) return { times: [], values: {} };
  const stepMs = history.step_seconds * 1000;
  const rows = history.totals.flatMap((row, i, all) => (i > 0 && row[0] - all[i - 1][0] > 3 * stepMs ? [[row[0] - stepMs], row] : [row]));
  return {
    times: rows.map((row) => row[0]),
    values: Object.fromEntries(history.total_fields.map((name, i) => [name, rows.map((row) => row[i + 1] ?? null)])),
  };
}

/** Returns the option of useLive that requests only new samples and drops those older than a span.
 * @param {number} spanMs */
export const incrementalHistory = (spanMs) => ({
  /** @param {api.History} old */
  next: (old) => `history?from=${Math.max(old.totals.at(-1)?.[0] ?? 0, Math.round(now() - spanMs))}`,
  /** @param {api.History} old @param {api.History} added @returns {api.History} */
  merge(old, added) {
    const totals = [...old.totals];
    for (const row of added.totals) if (row[0] - (totals.at(-1)?.[0] ?? 0) >= 1000 * old.step_seconds) totals.push(row);
    const newest = totals.at(-1)?.[0] ?? 0;
    return { ...old, totals: totals.filter((row) => row[0] >= newest - spanMs) };
  },
});
