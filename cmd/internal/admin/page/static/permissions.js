// Permissions and topic permissions.

import { html } from "./vendor.js";
import { apiPath, send } from "./http.js";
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
  /** @param {Row} [existing] @returns {import("./actions.js").Submit} */
  const save = (existing) => async (form) => {
    const field = (/** @type {string} */ name) => existing?.[name] ?? text(form, name);
    await requireUser(field("user"));
    return send("PUT", apiPath(kind, field("vhost"), field("user")), {
      ...(topic && { exchange: field("exchange") }), ...Object.fromEntries(operations.map((op) => [op, text(form, op)])),
    });
  };
  const patternFields = (/** @type {Row} */ row) => html`
    ${operations.map((op) => html`<${Field} key=${op} title=${capitalized(op)} name=${op} value=${row[op] ?? ".*"} optional />`)}
    <p class="quiet">Each is a regular expression for ${topic ? "routing keys" : "queue and exchange names"}: <code>.*</code> allows all, <code>^$</code> none.</p>`;
  const subject = (/** @type {Row} */ p) => html`<${Name} of=${p.user} /> in vhost <${Name} of=${p.vhost} />${topic && html`, exchange <${Name} of=${p.exchange} none="(default)" />`}`;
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
        <${Action} title=${`Edit ${noun}`} label="Edit" submitLabel="Save" run=${save(p)} notice="Permissions saved."><p>${subject(p)}</p>${patternFields(p)}</${Action}>
        ${topic ? html`
          <${Action} title="Remove topic permissions" label="Remove" danger run=${() => send("DELETE", apiPath(kind, p.vhost, p.user, p.exchange))} notice="Topic permissions removed.">
            <p>This removes the restriction for ${subject(p)}. The user can then publish and bind with any routing key there.</p>
          </${Action}>` : html`
          <${Action} title="Revoke permissions" label="Revoke" danger run=${() => send("DELETE", apiPath(kind, p.vhost, p.user))} notice="Permissions revoked.">
            <p>This revokes all access of ${subject(p)}.</p>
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
