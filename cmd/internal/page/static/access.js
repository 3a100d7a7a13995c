// Users, what they may do, vhosts, definitions, and who changed what: for administrators.

import { html, useState } from "./vendor.js";
import { address, amend, segment } from "./place.js";
import { count, counted, time } from "./format.js";
import { useLive } from "./live.js";
import { Dotted, Mark, Name, Refused, Section, Table } from "./parts.js";
import { Act, Field, said, send, typed } from "./act.js";
import { Pages, Search } from "./queues.js";
import { Limits, Policies } from "./rules.js";

/** @typedef {import("./place.js").Place} Place */

const parts = [["users", "Users"], ["permissions", "Permissions"], ["vhosts", "Vhosts"], ["policies", "Policies"], ["limits", "Limits"], ["definitions", "Definitions"], ["audit", "Who did what"]];
const views = /** @type {Record<string, any>} */ ({ users: Users, permissions: Permissions, vhosts: Vhosts, policies: Policies, limits: Limits, definitions: Definitions, audit: Audit });

/** @param {{ place: Place, user: string }} p */
export function Access({ place, user }) {
  const part = place.path[1] || "users", View = Object.hasOwn(views, part) ? views[part] : Users;
  return html`
    <h1 tabindex="-1">Access</h1>
    <nav class="filters" aria-label="What">${parts.map(([name, title]) => html`<a key=${name} href=${address(["access", name])} aria-current=${name === part ? "true" : undefined}>${title}</a>`)}</nav>
    <${View} key=${part} place=${place} user=${user} />`;
}

/** A list that the server searches and cuts into pages.
 * @param {{ place: Place, path: string, title: string, add: any, columns: any[], id: (row: any) => string }} p */
function List({ place, path, title, add, columns, id }) {
  const name = place.query.get("name") ?? "", page = place.query.get("page") || "1";
  /** @type {import("./live.js").Live<api.Page & { items: any[] }>} */
  const live = useLive(`${path}?page=${page}&page_size=100&name=${encodeURIComponent(name)}`);
  if (live.refusal) return html`<${Refused} refusal=${live.refusal} what="This list" />`;
  return html`
    <div class="tools"><${Search} value=${name} label="Search by name" search=${(/** @type {string} */ text) => amend(place, { name: text, page: "" })} />${add}</div>
    <${Table} caption=${title} rows=${live.data?.items} id=${id} columns=${columns} question=${live.of} empty=${name ? `None with “${name}” in its name.` : "None."} />
    <${Pages} place=${place} page=${live.data} />`;
}

const tagsNote = "administrator, monitoring, policymaker or management, with commas; none for a user that only sends and receives";
const putUser = (/** @type {FormData} */ f, /** @type {string} */ name) => send("PUT", "users/" + segment(name), { password: said(f, "password"), tags: said(f, "tags") });

/** @param {{ place: Place, user: string }} p */
function Users({ place, user }) {
  return html`<${List} place=${place} path="users" title="Users" id=${(/** @type {api.User} */ u) => u.name}
    add=${html`<${Act} title="Add a user" act=${(/** @type {FormData} */ f) => putUser(f, said(f, "name"))}><${Field} title="Name" name="name" /><${Field} title="Password" name="password" type="password" /><${Field} title="Tags" name="tags" optional=${true} note=${tagsNote} /></${Act}>`}
    columns=${[
      { title: "User", cell: (/** @type {api.User} */ u) => html`<${Name} of=${u.name} />${u.name === user && html`<small>you</small>`}` },
      { title: "Tags", long: true, minor: true, cell: (/** @type {api.User} */ u) => u.tags.join(", ") || "none" },
      { title: "", number: true, cell: (/** @type {api.User} */ u) => html`<span class="acts">
        <${Act} title="Change" act=${(/** @type {FormData} */ f) => putUser(f, u.name)}><p>The user <${Name} of=${u.name} />. Those who are logged in by the old password are sent away.</p><${Field} title="New password" name="password" type="password" /><${Field} title="Tags" name="tags" value=${u.tags.join(",")} optional=${true} note=${tagsNote} /></${Act}>
        ${u.name !== user && html`<${Act} title="Delete" danger=${true} act=${() => send("DELETE", "users/" + segment(u.name))}><p>The user <${Name} of=${u.name} /> and its permissions will be gone, and its connections closed.</p></${Act}>`}</span>` },
    ]} />`;
}

