// The message groups of a queue: the largest and the longest-blocked ones, and who holds them.

import { html } from "./vendor.js";
import { count, counted } from "./format.js";
import { useLive } from "./live.js";
import { Dotted, LoadError, Name, Section } from "./components.js";
import { Table } from "./table.js";
import { ClientLink, useClientNames } from "./clientnames.js";
import { Age, isCustomTag } from "./unacked.js";

/** @param {{ vhost: string, path: string, counts: api.MessageGroupCounts }} p */
export function MessageGroups({ vhost, path, counts }) {
  /** @type {import("./live.js").Live<api.MessageGroups>} */
  const live = useLive(`${path}/message-groups`);
  const { largest, blocked } = live.data ?? {};
  const names = useClientNames(vhost, [...largest ?? [], ...blocked ?? []].flatMap((g) => (g.holder && !g.holder.away ? [g.holder.channel_details.connection_name] : [])));
  const summary = [counted(counts.groups, "group"), `${count(counts.held)} held`, counts.keyless > 0 && `${count(counts.keyless)} ready without a key`];
  /** @type {(title: string) => import("./table.js").Column<api.MessageGroup>[]} */
  const columns = (title) => [
    { title, cell: (g) => html`<${Key} of=${g} />` },
    { title: "Ready", number: true, cell: (g) => count(g.messages_ready) },
    { title: "Held by", cell: (g) => (g.holder ? html`<${Holder} of=${g.holder} names=${names} />` : html`<span class="quiet">${g.messages_retrying > 0 ? "a delayed retry" : "nobody"}</span>`) },
    { title: "Blocked for", number: true, cell: (g) => g.blocked_since !== null && html`<${Age} since=${g.blocked_since} />` },
  ];
  const id = (/** @type {api.MessageGroup} */ g) => String(g.next);
  return html`
    <${Section} title="Message groups" id="message-groups" aside=${html`<span class="quiet"><${Dotted} list=${summary} /></span>`}>
      ${live.error ? html`<${LoadError} error=${live.error} subject="the keys of these groups" />` : html`
        <${Table} caption="Largest message groups" rows=${largest} columns=${columns("Largest")} id=${id} empty="No group has ready messages." />
        ${!!blocked?.length && html`<${Table} caption="Longest-blocked message groups" rows=${blocked} columns=${columns("Longest blocked")} id=${id} empty="" />`}`}
    </${Section}>`;
}

/** @param {{ of: api.MessageGroup }} p */
function Key({ of: g }) {
  const binary = g.key_encoding === "base64";
  const shown = binary ? atob(g.key).length : new TextEncoder().encode(g.key).length;
  return html`<${Name} of=${g.key} none="(empty)" /><small><${Dotted} list=${[binary && "base64", shown < g.key_bytes && `the start of ${counted(g.key_bytes, "byte")}`]} /></small>`;
}

/** @param {{ of: api.MessageGroupHolder, names: import("./clientnames.js").ClientNames }} p */
const Holder = ({ of: h, names }) => html`
  ${h.away ? "a disconnected session" : html`<${ClientLink} connection=${h.channel_details.connection_name} names=${names} />`}
  <small><${Dotted} list=${[
    html`user <${Name} of=${h.user} />`,
    h.consumer_tag !== "" && isCustomTag(h.consumer_tag) && html`tag <${Name} of=${h.consumer_tag} />`,
    h.session && html`session <${Name} of=${h.session} />`,
  ]} /></small>`;
