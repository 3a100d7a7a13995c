// Requests to the node's HTTP API.

const readTimeoutMs = 10_000, writeTimeoutMs = 60_000;

/** An error with a message for the user: the server's reason, or a mistake in a form. */
export class RequestError extends Error {
  /** @param {string} reason @param {number} [status] */
  constructor(reason, status = 400) {
    super(reason);
    this.status = status;
  }
}

/** Reports whether repeating a request may succeed: the node was unreachable or unavailable.
 * @param {unknown} error */
export const isTransient = (error) => !(error instanceof RequestError) || error.status >= 500;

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

/** @typedef {{ method?: string, body?: unknown, headers?: Record<string, string>, signal?: AbortSignal, timeoutMs?: number }} Options */

/** Sends a request and returns its JSON. URLs are relative, so the UI works below any path.
 * @param {string} path below api/ @param {Options} [options]
 * @returns {Promise<any>} */
export async function request(path, { method = "GET", body, headers, signal, timeoutMs = readTimeoutMs } = {}) {
  const timeout = AbortSignal.timeout(timeoutMs);
  const response = await fetch("api/" + path, {
    method,
    headers: { "Understudy-Page": "1", ...(method !== "GET" && { "Content-Type": "application/json" }), ...headers },
    body: body === undefined ? undefined : JSON.stringify(body),
    signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
  });
  if (response.status < 500) { // a 5xx may come from a proxy with another clock
    const offset = Date.parse(response.headers.get("Date") ?? "") - Date.now();
    clockOffsetMs = Math.abs(offset) > 2_000 ? offset : 0; // the header has whole seconds
  }
  if (response.status === 201 || response.status === 204) return undefined;
  if (response.ok) return response.json();
  throw await refusalOf(path, response);
}

/** Sends a GET request without a time limit, and yields each line of JSON as it arrives.
 * @param {string} path below api/ @param {AbortSignal} signal
 * @returns {AsyncGenerator<any>} */
export async function* requestLines(path, signal) {
  const response = await fetch("api/" + path, { headers: { "Understudy-Page": "1" }, signal });
  if (!response.ok || !response.body) throw await refusalOf(path, response);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = chunk.value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    yield* lines.map((line) => JSON.parse(line));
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

/** Throws if an object exists, because a PUT would silently replace it.
 * @param {string} path @param {string} description such as "A queue with this name" */
export async function requireAbsent(path, description) {
  try {
    await request(path);
  } catch (error) {
    if (error instanceof RequestError && error.status === 404) return;
    throw error;
  }
  throw new RequestError(`${description} already exists.`);
}
