// Limits of vhosts and users.

import { html } from "./vendor.js";
import { count } from "./format.js";
import { apiPath, requireAbsent, send } from "./http.js";
import { parseNumber } from "./json.js";
import { useLive } from "./live.js";
import { useViewer } from "./viewer.js";
import { LoadError, Name, Section } from "./components.js";
import { Table } from "./table.js";
import { Action, Field, Select, text, VhostField } from "./actions.js";
import { requireUser, UserField } from "./users.js";

/** @typedef {{ owner: string, name: string, value: number }} Limit */

const vhostLimits = ["max-connections", "max-queues", "max-bytes", "max-publish-rate", "max-connection-rate"];

export function Limits() {
  const { admin } = useViewer();
  return html`
    <${LimitsOf} kind="vhost" title="Vhost" names=${vhostLimits} editable=${admin} />
    ${admin && html`<${LimitsOf} kind="user" title="User" names=${["max-connections", "max-channels"]} editable />`}`;
}

/** @param {{ kind: "vhost" | "user", title: string, names: string[], editable: boolean }} p */
function LimitsOf({ kind, title, names, editable }) {
  /** @type {import("./live.js").Live<(api.VhostLimits & api.UserLimits)[]>} */
  const live = useLive(`${kind}-limits`);
  if (live.error) return html`<${LoadError} error=${live.error} subject="this list" />`;
  const rows = live.data?.flatMap((x) => Object.entries(x.value).map(([name, value]) => ({ owner: x[kind], name, value })));
  /** @param {Partial<Limit> & { owner: string, name: string }} l @returns {import("./actions.js").Subject} */
  const subjectOf = (l) => ({ path: apiPath(`${kind}-limits`, l.owner), shown: l.value, pick: (list) => list?.[0]?.value[l.name] });
  /** @param {Limit} [existing] @returns {import("./actions.js").Submit} */
  const save = (existing) => async (form) => {
    const l = existing ?? { owner: text(form, kind), name: text(form, "name") }, { path, pick } = subjectOf(l);
    if (kind === "user") await requireUser(l.owner);
    if (!existing) await requireAbsent(path, "This limit, which you can edit in the list,", pick);
    return send("PUT", `${path}/${l.name}`, { value: parseNumber(text(form, "value")) });
  };
  /** @type {(import("./table.js").Column<Limit> | false)[]} */
  const columns = [
    { title, cell: (l) => html`<${Name} of=${l.owner} />` },
    { title: "Limit", long: true, cell: (l) => l.name },
    { title: "Value", number: true, cell: (l) => (l.value < 0 ? "unlimited" : count(l.value)) },
    editable && { title: "", cell: (l) => html`
      <span class="actions">
        <${Action} title="Edit limit" label="Edit" submitLabel="Save" subject=${subjectOf(l)} run=${save(l)} notice="Limit saved.">
          <p>${l.name} of the ${kind} <${Name} of=${l.owner} /></p>
          <${Field} title="Value" name="value" type="number" value=${String(l.value)} />
        </${Action}>
        <${Action} title="Remove limit" label="Remove" subject=${subjectOf(l)} run=${() => send("DELETE", apiPath(`${kind}-limits`, l.owner, l.name))} notice="Limit removed.">
          <p>The ${kind} <${Name} of=${l.owner} /> will no longer have the limit ${l.name}.</p>
        </${Action}>
      </span>` },
  ];
  return html`
    <${Section} title=${`${title} limits`} id=${kind + "-limits"} aside=${editable && html`
      <span class="actions end"><${Action} title=${`Set ${kind} limit`} run=${save()} notice="Limit set.">
        <${kind === "vhost" ? VhostField : UserField} />
        <div class="side-by-side"><${Select} title="Limit" name="name" options=${names} /><${Field} title="Value" name="value" type="number" /></div>
      </${Action}></span>`}>
      <${Table} caption=${`${title} limits`} rows=${rows} id=${["owner", "name"]} columns=${columns} empty=${`No ${kind} has a limit.`} />
    </${Section}>`;
}
