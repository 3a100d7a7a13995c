// Loading: useLive fetches the data of every page and dialog, keeps it current, and reports when it is not.

import { useEffect, useState } from "./vendor.js";
import { errorOf, isTransient, now, request } from "./http.js";

const defaultIntervalMs = 5_000, slowestIntervalMs = 15_000, retryMs = 2_000;
const refreshEvent = "refresh", failureEvent = "poll-failure";

let autoRefresh = true;

/** Reloads all data on the page, for example after a change. */
export const refresh = () => dispatchEvent(new Event(refreshEvent));

/** @param {boolean} on */
export function setAutoRefresh(on) {
  autoRefresh = on;
  if (on) refresh();
}

/** @typedef {{ since: number, reason: string }} Failure since: when the data was last current */

/** @type {Map<object, Failure>} the polls whose last request failed */
const failures = new Map();

/** @param {object} poll @param {Failure | null} failure */
function recordFailure(poll, failure) {
  if (failure) failures.set(poll, failure);
  else if (!failures.delete(poll)) return;
  dispatchEvent(new Event(failureEvent));
}

/** Returns the oldest failure among the page's polls, or undefined while all succeed. */
export function useFailure() {
  const [failure, set] = useState(/** @type {Failure | undefined} */ (undefined));
  useEffect(() => {
    const update = () => set([...failures.values()].sort((a, b) => a.since - b.since)[0]);
    addEventListener(failureEvent, update);
    return () => removeEventListener(failureEvent, update);
  }, []);
  return failure;
}

/** @template T
 * @typedef {object} Live
 * @property {T} [data] the last response
 * @property {string} [path] the path that data or error belongs to
 * @property {number} [at] when data arrived, Unix ms on the node's clock
 * @property {import("./http.js").RequestError} [error] the server refused the request
 * @property {string} [failed] why the last request got no usable response, so that data is stale */

/** @template T
 * @typedef {object} PollOptions
 * @property {number} [intervalMs]
 * @property {number} [timeoutMs]
 * @property {boolean} [once] the data is a preview, which must not change: it is loaded until that succeeds, and never again
 * @property {(signal: AbortSignal, show: (part: T) => void) => Promise<T>} [load] replaces the GET. The path then only
 *   identifies the data, and must change with all that load depends on.
 * @property {{ next: (old: T) => string, merge: (old: T, added: T) => T }} [incremental] requests only what is new */

/** Polls a path. When the path changes, the old data stays until the new data arrives; give the
 * component a key where that would mislead. Slow requests are repeated less often.
 * @template T
 * @param {string | null} path null requests nothing
 * @param {PollOptions<T>} [options]
 * @returns {Live<T>} */
export function useLive(path, options = {}) {
  const [state, set] = useState(/** @type {Live<T>} */ ({}));
  useEffect(() => (path === null ? undefined : poll(path, options, set)), [path]);
  return path === null ? {} : state;
}

/** Starts polling and returns the function that stops it.
 * @template T
 * @param {string} path @param {PollOptions<T>} options
 * @param {(update: (old: Live<T>) => Live<T>) => void} set */
function poll(path, { intervalMs = defaultIntervalMs, timeoutMs, once, load, incremental }, set) {
  const stop = new AbortController(), { signal } = stop;
  let timer = 0, busy = false, again = false, settled = false, at = now();
  /** @type {T | undefined} */
  let data;
  const show = (/** @type {T} */ part) => signal.aborted || set(() => ({ data: part, path }));
  async function attempt() { // returns the delay before the next request
    const start = performance.now();
    try {
      const body = await (load?.(signal, show) ?? request(incremental && data ? incremental.next(data) : path, { signal, timeoutMs }));
      if (signal.aborted) return 0;
      data = incremental && data ? incremental.merge(data, body) : body;
      at = now();
      set(() => ({ data, path, at }));
    } catch (thrown) {
      if (signal.aborted) return 0;
      const error = errorOf(thrown);
      if (isTransient(error)) {
        set((old) => ({ ...old, failed: error.message }));
        recordFailure(stop, { since: at, reason: error.message });
        return retryMs;
      }
      set(() => ({ error, path }));
    }
    recordFailure(stop, null);
    settled = !!once;
    return timeoutMs ? intervalMs : Math.max(intervalMs, Math.min(10 * (performance.now() - start), slowestIntervalMs));
  }
  async function run() {
    clearTimeout(timer);
    again = busy; // the response under way may predate a change
    if (busy || settled) return;
    busy = true;
    const delay = await attempt();
    busy = false;
    if (!signal.aborted) timer = again ? setTimeout(run) : setTimeout(runIfWanted, delay);
  }
  const runIfWanted = () => (autoRefresh && !document.hidden ? run() : undefined);
  run();
  document.addEventListener("visibilitychange", runIfWanted, { signal });
  addEventListener(refreshEvent, run, { signal });
  return () => {
    stop.abort();
    clearTimeout(timer);
    recordFailure(stop, null);
  };
}

/** Renders the component again every second. */
export function useTicker() {
  const [, set] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => set(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, []);
}
