// Requests to the node's HTTP API. Every failure is a RequestError, whose message is for the user.

import { parseJSON } from "./json.js";

const readTimeoutMs = 10_000, writeTimeoutMs = 60_000, noResponse = 0;

/** An error with a message for the user: the server's reason, a lost response, or a mistake in a form. */
export class RequestError extends Error {
  /** @param {string} reason @param {number} [status] */
  constructor(reason, status = 400) {
    super(reason);
    this.status = status;
  }
}

/** Returns whatever was thrown as a RequestError.
 * @param {unknown} error */
export const errorOf = (error) => (error instanceof RequestError ? error : new RequestError(`The web UI has failed: ${error}`));

/** Reports whether repeating a request may succeed: the node was unreachable or unavailable.
 * @param {unknown} error */
export const isTransient = (error) => errorOf(error).status === noResponse || errorOf(error).status >= 500;

/** Returns a function that throws the error for a response that did not arrive whole.
 * @param {boolean} changes whether the request may have changed something @returns {() => never} */
const lost = (changes) => () => {
  throw new RequestError(changes ? "The node did not respond. Check whether the change was applied before you try again."
    : "The node is unreachable.", noResponse);
};

/** The event that is dispatched when the server no longer accepts the login. */
export const loginEnded = "login-ended";

let clockOffsetMs = 0; // the node's clock minus the browser's

/** Returns the approximate time on the node's clock, in Unix ms. */
export const now = () => Date.now() + clockOffsetMs;

/** @param {number} ms Unix ms on the node's clock */
export const secondsSince = (ms) => Math.max(0, now() - ms) / 1000;

/** Joins names into an API path. Browsers resolve "." and ".." however they are escaped, so the
 * node accepts them with a trailing semicolon.
 * @param {...string} names */
export const apiPath = (...names) => names.map((name) => encodeURIComponent(name) + (name === "." || name === ".." ? ";" : "")).join("/");

/** @typedef {object} Options
 * @property {string} [method]
 * @property {unknown} [body] a Blob is sent as it is, and anything else as JSON
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {number} [timeoutMs]
 * @property {boolean} [changes] the request may change something; by default all but a GET may */

/** Sends a request and returns its JSON. URLs are relative, so the UI works below any path.
 * @param {string} path below api/ @param {Options} [options]
 * @returns {Promise<any>} */
export async function request(path, { method = "GET", body, headers, signal, timeoutMs = readTimeoutMs, changes = method !== "GET" } = {}) {
  const timeout = AbortSignal.timeout(timeoutMs);
  const response = await fetch("api/" + path, {
    method,
    headers: { "Understudy-Page": "1", ...(method !== "GET" && { "Content-Type": "application/json" }), ...headers },
    body: body instanceof Blob ? body : JSON.stringify(body),
    signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
  }).catch(lost(changes));
  if (response.status < 500) { // a 5xx may come from a proxy with another clock
    const offset = Date.parse(response.headers.get("Date") ?? "") - Date.now();
    clockOffsetMs = Math.abs(offset) > 2_000 ? offset : 0; // the header has whole seconds
  }
  if (response.status === 201 || response.status === 204) return undefined;
  if (response.ok) return response.text().then(parseJSON).catch(lost(changes));
  throw await refusalOf(path, response);
}

/** Sends a GET request without a time limit, and yields each line of JSON as it arrives.
 * @param {string} path below api/ @param {AbortSignal} signal
 * @returns {AsyncGenerator<any>} */
export async function* requestLines(path, signal) {
  const response = await fetch("api/" + path, { headers: { "Understudy-Page": "1" }, signal }).catch(lost(false));
  if (!response.ok || !response.body) throw await refusalOf(path, response);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const read = () => reader.read().catch(lost(false));
  let rest = "";
  for (let chunk = await read(); !chunk.done; chunk = await read()) {
    const lines = chunk.value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    yield* lines.map(parseJSON);
  }
}

/** Returns the error for a response that is no success.
 * @param {string} path @param {Response} response */
async function refusalOf(path, response) {
  if (response.status === 401 && path !== "login") dispatchEvent(new Event(loginEnded));
  const { reason } = await response.json().catch(() => ({}));
  return new RequestError(reason?.replace(/^Validation failed[;\s]+|[;\s]+$/g, "") || `The server returned HTTP ${response.status}.`, response.status);
}

/** Sends a change.
 * @param {string} method @param {string} path @param {unknown} [body] @param {Record<string, string>} [headers] */
export const send = (method, path, body, headers) => request(path, { method, body, headers, timeoutMs: writeTimeoutMs });

/** Sends a request that has the form of a change, but changes nothing, such as a dry run.
 * @param {string} method @param {string} path @param {unknown} [body] */
export const tryOut = (method, path, body) => request(path, { method, body, timeoutMs: writeTimeoutMs, changes: false });

/** Returns an object, or undefined if it does not exist.
 * @param {string} path */
export const lookUp = (path) => request(path).catch((error) => (error.status === 404 ? undefined : Promise.reject(error)));

/** Throws if an object exists, because a PUT would silently replace it.
 * @param {string} path @param {string} description such as "A queue with this name"
 * @param {(response: any) => unknown} [pick] finds the object, if the path has several */
export async function requireAbsent(path, description, pick = (x) => x) {
  if (pick(await lookUp(path)) !== undefined) throw new RequestError(`${description} already exists.`);
}
