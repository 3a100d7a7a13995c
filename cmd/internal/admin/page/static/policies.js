// Policies and operator policies.

import { html } from "./vendor.js";
import { apiPath, RequestError, requireAbsent, send } from "./http.js";
import { parseNumber } from "./json.js";
import { useViewer } from "./viewer.js";
import { Name, Pairs } from "./components.js";
import { List, useVhostColumn } from "./list.js";
import { Action, Field, Select, text, VhostField } from "./actions.js";
import { SettingsField, settingsOf } from "./settings.js";
import { operatorPolicyKeys, policyKeys } from "./keys.js";

const queueTargets = ["queues", "classic_queues", "quorum_queues", "streams"];
const targets = [...queueTargets, "exchanges", "all", "connections", "vhost"];

/** Shows the policies or the operator policies, as the route says.
 * @param {{ route: import("./router.js").Route }} p */
export function Policies({ route }) {
  const viewer = useViewer(), kind = route.path[0], operator = kind === "operator-policies";
  const editable = operator ? viewer.admin : viewer.policymaker, noun = operator ? "operator policy" : "policy";
  const vhostColumn = useVhostColumn(route);
  const subjectOf = (/** @type {api.Policy} */ p) => ({ path: apiPath(kind, p.vhost, p.name), shown: p });
  /** @param {api.Policy} [existing] @returns {import("./actions.js").Submit} */
  const save = (existing) => async (form) => {
    const path = apiPath(kind, existing?.vhost ?? text(form, "vhost"), existing?.name ?? text(form, "name"));
    const definition = settingsOf(form, "definition");
    if (Object.keys(definition).length === 0) throw new RequestError("Add at least one setting to the definition.");
    if (!existing) await requireAbsent(path, "A policy with this name");
    return send("PUT", path, { pattern: text(form, "pattern"), "apply-to": text(form, "target"), priority: parseNumber(text(form, "priority")), definition });
  };
  /** @type {(import("./table.js").Column<api.Policy> | false)[]} */
  const columns = [
    { title: "Name", cell: (p) => html`<b><${Name} of=${p.name} /></b>` },
    vhostColumn && { ...vhostColumn, minor: true },
    { title: "Pattern", long: true, minor: true, cell: (p) => html`<code><${Name} of=${p.pattern} none="(any name)" /></code>` },
    { title: "Applies to", minor: true, cell: (p) => p["apply-to"].replace("_", " ") },
    { title: "Definition", long: true, cell: (p) => html`<${Pairs} of=${p.definition} />` },
    { title: "Priority", number: true, minor: true, cell: (p) => p.priority },
    editable && { title: "", cell: (p) => html`
      <span class="actions">
        <${Action} title=${`Edit ${noun}`} label="Edit" submitLabel="Save" subject=${subjectOf(p)} run=${save(p)} notice="Policy saved.">
          <p><${Name} of=${p.name} /> in vhost <${Name} of=${p.vhost} /></p>
          <${PolicyFields} policy=${p} operator=${operator} />
        </${Action}>
        <${Action} title=${`Delete ${noun}`} label="Delete" danger subject=${subjectOf(p)} run=${() => send("DELETE", apiPath(kind, p.vhost, p.name))} notice="Policy deleted.">
          <p>These settings of <${Name} of=${p.name} /> will no longer apply. A matching ${noun} with a lower priority may take its place.</p>
          <${Pairs} of=${p.definition} />
        </${Action}>
      </span>` },
  ];
  return html`
    <${List} route=${route} path=${kind} caption=${operator ? "Operator policies" : "Policies"} id=${["vhost", "name"]} columns=${columns}
      empty=${operator ? "There are no operator policies. They set limits on queues that arguments and ordinary policies cannot raise."
        : "There are no policies. A policy applies settings, such as a length limit, to all queues or exchanges whose names match."}>
      ${editable && html`
        <span class="actions end"><${Action} title=${`Add ${noun}`} run=${save()} notice="Policy added.">
          <div class="side-by-side"><${Field} title="Name" name="name" /><${VhostField} /></div>
          <${PolicyFields} policy=${{}} operator=${operator} />
        </${Action}></span>`}
    </${List}>`;
}

/** @param {{ policy: Partial<api.Policy>, operator: boolean }} p */
function PolicyFields({ policy: p, operator }) {
  const target = p["apply-to"] ?? "queues", options = [...new Set([...(operator ? queueTargets : targets), target])];
  return html`
    <${Field} title="Pattern" name="pattern" value=${p.pattern} optional note="A regular expression, such as ^orders. Empty matches every name." />
    <div class="side-by-side">
      <${Select} title="Applies to" name="target" value=${target} options=${options.map((t) => [t, t.replace("_", " ")])} />
      <${Field} title="Priority" name="priority" type="number" value=${String(p.priority ?? 0)} note="Only the highest match applies." />
    </div>
    <${SettingsField} title="Definition" name="definition" noun="a setting" keys=${operator ? operatorPolicyKeys : policyKeys} value=${p.definition} />
    <p class="quiet">Length limits and TTLs take effect at once, and may drop messages that are already queued.</p>`;
}