const allowed = (/** @type {Partial<api.Permission>} */ p) => ["configure", "write", "read"].map((what) => html`<${Field} key=${what} title=${"May " + what} name=${what} value=${/** @type {any} */ (p)[what] ?? ".*"} optional=${true} note="a pattern of names; empty for none" />`);
const permit = (/** @type {FormData} */ f, /** @type {string} */ vhost, /** @type {string} */ user) =>
  send("PUT", `permissions/${segment(vhost)}/${segment(user)}`, { configure: said(f, "configure"), write: said(f, "write"), read: said(f, "read") });

/** @param {{ place: Place }} p */
function Permissions({ place }) {
  return html`<${List} place=${place} path="permissions" title="Permissions" id=${(/** @type {api.Permission} */ p) => p.user + "\n" + p.vhost}
    add=${html`<${Act} title="Permit" act=${(/** @type {FormData} */ f) => permit(f, said(f, "vhost"), said(f, "user"))}><${Field} title="User" name="user" /><${Field} title="Vhost" name="vhost" value="/" />${allowed({})}</${Act}>`}
    columns=${[
      { title: "User", cell: (/** @type {api.Permission} */ p) => html`<${Name} of=${p.user} /><small>in <${Name} of=${p.vhost} /></small>` },
      ...["configure", "write", "read"].map((what) => ({ title: "May " + what, long: true, minor: true, cell: (/** @type {any} */ p) => html`<${Name} of=${p[what]} none="nothing" />` })),
      { title: "", number: true, cell: (/** @type {api.Permission} */ p) => html`<span class="acts">
        <${Act} title="Change" act=${(/** @type {FormData} */ f) => permit(f, p.vhost, p.user)}><p><${Name} of=${p.user} /> in <${Name} of=${p.vhost} /></p>${allowed(p)}</${Act}>
        <${Act} title="Withdraw" danger=${true} act=${() => send("DELETE", `permissions/${segment(p.vhost)}/${segment(p.user)}`)}><p><${Name} of=${p.user} /> may do nothing in <${Name} of=${p.vhost} /> any more.</p></${Act}></span>` },
    ]} />`;
}

/** @param {{ place: Place }} p */
function Vhosts({ place }) {
  return html`<${List} place=${place} path="vhosts" title="Vhosts" id=${(/** @type {api.Vhost} */ v) => v.name}
    add=${html`<${Act} title="Add a vhost" act=${(/** @type {FormData} */ f) => send("PUT", "vhosts/" + segment(said(f, "name")), { description: said(f, "description") })}><${Field} title="Name" name="name" /><${Field} title="Description" name="description" optional=${true} /></${Act}>`}
    columns=${[
      { title: "Vhost", cell: (/** @type {api.Vhost} */ v) => html`<a class="row" href=${address(["queues", v.name])}><${Name} of=${v.name} /></a><small><${Dotted} list=${[v.description && html`<${Name} of=${v.description} />`, v.protected_from_deletion && "protected"]} /></small>` },
      { title: "Messages", number: true, cell: (/** @type {api.Vhost} */ v) => count(v.messages) },
      { title: "", number: true, cell: (/** @type {api.Vhost} */ v) => !v.protected_from_deletion && html`<${Act} title="Delete" danger=${true} act=${(/** @type {FormData} */ f) => typed(f, v.name, () => send("DELETE", "vhosts/" + segment(v.name)))}>
        <p>All queues of <${Name} of=${v.name} /> will be gone for good, with ${counted(v.messages, "message")}, and its connections closed.</p><${Field} title="To go on, type its name" name="name" /></${Act}>` },
    ]} />`;
}

