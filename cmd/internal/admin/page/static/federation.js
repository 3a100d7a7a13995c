// Federation upstreams and the state of their links.

import { html } from "./vendor.js";
import { count } from "./format.js";
import { apiPath, requireAbsent, send } from "./http.js";
import { useLive } from "./live.js";
import { href } from "./router.js";
import { useViewer } from "./viewer.js";
import { ExchangeLink, LoadError, Name, Pairs, QueueLink, Section } from "./components.js";
import { Table } from "./table.js";
import { List, useVhostColumn } from "./list.js";
import { Action, Field, text, VhostField } from "./actions.js";
import { SettingsField, settingsOf } from "./settings.js";
import { upstreamOptions } from "./keys.js";
import { BridgeState, URIs, urisOf, uriText } from "./bridges.js";

/** @typedef {{ route: import("./router.js").Route }} Props */

const component = "federation-upstream";

/** @param {Props} p */
export function Federation({ route }) {
  const { policymaker } = useViewer(), vhostColumn = useVhostColumn(route);
  /** @type {(import("./table.js").Column<api.FederationLink> | false)[]} */
  const columns = [
    { title: "Federated", cell: (l) => html`${l.type} <${l.type === "queue" ? QueueLink : ExchangeLink} row vhost=${l.vhost} name=${l.queue || l.exchange || ""} />` },
    vhostColumn && { ...vhostColumn, minor: true },
    { title: "Upstream", long: true, minor: true, cell: (l) => html`<${Name} of=${l.upstream} /><${URIs} of=${l.uri} />` },
    { title: "State", long: true, cell: (l) => html`<${BridgeState} state=${l.status} reason=${l.error} />` },
    { title: "Forwarded", number: true, minor: true, cell: (l) => count(l.forwarded) },
  ];
  return html`
    ${policymaker && html`<${Upstreams} route=${route} />`}
    <${Section} title="Links" id="links">
      <${List} route=${route} path="federation-links" caption="Federation links" id=${["vhost", "node", "id"]} columns=${columns} empty=${html`
        There are no links. To federate exchanges or queues, add an upstream and then a <a href=${href(["policies"])}>policy</a> with <code>federation-upstream</code>.`} />
    </${Section}>`;
}

/** @param {api.Parameter} [existing] @returns {import("./actions.js").Submit} */
const save = (existing) => async (form) => {
  const path = apiPath("parameters", component, existing?.vhost ?? text(form, "vhost"), existing?.name ?? text(form, "name"));
  const value = { ...settingsOf(form, "options"), uri: urisOf(form, "uri") };
  if (!existing) await requireAbsent(path, "An upstream with this name");
  return send("PUT", path, { value });
};

/** @param {api.Parameter} u @returns {import("./actions.js").Subject} */
const subjectOf = (u) => ({ path: apiPath("parameters", component, u.vhost, u.name), shown: u });

/** @param {Record<string, unknown>} value */
const optionsOf = (value) => Object.fromEntries(Object.entries(value).filter(([key]) => key !== "uri"));

/** @param {{ value?: Record<string, any> }} p */
const UpstreamFields = ({ value = {} }) => html`
  <${Field} title="URI" name="uri" value=${uriText(value.uri)} note="Such as amqp://user:password@host/vhost. Separate several with spaces." />
  <${SettingsField} title="Options" name="options" noun="an option" keys=${upstreamOptions} value=${optionsOf(value)} />`;

/** @param {Props} p */
function Upstreams({ route }) {
  const vhostColumn = useVhostColumn(route);
  /** @type {import("./live.js").Live<api.Parameter[]>} */
  const live = useLive(apiPath("parameters", component));
  if (live.error) return html`<${LoadError} error=${live.error} subject="the upstreams" />`;
  /** @type {(import("./table.js").Column<api.Parameter> | false)[]} */
  const columns = [
    { title: "Upstream", cell: (u) => html`<b><${Name} of=${u.name} /></b><${URIs} of=${u.value.uri} />` },
    vhostColumn && { ...vhostColumn, minor: true },
    { title: "Options", long: true, minor: true, cell: (u) => html`<${Pairs} of=${optionsOf(u.value)} />` },
    { title: "", cell: (u) => html`
      <span class="actions">
        <${Action} title="Edit upstream" label="Edit" submitLabel="Save" subject=${subjectOf(u)} run=${save(u)} notice="Upstream saved.">
          <p><${Name} of=${u.name} /> in vhost <${Name} of=${u.vhost} /></p><${UpstreamFields} value=${u.value} />
        </${Action}>
        <${Action} title="Delete upstream" label="Delete" danger subject=${subjectOf(u)} run=${() => send("DELETE", subjectOf(u).path)} notice="Upstream deleted.">
          <p>This deletes <${Name} of=${u.name} /> and stops its links. Messages that the upstream has buffered for a federated exchange are lost.</p>
        </${Action}>
      </span>` },
  ];
  return html`
    <${Section} title="Upstreams" id="upstreams" aside=${html`
      <span class="actions end"><${Action} title="Add upstream" run=${save()} notice="Upstream added.">
        <div class="side-by-side"><${Field} title="Name" name="name" /><${VhostField} /></div><${UpstreamFields} />
      </${Action}></span>`}>
      <${Table} caption="Federation upstreams" rows=${live.data} id=${["vhost", "name"]} columns=${columns} empty="There are no upstreams." />
    </${Section}>`;
}
