// Shovels: their state, and the form that adds or edits one.

import { html, useState } from "./vendor.js";
import { count } from "./format.js";
import { apiPath, requireAbsent, send } from "./http.js";
import { useLive } from "./live.js";
import { useViewer } from "./viewer.js";
import { Name } from "./components.js";
import { List, useVhostColumn } from "./list.js";
import { Action, Field, Select, text, VhostField } from "./actions.js";
import { SettingsField, settingsOf } from "./settings.js";
import { shovelOptions } from "./keys.js";
import { BridgeState, URIs, urisOf, uriText } from "./bridges.js";
import { KeptInHistory } from "./kept.js";

/** @typedef {"src" | "dest"} End */
/** @typedef {Record<string, any>} Definition the value of a shovel's parameter */

const kinds = ["queue", "exchange", "address"];

/** @param {{ route: import("./router.js").Route }} p */
export function Shovels({ route }) {
  const { policymaker } = useViewer(), vhostColumn = useVhostColumn(route);
  // A shovel that has not started reports no endpoints, but its parameter has them.
  /** @type {import("./live.js").Live<api.Parameter[]>} */
  const parameters = useLive(policymaker ? "parameters/shovel" : null);
  const definitionOf = (/** @type {api.Shovel} */ s) => parameters.data?.find((p) => p.vhost === s.vhost && p.name === s.name)?.value;
  /** @param {End} end @returns {(s: api.Shovel) => any} */
  const endpoint = (end) => (s) => {
    const field = (/** @type {string} */ name) => definitionOf(s)?.[`${end}-${name}`] ?? /** @type {Definition} */ (s)[`${end}_${name}`];
    const kind = kinds.find((k) => field(k) !== undefined);
    return html`${kind && html`${kind} <${Name} of=${field(kind)} none="(default)" />`}<${URIs} of=${field("uri")} />`;
  };
  /** @type {(import("./table.js").Column<api.Shovel> | false)[]} */
  const columns = [
    { title: "Name", cell: (s) => html`<b><${Name} of=${s.name} /></b>` },
    vhostColumn && { ...vhostColumn, minor: true },
    { title: "State", long: true, cell: (s) => html`<${BridgeState} state=${s.state} reason=${s.reason} />` },
    { title: "Source", long: true, minor: true, cell: endpoint("src") },
    { title: "Destination", long: true, minor: true, cell: endpoint("dest") },
    { title: "Forwarded", number: true, minor: true, cell: (s) => count(s.forwarded) },
    policymaker && { title: "", cell: (s) => html`<${ShovelActions} shovel=${s} definition=${definitionOf(s)} />` },
  ];
  return html`
    <${List} route=${route} path="shovels" caption="Shovels" id=${["vhost", "name"]} columns=${columns}
      empty="There are no shovels. A shovel continuously moves messages from a queue or exchange to another, here or on another broker.">
      ${policymaker && html`
        <span class="actions end"><${Action} title="Add shovel" run=${save()} notice="Shovel added.">
          <div class="side-by-side"><${Field} title="Name" name="name" /><${VhostField} /></div>
          <${ShovelFields} definition=${{}} />
        </${Action}></span>`}
    </${List}>`;
}

/** @param {{ shovel: api.Shovel, definition?: Definition }} p */
function ShovelActions({ shovel: s, definition }) {
  const path = apiPath("shovels", "vhost", s.vhost, s.name);
  const subject = definition && { path: apiPath("parameters", "shovel", s.vhost, s.name), shown: definition, pick: (/** @type {api.Parameter=} */ p) => p?.value };
  return html`
    <span class="actions">
      ${definition && html`
        <${Action} title="Edit shovel" label="Edit" submitLabel="Save" subject=${subject} run=${save(s)} notice="Shovel saved.">
          <p><${Name} of=${s.name} /> in vhost <${Name} of=${s.vhost} />. After a change it runs with your permissions.</p>
          <${ShovelFields} definition=${definition} />
        </${Action}>`}
      <${Action} title="Restart" run=${() => send("DELETE", path + "/restart")} notice="Shovel restarted." />
      <${Action} title="Delete shovel" label="Delete" danger subject=${subject} run=${() => send("DELETE", path)} notice="Shovel deleted.">
        <p>This stops <${Name} of=${s.name} /> and deletes its definition. Messages in a source queue stay there.
          ${" "}Messages that it has collected from a source exchange, and its position in a stream, are lost.</p>
        <${KeptInHistory} />
      </${Action}>
    </span>`;
}

/** @param {api.Shovel} [existing] @returns {import("./actions.js").Submit} */
const save = (existing) => async (form) => {
  const vhost = existing?.vhost ?? text(form, "vhost"), path = apiPath("parameters", "shovel", vhost, existing?.name ?? text(form, "name"));
  const value = { ...settingsOf(form, "options"), ...endpointOf(form, "src", vhost), ...endpointOf(form, "dest", vhost) };
  if (!existing) await requireAbsent(path, "A shovel with this name");
  return send("PUT", path, { value });
};

/** Returns the keys for one end of a shovel.
 * @param {FormData} form @param {End} end @param {string} vhost */
function endpointOf(form, end, vhost) {
  const kind = text(form, `${end}-kind`), key = text(form, `${end}-key`);
  return {
    [`${end}-uri`]: urisOf(form, `${end}-uri`, "amqp:///" + encodeURIComponent(vhost)),
    ...(kind && { [`${end}-${kind}`]: text(form, `${end}-name`) }),
    ...(kind === "address" && { [`${end}-protocol`]: "amqp10" }),
    ...(key && { [`${end}-exchange-key`]: key }),
  };
}

/** Shows both ends, and every key that those do not cover as an option.
 * @param {{ definition: Definition }} p */
function ShovelFields({ definition }) {
  const covered = (/** @type {[string, unknown]} */ [key, value]) => /^(src|dest)-(uri|queue|exchange|address)$/.test(key)
    || (/^(src|dest)-exchange-key$/.test(key) && value !== "") || (/^(src|dest)-protocol$/.test(key) && value === "amqp10");
  return html`
    <${EndpointFields} end="src" title="Source" definition=${definition} />
    <${EndpointFields} end="dest" title="Destination" definition=${definition} />
    <${SettingsField} title="Options" name="options" noun="an option" keys=${shovelOptions} value=${Object.fromEntries(Object.entries(definition).filter((e) => !covered(e)))} />`;
}

/** @param {{ end: End, title: string, definition: Definition }} p */
function EndpointFields({ end, title, definition: d }) {
  const initial = kinds.find((k) => `${end}-${k}` in d) ?? (`${end}-uri` in d ? "" : "queue");
  const [kind, setKind] = useState(initial);
  const options = ["queue", "exchange", ["address", "AMQP 1.0 address"], ...(end === "dest" ? [["", "original exchange"]] : [])];
  return html`
    <fieldset>
      <legend>${title}</legend>
      <div class="side-by-side">
        <${Select} title="Type" name=${`${end}-kind`} options=${options} value=${initial} onChange=${setKind} />
        ${kind && html`<${Field} title="Name" name=${`${end}-name`} value=${d[`${end}-${initial}`]} optional=${kind === "exchange"} />`}
      </div>
      ${(kind === "exchange" || kind === "") && html`
        <${Field} title="Routing key" name=${`${end}-key`} value=${d[`${end}-exchange-key`]} optional note=${end === "dest" && "Empty keeps each message's key."} />`}
      <${Field} title="URI" name=${`${end}-uri`} value=${uriText(d[`${end}-uri`])} optional note="Empty for this vhost, or amqp://user:password@host/vhost" />
    </fieldset>`;
}
