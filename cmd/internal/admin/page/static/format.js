// Formatting of numbers, sizes and times.

/** @typedef {{ value: string, unit: string }} Quantity */

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const oneDigit = new Intl.NumberFormat("en", { minimumFractionDigits: 1, maximumFractionDigits: 1 });

/** 12,345. A large number keeps its digits only as text.
 * @param {number} n */
export const count = (n) => whole.format(Number.isFinite(n) ? n : /** @type {any} */ (String(n ?? 0))).replace("-", "−");

/** "1 queue", "2 queues"
 * @param {number} n @param {string} one @param {string} [many] */
export const counted = (n, one, many = one + "s") => `${count(n)} ${n === 1 ? one : many}`;

/** Formats a rate per second.
 * @param {number} n @returns {Quantity} */
export function rate(n) {
  const size = Math.abs(n);
  const value = size === 0 ? "0" : size < 0.05 ? "<0.1" : size < 9.95 ? oneDigit.format(n).replace("-", "−") : count(n);
  return { value, unit: "/s" };
}

const sizes = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** 1.2 GiB
 * @param {number} n @returns {Quantity} */
export function bytes(n) {
  let at = 0;
  while (n >= 999.5 && at < sizes.length - 1) {
    n /= 1024;
    at++;
  }
  return { value: at > 0 && n < 99.95 ? oneDigit.format(n) : count(n), unit: " " + sizes[at] };
}

/** Formats a duration: 0.4 s, 12 s, 3 min, 2 h 5 min, 3 d 4 h.
 * @param {number} seconds */
export function duration(seconds) {
  const s = Math.max(0, seconds);
  if (s < 9.95) return `${s === 0 ? "0" : s < 0.05 ? "<0.1" : oneDigit.format(s)} s`;
  if (s < 120) return `${Math.round(s)} s`;
  const minutes = Math.floor(s / 60), hours = Math.floor(minutes / 60), days = Math.floor(hours / 24);
  if (hours < 1) return `${minutes} min`;
  if (days < 1) return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
  return hours % 24 ? `${days} d ${hours % 24} h` : `${days} d`;
}

const clock = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });
const day = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", year: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit" });

/** 14:03:22, with the date unless it is today.
 * @param {number} ms */
export function time(ms) {
  const then = new Date(ms);
  return (then.toDateString() === new Date().toDateString() ? clock : day).format(then);
}

/** Writes the UTC times in a sentence of the server as elsewhere in the UI.
 * @param {string} text */
export const withLocalTimes = (text) => text.replace(/\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z/g, (utc) => time(Date.parse(utc)));

/** Replaces control characters with their symbols, and other invisible characters with ␦.
 * @param {string} text */
export const visible = (text) => text
  .replace(/[\0-\x1f]/g, (c) => String.fromCharCode(0x2400 + c.charCodeAt(0)))
  .replace(/\x7f/g, "␡")
  .replace(/[\x80-\x9f\u200b\u2028-\u202e\u2060-\u2069\ufeff]/g, "␦");

/** "a", "a and b", "a, b and c"
 * @param {string[]} list */
export const listed = (list) => (list.length < 2 ? list.join("") : `${list.slice(0, -1).join(", ")} and ${list[list.length - 1]}`);

/** Turns "understudy@1" into "Node 1".
 * @param {string} name */
export const nodeName = (name) => name.replace(/^understudy@/, "Node ");

/** Returns the rate of a counter in message_stats.
 * @param {Record<string, any> | undefined} stats @param {string} name
 * @returns {number} */
export const rateOf = (stats, name) => stats?.[name + "_details"]?.rate ?? 0;
