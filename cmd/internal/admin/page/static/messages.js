// Browses a queue's ready messages without delivering them.

import { html } from "./vendor.js";
import { count, visible } from "./format.js";
import { useLive } from "./live.js";
import { withQuery } from "./router.js";
import { Bytes, LoadError, Name, Section, Value } from "./components.js";
import { Table } from "./table.js";
import { DeadLetters } from "./deadletters.js";
import { ChooseMessages, MessageActions } from "./repair.js";

const pageSize = 10, payloadBytesMax = 2000;

/** @param {string} vhost @param {string} queue @param {boolean} stream
 * @returns {(import("./table.js").Column<api.PeekedMessage> | false)[]} */
const columnsOf = (vhost, queue, stream) => [
  { title: "Position", slim: true, cell: (m) => count(m.place + 1) },
  { title: "Message", long: true, cell: (m) => html`<${Message} message=${m} />` },
  { title: "Size", number: true, minor: true, cell: (m) => html`<${Bytes} of=${m.payload_bytes} />` },
  !stream && { title: "", cell: (m) => m.handle && html`<${MessageActions} vhost=${vhost} queue=${queue} handle=${m.handle} />` },
];

/** @param {{ path: string, route: import("./router.js").Route, stream: boolean }} p */
export function ReadyMessages({ path, route, stream }) {
  const [, vhost, queue] = route.path;
  const from = Math.max(0, Number(route.query.get("from")) || 0);
  /** @type {import("./live.js").Live<api.Peeked>} */
  const live = useLive(`${path}/messages?from=${from}&count=${pageSize}&truncate=${payloadBytesMax}`);
  const list = live.data?.messages, total = live.data?.total ?? 0;
  const link = (/** @type {number} */ to, /** @type {string} */ text) => html`<a href=${withQuery(route, { from: to > 0 ? String(to) : "" })}>${text}</a>`;
  if (live.error) return live.error.status !== 404 && html`<${Section} title="Ready messages" id="ready"><${LoadError} error=${live.error} subject="these messages" /></${Section}>`;
  return html`
    ${!stream && html`<${DeadLetters} path=${path} />`}
    <${Section} title="Ready messages" id="ready" aside=${html`<span class="quiet">Browsing does not consume or requeue them.</span>`}>
      <${Table} caption="Ready messages in delivery order" rows=${list} id=${["number"]} query=${live.path} columns=${columnsOf(vhost, queue, stream)}
        empty=${total > 0 ? html`There is no message at this position. ${link(0, "Go to the first message")}` : "There are no ready messages."} />
      ${(from > 0 || total > pageSize) && html`
        <nav class="pager" aria-label="Positions in the queue">
          ${from > 0 ? link(from - pageSize, "← Previous") : html`<span class="quiet">← Previous</span>`}
          <span>${count(from + 1)}–${count(from + (list?.length ?? 0))} of ${count(total)}</span>
          ${from + pageSize < total ? link(from + pageSize, "Next →") : html`<span class="quiet">Next →</span>`}
        </nav>`}
    </${Section}>
    ${!stream && html`<${ChooseMessages} vhost=${vhost} queue=${queue} />`}`;
}

/** Shows the start of a payload, and expands to the whole message.
 * @param {{ message: api.Message }} p */
export const Message = ({ message: m }) => html`
  <details class="message">
    <summary>${m.payload === "" ? html`<span class="quiet">(empty)</span>` : html`<bdi class="payload">${visible(m.payload.slice(0, 200))}</bdi>`}</summary>
    <dl class="facts">
      <dt>Exchange</dt><dd><${Name} of=${m.exchange} none="(default)" /></dd>
      <dt>Routing key</dt><dd><${Name} of=${m.routing_key} none="(none)" /></dd>
      ${Object.entries(m.properties).filter(([name]) => name !== "headers").map(([name, value]) => html`<dt>${name.replaceAll("_", " ")}</dt><dd><${Value} of=${value} /></dd>`)}
      ${Object.entries(m.properties.headers ?? {}).map(([name, value]) => html`<dt>header <${Name} of=${name} /></dt><dd><${Value} of=${value} /></dd>`)}
    </dl>
    <pre tabindex="0" aria-label="Payload">${m.payload_encoding === "base64" ? m.payload : m.payload.split("\n").map(visible).join("\n")}</pre>
    <small>
      ${m.payload_encoding === "base64" && "Binary payload, shown as base64. "}
      ${m.payload_bytes > payloadBytesMax && `Showing the first ${count(payloadBytesMax)} of ${count(m.payload_bytes)} bytes.`}
    </small>
  </details>`;
