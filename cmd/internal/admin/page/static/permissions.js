// Permissions and topic permissions.

import { html } from "./vendor.js";
import { apiPath, requireAbsent, send } from "./http.js";
import { Name } from "./components.js";
import { List } from "./list.js";
import { Action, Field, text, VhostField } from "./actions.js";
import { requireUser, UserField } from "./users.js";

/** @typedef {Record<string, string>} Row an api.Permission or an api.TopicPermission */

/** @param {string} word */
const capitalized = (word) => word[0].toUpperCase() + word.slice(1);

/** @param {string} text */
const pattern = (text) => html`<code><${Name} of=${text} none="none" /></code>`;

/** Shows the permissions or the topic permissions, as the route says.
 * @param {{ route: import("./router.js").Route }} p */
export function Permissions({ route }) {
  const kind = route.path[0], topic = kind === "topic-permissions", noun = topic ? "topic permissions" : "permissions";
  const operations = topic ? ["write", "read"] : ["configure", "write", "read"];
  /** @param {Row} p @returns {import("./actions.js").Subject} */
  const subjectOf = (p) => ({
    path: apiPath(kind, p.vhost, p.user), shown: p, pick: topic ? (list) => list?.find((/** @type {Row} */ x) => x.exchange === p.exchange) : undefined,
  });
  /** @param {Row} [existing] @returns {import("./actions.js").Submit} */
  const save = (existing) => async (form) => {
    const row = existing ?? { vhost: text(form, "vhost"), user: text(form, "user"), exchange: text(form, "exchange") };
    const { path, pick } = subjectOf(row);
    await requireUser(row.user);
    if (!existing) await requireAbsent(path, `An entry for this user and ${topic ? "exchange" : "vhost"}, which you can edit in the list,`, pick);
    return send("PUT", path, { ...(topic && { exchange: row.exchange }), ...Object.fromEntries(operations.map((op) => [op, text(form, op)])) });
  };
  const patternFields = (/** @type {Row} */ row) => html`
    ${operations.map((op) => html`<${Field} key=${op} title=${capitalized(op)} name=${op} value=${row[op] ?? ".*"} optional />`)}
    <p class="quiet">Each is a regular expression for ${topic ? "routing keys" : "queue and exchange names"}: <code>.*</code> allows all, <code>^$</code> none.</p>`;
  const described = (/** @type {Row} */ p) => html`<${Name} of=${p.user} /> in vhost <${Name} of=${p.vhost} />${topic && html`, exchange <${Name} of=${p.exchange} none="(default)" />`}`;
  /** @type {(import("./table.js").Column<Row> | false)[]} */
  const columns = [
    { title: "User", cell: (p) => html`
      <${Name} of=${p.user} />
      <ul class="pairs narrow">${operations.map((op) => html`<li key=${op}><span class="quiet">${op}:</span> ${pattern(p[op])}</li>`)}</ul>` },
    { title: "Vhost", long: true, cell: (p) => html`<${Name} of=${p.vhost} />` },
    topic && { title: "Exchange", long: true, cell: (p) => html`<${Name} of=${p.exchange} none="(default)" />` },
    ...operations.map((op) => ({ title: capitalized(op), long: true, minor: true, cell: (/** @type {Row} */ p) => pattern(p[op]) })),
    { title: "", cell: (p) => html`
      <span class="actions">
        <${Action} title=${`Edit ${noun}`} label="Edit" submitLabel="Save" subject=${subjectOf(p)} run=${save(p)} notice="Permissions saved."><p>${described(p)}</p>${patternFields(p)}</${Action}>
        ${topic ? html`
          <${Action} title="Remove topic permissions" label="Remove" danger subject=${subjectOf(p)} run=${() => send("DELETE", apiPath(kind, p.vhost, p.user, p.exchange))} notice="Topic permissions removed.">
            <p>This removes the restriction for ${described(p)}. The user can then publish and bind with any routing key there.</p>
          </${Action}>` : html`
          <${Action} title="Revoke permissions" label="Revoke" danger subject=${subjectOf(p)} run=${() => send("DELETE", apiPath(kind, p.vhost, p.user))} notice="Permissions revoked.">
            <p>This revokes all access of ${described(p)}.</p>
          </${Action}>`}
      </span>` },
  ];
  return html`
    <${List} route=${route} path=${kind} caption=${capitalized(noun)} id=${["user", "vhost", "exchange"]} columns=${columns}
      empty=${topic ? "There are no topic permissions. They restrict the routing keys that a user may use with a topic exchange." : "No user has permissions."}>
      <span class="actions end"><${Action} title=${`Set ${noun}`} run=${save()} notice="Permissions set.">
        <div class="side-by-side"><${UserField} /><${VhostField} /></div>
        ${topic && html`<${Field} title="Topic exchange" name="exchange" value="amq.topic" />`}
        ${patternFields({})}
      </${Action}></span>
    </${List}>`;
}
