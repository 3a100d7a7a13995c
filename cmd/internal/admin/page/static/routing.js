// The routing tester: the broker computes where a message would go, and nothing is published.

import { html } from "./vendor.js";
import { listed } from "./format.js";
import { apiPath, RequestError, tryOut } from "./http.js";
import { valueOf } from "./json.js";
import { useLive } from "./live.js";
import { setQuery } from "./router.js";
import { useViewer } from "./viewer.js";
import { exchangeSegment, LoadError, Name, QueueLink, Section } from "./components.js";
import { Table } from "./table.js";
import { Pager, VhostFilter } from "./list.js";
import { bindingId, destinationColumn, keyColumn, sourceColumn } from "./bindings.js";

const typingDelayMs = 250, queuesShownMax = 20, bindingsShownMax = 100;

/** Parses one NAME=VALUE per line. A value is JSON, such as 2 or "2", or else text.
 * @param {string} text */
const parseHeaders = (text) => Object.fromEntries(text.split("\n").filter((line) => line.trim()).map((line) => {
  const at = line.indexOf("=");
  if (at < 0) throw new RequestError("Write each header as NAME=VALUE on its own line.");
  const typed = line.slice(at + 1), value = valueOf(typed);
  return [line.slice(0, at).trim(), value === undefined ? typed : value];
}));

/** @param {{ route: import("./router.js").Route }} p */
export function Routing({ route }) {
  const { vhosts } = useViewer();
  const [exchange, key, headers, page] = ["exchange", "key", "headers", "page"].map((name) => route.query.get(name) ?? "");
  const vhost = route.path[1] ?? vhosts[0] ?? "/", path = apiPath("exchanges", vhost, exchangeSegment(exchange));
  /** @type {import("./live.js").Live<api.Exchange[]>} */
  const exchanges = useLive(apiPath("exchanges", vhost) + "?columns=name,type");
  /** @type {import("./live.js").Live<import("./list.js").Page<api.Binding>>} */
  const bindings = useLive(exchange ? `${path}/bindings/source?page=${Number(page) || 1}&page_size=${bindingsShownMax}` : null);
  /** @param {AbortSignal} signal @returns {Promise<api.Route>} */
  async function load(signal) {
    await new Promise((resolve) => setTimeout(resolve, typingDelayMs));
    signal.throwIfAborted();
    return tryOut("POST", path + "/route", { routing_key: key, payload: "", properties: { headers: parseHeaders(headers) } });
  }
  const result = useLive(exchange || key ? JSON.stringify([path, key, headers, bindings.data?.total_count]) : null, { load, once: true });
  const failure = result.failed ?? result.error?.message, found = failure ? undefined : result.data, typed = key !== "" || headers !== "";
  const bind = (/** @type {string} */ name) => (/** @type {{ currentTarget: HTMLInputElement }} */ e) => setQuery({ page: "", [name]: e.currentTarget.value });
  return html`
    <p class="quiet">Nothing is published. The header <code>ver=2</code> is a number, and <code>ver="2"</code> is text.</p>
    ${exchanges.error && html`<${LoadError} error=${exchanges.error} subject="this vhost" />`}
    <div class="tools">
      <${VhostFilter} route=${route} value=${vhost} />
      <label class="choice">Exchange<select value=${exchange} onChange=${bind("exchange")}>
        ${exchanges.data?.map((x) => html`<option key=${x.name} value=${x.name}>${x.name || "(default)"} · ${x.type}</option>`)}</select></label>
      <label class="choice">Routing key<input defaultValue=${key} onInput=${bind("key")} spellcheck=${false} autocapitalize="none" /></label>
      <label class="choice">Headers<textarea rows="1" placeholder="NAME=VALUE" defaultValue=${headers} onInput=${bind("headers")} spellcheck=${false} /></label>
    </div>
    <div class=${"banner " + (found?.queues.length ? "good" : found && typed ? "warn" : "")} role="status">
      ${failure ? html`<p>${failure}</p>` : found && (typed || found.queues.length) ? html`<${Destinations} vhost=${vhost} result=${found} />`
        : html`<p>Choose an exchange and type a routing key to see which queues would receive the message.</p>`}
    </div>
    ${found && found.bindings.length > 0 && html`
      <${Section} title="Matching bindings" id="matching">
        <${Table} caption="Matching bindings" rows=${found.bindings.slice(0, bindingsShownMax)} id=${bindingId} columns=${[sourceColumn, keyColumn(), destinationColumn]} />
      </${Section}>`}
    ${bindings.data && html`
      <${Section} title="All bindings of this exchange" id="bindings">
        <${Table} caption="All bindings" rows=${bindings.data.items} id=${bindingId} query=${bindings.path} empty="This exchange has no bindings."
          columns=${[sourceColumn, keyColumn(new Set(found?.bindings.map(bindingId))), destinationColumn]} />
        <${Pager} route=${route} page=${bindings.data} />
      </${Section}>`}`;
}

/** @param {{ vhost: string, result: api.Route }} p */
const Destinations = ({ vhost, result: r }) => html`
  <p class="title">${r.queues.length === 0 ? "Unroutable: no queue would receive this message" : html`
    Routed to ${r.queues.slice(0, queuesShownMax).map((name, i) => html`${i > 0 && ", "}<${QueueLink} vhost=${vhost} name=${name} />`)}
    ${r.queues.length > queuesShownMax && ` and ${r.queues.length - queuesShownMax} more`}`}</p>
  ${Object.entries(r.alternates).map(([from, to]) => html`
    <p>No binding of <${Name} of=${from} none="(default)" /> matches, so its alternate exchange <${Name} of=${to} none="(default)" /> receives the message.</p>`)}
  ${r.delayed.length > 0 && html`<p>The message is first delayed by <${Name} of=${listed(r.delayed)} />.</p>`}
  ${r.by_chance && html`<p>An exchange picks a binding at random, so the next message may go elsewhere.</p>`}`;
