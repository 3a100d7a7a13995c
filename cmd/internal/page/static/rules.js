// Policies and limits: what holds of queues, vhosts and users whatever their clients say.

import { html } from "./vendor.js";
import { segment } from "./place.js";
import { count } from "./format.js";
import { Refusal, useLive } from "./live.js";
import { Name, Refused, Section, Table } from "./parts.js";
import { Act, Field, said, send } from "./act.js";

/** @param {FormData} f @param {string} vhost @param {string} name */
async function putPolicy(f, vhost, name) {
  let definition;
  try {
    definition = JSON.parse(said(f, "definition"));
  } catch (x) {
    throw new Refusal(400, `The definition is no JSON: ${/** @type {Error} */ (x).message}`);
  }
  return send("PUT", `policies/${segment(vhost)}/${segment(name)}`, { pattern: said(f, "pattern"), "apply-to": said(f, "to"), priority: Number(said(f, "priority")), definition });
}

const policyFields = (/** @type {Partial<api.Policy>} */ p) => html`
  <${Field} title="Pattern" name="pattern" value=${p.pattern} optional=${true} note="of the names that it applies to; empty for all" />
  <${Field} title="Applies to" name="to" value=${p["apply-to"] ?? "queues"} note="queues, classic_queues, quorum_queues, streams, exchanges, all, connections or vhost" />
  <${Field} title="Priority" name="priority" type="number" value=${String(p.priority ?? 0)} note="of several that match, the highest alone counts" />
  <${Field} title="Definition" name="definition" area=${true} value=${p.definition && JSON.stringify(p.definition)} note=${'such as {"max-length": 1000}. Limits hold at once, also of messages that are there.'} />`;

export function Policies() {
  /** @type {import("./live.js").Live<api.Policy[]>} */
  const live = useLive("policies");
  if (live.refusal) return html`<${Refused} refusal=${live.refusal} what="This list" />`;
  return html`
    <div class="acts"><${Act} title="Add a policy" act=${(/** @type {FormData} */ f) => putPolicy(f, said(f, "vhost"), said(f, "name"))}>
      <${Field} title="Name" name="name" /><${Field} title="Vhost" name="vhost" value="/" />${policyFields({})}</${Act}></div>
    <${Table} caption="Policies" rows=${live.data} id=${(/** @type {api.Policy} */ p) => p.vhost + "\n" + p.name} empty="None."
      columns=${[
        { title: "Policy", cell: (/** @type {api.Policy} */ p) => html`<${Name} of=${p.name} /><small>in <${Name} of=${p.vhost} />, priority ${p.priority}</small>` },
        { title: "For", long: true, minor: true, cell: (/** @type {api.Policy} */ p) => html`<${Name} of=${p.pattern} none="any name" /><small>${p["apply-to"]}</small>` },
        { title: "Says", long: true, minor: true, cell: (/** @type {api.Policy} */ p) => html`<${Name} of=${JSON.stringify(p.definition)} />` },
        { title: "", number: true, cell: (/** @type {api.Policy} */ p) => html`<span class="acts">
          <${Act} title="Change" act=${(/** @type {FormData} */ f) => putPolicy(f, p.vhost, p.name)}><p><${Name} of=${p.name} /> in <${Name} of=${p.vhost} /></p>${policyFields(p)}</${Act}>
          <${Act} title="Delete" danger=${true} act=${() => send("DELETE", `policies/${segment(p.vhost)}/${segment(p.name)}`)}><p>What <${Name} of=${p.name} /> says will hold no more. Another policy that matches may take its place.</p></${Act}></span>` },
      ]} />`;
}

export const Limits = () => html`
  <${LimitsOf} kind="vhost" title="Vhost" names="max-connections or max-queues" />
  <${LimitsOf} kind="user" title="User" names="max-connections or max-channels" />`;

/** @typedef {{ of: string, name: string, most: number }} Limit */

/** @param {{ kind: "vhost" | "user", title: string, names: string }} p */
function LimitsOf({ kind, title, names }) {
  /** @type {import("./live.js").Live<(api.VhostLimits & api.UserLimits)[]>} */
  const live = useLive(`${kind}-limits`);
  if (live.refusal) return html`<${Refused} refusal=${live.refusal} what="This list" />`;
  const path = (/** @type {string} */ of, /** @type {string} */ name) => `${kind}-limits/${segment(of)}/${segment(name)}`;
  const rows = live.data?.flatMap((x) => Object.entries(x.value).map(([name, most]) => ({ of: x[kind], name, most })));
  return html`
    <${Section} title=${`Of ${kind}s`} id=${kind + "-limits"}>
      <div class="acts"><${Act} title=${`Limit a ${kind}`} act=${(/** @type {FormData} */ f) => send("PUT", path(said(f, "of"), said(f, "name")), { value: Number(said(f, "most")) })}>
        <${Field} title=${title} name="of" /><${Field} title="Limit" name="name" value="max-connections" note=${names} /><${Field} title="At most" name="most" type="number" /></${Act}></div>
      <${Table} caption=${`Limits of ${kind}s`} rows=${rows} id=${(/** @type {Limit} */ l) => l.of + "\n" + l.name} empty="None."
        columns=${[
          { title, cell: (/** @type {Limit} */ l) => html`<${Name} of=${l.of} /><small>${l.name}</small>` },
          { title: "At most", number: true, cell: (/** @type {Limit} */ l) => (l.most < 0 ? "no limit" : count(l.most)) },
          { title: "", number: true, cell: (/** @type {Limit} */ l) => html`<${Act} title="Lift" act=${() => send("DELETE", path(l.of, l.name))}><p><${Name} of=${l.of} /> will have no ${l.name} any more.</p></${Act}>` },
        ]} />
    </${Section}>`;
}
