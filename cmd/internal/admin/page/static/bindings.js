// Lists, adds and removes the bindings of a queue or an exchange.

import { html } from "./vendor.js";
import { apiPath, send } from "./http.js";
import { useLive } from "./live.js";
import { useRoute } from "./router.js";
import { Badge, ExchangeLink, exchangeSegment, LoadError, Name, Pairs, QueueLink, Section } from "./components.js";
import { Table } from "./table.js";
import { Pager, usePage } from "./list.js";
import { Action, Field, Select, text } from "./actions.js";
import { SettingsField, settingsOf } from "./settings.js";
import { bindingArguments } from "./keys.js";

/** @typedef {Pick<api.Binding, "source" | "destination" | "destination_type">} Ends */

/** @param {api.Binding} b */
export const bindingId = (b) => JSON.stringify([b.source, b.destination_type, b.destination, b.properties_key]);

/** @param {string} vhost @param {Ends} b */
const bindingPath = (vhost, b) => apiPath("bindings", vhost, "e", exchangeSegment(b.source), b.destination_type[0], b.destination);

/** @typedef {import("./table.js").Column<api.Binding>} Column */

/** @type {Column} */
export const sourceColumn = { title: "From exchange", long: true, cell: (b) => html`<${ExchangeLink} vhost=${b.vhost} name=${b.source} />` };

/** @type {Column} */
export const destinationColumn = { title: "To", long: true, cell: (b) => (b.destination_type === "queue"
  ? html`<${QueueLink} vhost=${b.vhost} name=${b.destination} />` : html`exchange <${ExchangeLink} vhost=${b.vhost} name=${b.destination} />`) };

/** @param {Set<string>} [matched] the ids of bindings to mark @returns {Column} */
export const keyColumn = (matched) => ({ title: "Routing key", long: true, cell: (b) => html`
  <${Name} of=${b.routing_key} none="(empty)" /> ${matched?.has(bindingId(b)) && html`<${Badge} tone="good">matches</${Badge}>`}<${Pairs} of=${b.arguments} />` });

/** Shows the bindings that have a given source, or a given destination.
 * @param {{ title: string, vhost: string, end: Partial<Ends>, editable: boolean }} p */
export function Bindings({ title, vhost, end, editable }) {
  const outgoing = end.source !== undefined, route = useRoute();
  const path = outgoing ? apiPath("exchanges", vhost, exchangeSegment(end.source ?? ""), "bindings", "source")
    : end.destination_type === "queue" ? apiPath("queues", vhost, end.destination ?? "", "bindings")
      : apiPath("exchanges", vhost, end.destination ?? "", "bindings", "destination");
  const parameter = outgoing ? "page" : "incoming"; // an exchange's page has both lists
  const live = usePage(route, path, {}, parameter);
  /** @type {(Column | false)[]} */
  const columns = [
    outgoing ? destinationColumn : sourceColumn,
    keyColumn(),
    editable && { title: "", cell: (b) => (b.source === "" ? html`<span class="quiet">implicit</span>` : html`<${Unbind} binding=${b} />`) },
  ];
  return html`
    <${Section} title=${title} id=${outgoing ? "outgoing" : "incoming"} aside=${editable && html`<span class="actions end"><${AddBinding} vhost=${vhost} end=${end} /></span>`}>
      ${live.error ? html`<${LoadError} error=${live.error} subject="these bindings" />` : html`
        <${Table} caption=${title} rows=${live.data?.items} id=${bindingId} columns=${columns} query=${live.path} empty="There are no bindings." />
        <${Pager} route=${route} page=${live.data} parameter=${parameter} label=${title} />`}
    </${Section}>`;
}

/** @param {{ binding: api.Binding }} p */
const Unbind = ({ binding: b }) => html`
  <${Action} title="Remove binding" label="Unbind" danger notice="Binding removed." run=${() => send("DELETE", `${bindingPath(b.vhost, b)}/${apiPath(b.properties_key)}`)}>
    <p>Messages from <${Name} of=${b.source} /> will no longer reach <${Name} of=${b.destination} /> through the routing key <${Name} of=${b.routing_key} none="(empty)" />.
      ${" "}Messages that match no other binding become unroutable. An auto-delete exchange is deleted with its last binding.</p>
  </${Action}>`;

/** @param {{ vhost: string, end: Partial<Ends> }} p */
function AddBinding({ vhost, end }) {
  const outgoing = end.source !== undefined;
  /** @type {import("./actions.js").Submit} */
  const bind = async (form) => {
    const ends = { source: text(form, "source"), destination: text(form, "destination"), destination_type: text(form, "type"), ...end };
    return send("POST", bindingPath(vhost, ends), { routing_key: text(form, "key"), arguments: settingsOf(form, "arguments") });
  };
  return html`
    <${Action} title="Add binding" label=${end.destination_type === "exchange" ? "Add incoming binding" : "Add binding"} run=${bind} notice="Binding added.">
      ${outgoing ? html`
        <div class="side-by-side"><${Select} title="To" name="type" options=${["queue", "exchange"]} /><${Field} title="Name" name="destination" /></div>`
        : html`<${SourceField} vhost=${vhost} />`}
      <${Field} title="Routing key" name="key" optional note="In a topic exchange, * matches one word and # any number of words." />
      <${SettingsField} title="Arguments" name="arguments" keys=${bindingArguments} />
    </${Action}>`;
}

/** @param {{ vhost: string }} p */
function SourceField({ vhost }) {
  /** @type {import("./live.js").Live<import("./list.js").Page<api.Exchange>>} */
  const exchanges = useLive(apiPath("exchanges", vhost) + "?page=1&page_size=500&columns=name");
  return html`<${Field} title="From exchange" name="source" suggestions=${exchanges.data?.items.map((x) => x.name).filter(Boolean) ?? []} />`;
}
