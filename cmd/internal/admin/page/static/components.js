// Small components that several pages use.

import { html } from "./vendor.js";
import { bytes, duration, rate, time, visible } from "./format.js";
import { secondsSince } from "./http.js";
import { valueOf } from "./json.js";
import { useTicker } from "./live.js";
import { href } from "./router.js";

/** @typedef {any} Child elements or text */
/** @typedef {"good" | "warn" | "bad"} Tone */

/** Shows text that a user chose: isolated in its writing direction, with nothing invisible, and
 * wrapped after punctuation where possible.
 * @param {{ of: string, none?: string }} p */
export const Name = ({ of, none = "(no name)" }) => (of === "" ? html`<span class="quiet">${none}</span>`
  : html`<bdi class="name">${visible(of).split(/(?<=[^\w\s])(?=\w)/).map((part, i) => (i === 0 ? part : html`<wbr />${part}`))}</bdi>`);

/** Shows a value of any JSON type that a user chose.
 * @param {{ of: unknown }} p */
export const Value = ({ of }) => html`<${Name} of=${typeof of === "string" ? of : JSON.stringify(of)} none='""' />`;

/** Shows arguments or a policy's definition, one key per line. A text that looks like another type is quoted.
 * @param {{ of?: Record<string, unknown> }} p */
export const Pairs = ({ of }) => html`
  <ul class="pairs">${Object.entries(of ?? {}).map(([key, value]) => html`<li key=${key}><span class="quiet"><${Name} of=${key} />:</span> <${Value} of=${typeof value === "string" && valueOf(value) !== undefined ? JSON.stringify(value) : value} /></li>`)}</ul>`;

/** @param {{ vhost: string, name: string, row?: boolean }} p row: the link names a table row */
export const QueueLink = ({ vhost, name, row }) => html`<a class=${row && "row"} href=${href(["queues", vhost, name])}><${Name} of=${name} /></a>`;

/** Returns the name of an exchange in URLs, where the default exchange is amq.default.
 * @param {string} name */
export const exchangeSegment = (name) => name || "amq.default";

/** @param {{ vhost: string, name: string, row?: boolean }} p */
export const ExchangeLink = ({ vhost, name, row }) => html`
  <a class=${row && "row"} href=${href(["exchanges", vhost, exchangeSegment(name)])}>${name ? html`<${Name} of=${name} />` : "(default)"}</a>`;

/** @param {import("./format.js").Quantity} q */
const withUnit = (q) => html`${q.value}<span class="unit">${q.unit}</span>`;

/** @param {{ of: number }} p */
export const Bytes = ({ of }) => withUnit(bytes(of));

/** @param {{ of: number }} p per second */
export const Rate = ({ of }) => withUnit(rate(of));

/** Shows the time that has passed, updated every second.
 * @param {{ since: number }} p Unix ms on the node's clock */
export function Elapsed({ since }) {
  useTicker();
  return html`<time dateTime=${new Date(since).toISOString()} title=${time(since)}>${duration(secondsSince(since))}</time>`;
}

/** @param {{ title: string, id: string, aside?: Child, children?: Child }} p */
export const Section = ({ title, id, aside, children }) => html`
  <section aria-labelledby=${id}>
    <header class="bar"><h2 id=${id}>${title}</h2>${aside}</header>
    ${children}
  </section>`;

/** Shows the key numbers of a page.
 * @param {{ list: { title: string, value: Child, note?: Child, href?: string }[] }} p */
export const Figures = ({ list }) => html`
  <dl class="figures">
    ${list.map((f) => html`
      <div key=${f.title}>
        <dt>${f.href ? html`<a href=${f.href}>${f.title}</a>` : f.title}</dt>
        <dd>${f.value ?? html`<span class="quiet">–</span>`}</dd>
        <dd class="note">${f.note ?? ""}</dd>
      </div>`)}
  </dl>`;

/** Shows a state. The colour only repeats what the text says.
 * @param {{ tone?: Tone, children?: Child }} p */
export const Badge = ({ tone, children }) => html`<span class=${"badge " + (tone ?? "")}>${children}</span>`;

/** Shows a state with a sentence that explains it.
 * @param {{ tone?: Tone, label: string, children?: Child }} p */
export const Status = ({ tone, label, children }) => html`<p class="status"><${Badge} tone=${tone}>${label}</${Badge}> <span>${children}</span></p>`;

/** Shows items separated by dots, and skips empty ones.
 * @param {{ list: Child[] }} p */
export const Dotted = ({ list }) => html`<span class="dotted">${list.filter(Boolean).map((x) => html`<span>${x}</span>`)}</span>`;

/** Shows why an action or a preview has failed, if it has.
 * @param {{ of?: string }} p */
export const Alert = ({ of }) => of && html`<p class="error" role="alert">${of.split("\n").map(visible).join("\n")}</p>`;

/** Explains why something cannot be shown.
 * @param {{ error: import("./http.js").RequestError, subject: string }} p subject: such as "this queue" */
export function LoadError({ error, subject }) {
  const title = { 403: `You are not allowed to see ${subject}.`, 404: `Cannot find ${subject}.` }[error.status] ?? `Cannot load ${subject}.`;
  return html`
    <div class="empty">
      <p><strong>${title}</strong></p>
      <p class="quiet">${error.status === 404 ? "It may no longer exist, or you have no access to its vhost." : error.message}</p>
    </div>`;
}