/** Out as a file, and in with a look at what would change. */
function Definitions() {
  const [file, setFile] = useState(/** @type {{ body: unknown, plan?: api.ImportPreview, fault?: string } | null} */ (null));
  /** @param {Event} e */
  async function read(e) {
    const chosen = /** @type {HTMLInputElement} */ (e.currentTarget).files?.[0];
    if (!chosen) return;
    try {
      const body = JSON.parse(await chosen.text());
      setFile({ body, plan: await send("POST", "definitions?dry-run=true", body) });
    } catch (x) {
      setFile({ body: null, fault: x instanceof SyntaxError ? `This file is no JSON: ${x.message}` : String(/** @type {Error} */ (x).message) });
    }
  }
  const plan = file?.plan, rows = plan && [...plan.made.map((x) => ({ ...x, what: "make" })), ...plan.changed.map((x) => ({ ...x, what: "change" }))];
  return html`
    <${Section} title="Out" id="out"><p>Users, vhosts, permissions, policies, queues, exchanges and bindings, but no messages: <a href="api/definitions" download="definitions.json">definitions.json</a>. Hashes of passwords are in it.</p></${Section}>
    <${Section} title="In" id="in">
      <label class="choice">A file of this page or of RabbitMQ<input type="file" accept=".json,application/json" onChange=${read} /></label>
      ${file?.fault && html`<p class="fault" role="alert">${file.fault}</p>`}
      ${plan && rows && html`
        <p class="state"><${Mark} tone=${plan.changed.length ? "warn" : "good"}>Nothing has changed yet</${Mark}> ${counted(plan.made.length, "thing")} would be made and ${count(plan.changed.length)} changed; ${count(plan.left)} ${plan.left === 1 ? "is" : "are"} there already.</p>
        ${rows.length > 0 && html`<div class="acts"><${Act} title="Import" act=${() => send("POST", "definitions", file.body)} done=${() => setFile(null)}><p>${count(rows.length)} things of this cluster will be as the file says. Nothing is deleted.</p></${Act}></div>
          <${Table} caption="What would change" rows=${rows.slice(0, 500)} id=${(/** @type {api.Defined} */ x) => [x.kind, x.vhost, x.name].join("\n")}
            columns=${[{ title: "Name", cell: (/** @type {api.Defined} */ x) => html`<${Name} of=${x.name} />${x.vhost && html`<small>in <${Name} of=${x.vhost} /></small>`}` },
              { title: "Kind", cell: (/** @type {api.Defined} */ x) => x.kind }, { title: "Would", cell: (/** @type {any} */ x) => x.what }]} />`}`}
    </${Section}>`;
}

/** @param {{ place: Place }} p */
function Audit({ place }) {
  const all = place.query.get("all") === "yes";
  /** @type {import("./live.js").Live<api.AuditLine[]>} */
  const live = useLive(`audit?count=200&changes=${!all}`);
  if (live.refusal) return html`<${Refused} refusal=${live.refusal} what="The record" />`;
  return html`
    <label class="choice"><input type="checkbox" checked=${all} onChange=${() => amend(place, { all: all ? "" : "yes" })} />with logins and refusals</label>
    <${Table} caption="Who did what, the newest first" rows=${live.data} id=${(/** @type {api.AuditLine} */ l) => [l.time, l.node, l.event, l.text].join("\n")} question=${live.of} empty="Nothing is on record yet."
      columns=${[
        { title: "What", cell: (/** @type {api.AuditLine} */ l) => html`${l.event.replaceAll("_", " ")}${l.user && html` <${Name} of=${l.user} />`}<small><${Dotted} list=${[l.vhost && html`vhost <${Name} of=${l.vhost} />`, l.text && html`<${Name} of=${l.text} />`]} /></small>` },
        { title: "By", long: true, cell: (/** @type {api.AuditLine} */ l) => html`<${Name} of=${l.by || l.user || ""} none="–" />${l.peer && html`<small>${l.peer}</small>`}` },
        { title: "When", number: true, cell: (/** @type {api.AuditLine} */ l) => html`${time(Date.parse(l.time))}<small>${l.node.replace("understudy@", "node ")}</small>` },
      ]} />`;
}
