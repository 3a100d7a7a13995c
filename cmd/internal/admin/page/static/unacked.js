// Unacknowledged deliveries: which clients hold them, and for how long.

import { html } from "./vendor.js";
import { count, counted } from "./format.js";
import { secondsSince } from "./http.js";
import { Badge, Bytes, Dotted, Elapsed, LoadError, Name, QueueLink, Section } from "./components.js";
import { Table } from "./table.js";
import { ClientLink, peerOf, useClientNames } from "./clientnames.js";
import { CloseConnection, CloseSession } from "./disconnect.js";

/** A delivery that is unacknowledged for longer counts as stuck, as in the API's unacked-long. */
export const stuckSeconds = 60;

/** Reports whether the client chose a consumer tag itself.
 * @param {string} tag */
export const isCustomTag = (tag) => !tag.startsWith("amq.ctag-");

/** @param {api.Delivery} d */
const holderId = (d) => d.channel_details.name + "\n" + d.consumer_tag;

/** @param {{ vhost: string, live: import("./live.js").Live<api.Delivery[]>, total: number }} p */
export function Unacked({ vhost, live, total }) {
  const list = live.data ?? [];
  const names = useClientNames(vhost, list.map((d) => d.channel_details.connection_name));
  if (live.error) return live.error.status !== 404 && html`<${Section} title="Unacked messages" id="unacked"><${LoadError} error=${live.error} subject="these deliveries" /></${Section}>`;
  /** @type {import("./table.js").Column<api.Delivery[]>[]} */
  const columns = [
    { title: "Held by", cell: ([d]) => html`
      <${ClientLink} connection=${d.channel_details.connection_name} names=${names} />
      <small><${Dotted} list=${[
        html`user <${Name} of=${d.user} />`,
        d.consumer_tag === "" ? "basic.get" : isCustomTag(d.consumer_tag) && html`tag <${Name} of=${d.consumer_tag} />`,
        d.session && html`session <${Name} of=${d.session} />`,
      ]} /></small>` },
    { title: "Messages", number: true, minor: true, cell: (group) => count(group.length) },
    { title: "Oldest", number: true, cell: ([d]) => html`<${Age} since=${d.since} />` },
    // A named session keeps its deliveries when its connection closes.
    { title: "", cell: ([{ session, user, channel_details: { connection_name: connection } }]) => (session
      ? html`<${CloseSession} vhost=${vhost} id=${session} user=${user} />`
      : html`<${CloseConnection} connection=${connection} client=${names.get(connection) || peerOf(connection)} user=${user} />`) },
  ];
  return html`
    <${Section} title="Unacked messages" id="unacked" aside=${total > list.length && list.length > 0 && html`<span class="quiet">the oldest ${list.length} of ${count(total)}</span>`}>
      <${Table} caption="Clients with unacked messages" rows=${live.data && [...Map.groupBy(list, holderId).values()]} columns=${columns}
        id=${(/** @type {api.Delivery[]} */ [d]) => holderId(d)} empty="There are no unacked messages." />
      ${list.length > 0 && html`<details><summary>Show ${counted(list.length, "message")}</summary><${Deliveries} list=${list} names=${names} /></details>`}
    </${Section}>`;
}

/** Lists deliveries: with names each with its client, otherwise with its queue.
 * @param {{ list?: api.Delivery[], names?: import("./clientnames.js").ClientNames }} p */
export function Deliveries({ list, names }) {
  /** @type {(import("./table.js").Column<api.Delivery> | false)[]} */
  const columns = [
    { title: "Message", cell: (d) => html`#${d.number}<small><${Dotted} list=${[!names && html`<${QueueLink} ...${d.queue} />`, d.redelivered && "redelivered"]} /></small>` },
    !!names && { title: "Held by", minor: true, cell: (d) => html`<${ClientLink} connection=${d.channel_details.connection_name} names=${names} />` },
    { title: "Size", number: true, cell: (d) => html`<${Bytes} of=${d.size} />` },
    { title: "Unacked for", number: true, cell: (d) => html`<${Age} since=${d.since} />` },
  ];
  return html`<${Table} caption="Unacked messages, oldest first" rows=${list} columns=${columns} empty="There are no unacked messages."
    id=${(/** @type {api.Delivery} */ d) => d.queue.name + "\n" + d.number} />`;
}

/** @param {{ since: number }} p */
export const Age = ({ since }) => (secondsSince(since) > stuckSeconds ? html`<${Badge} tone="warn"><${Elapsed} since=${since} /></${Badge}>` : html`<${Elapsed} since=${since} />`);
