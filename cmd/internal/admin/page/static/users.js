// Users and their tags.

import { html } from "./vendor.js";
import { apiPath, lookUp, RequestError, requireAbsent, send } from "./http.js";
import { useLive } from "./live.js";
import { useViewer } from "./viewer.js";
import { Name } from "./components.js";
import { List } from "./list.js";
import { Action, Checkbox, Field, text } from "./actions.js";
import { KeptInHistory } from "./kept.js";

const tagNotes = new Map([
  ["management", "uses the web UI for its own vhosts"], ["policymaker", "also changes their policies, shovels and federation"],
  ["monitoring", "sees the whole cluster"], ["administrator", "may do everything"],
]);

/** @param {{ tags?: string[] }} p */
const TagFields = ({ tags = [] }) => html`
  <fieldset>
    <legend>Tags</legend>
    ${[...new Set([...tagNotes.keys(), ...tags])].map((tag) => html`<${Checkbox} key=${tag} title=${tag} name="tags" value=${tag} checked=${tags.includes(tag)} note=${tagNotes.get(tag)} />`)}
    <small>A user that only publishes and consumes needs no tag.</small>
  </fieldset>`;

/** @param {string} name @param {FormData} form */
const saveUser = (name, form) => send("PUT", apiPath("users", name), { password: text(form, "password") || undefined, tags: form.getAll("tags") });

/** @param {api.User} u @returns {import("./actions.js").Subject} */
const subjectOf = (u) => ({ path: apiPath("users", u.name), shown: u });

/** @type {import("./actions.js").Submit} */
async function addUser(form) {
  await requireAbsent(apiPath("users", text(form, "name")), "A user with this name");
  return saveUser(text(form, "name"), form);
}

/** @param {{ route: import("./router.js").Route }} p */
export function Users({ route }) {
  const viewer = useViewer();
  /** @type {import("./table.js").Column<api.User>[]} */
  const columns = [
    { title: "User", cell: (u) => html`<${Name} of=${u.name} /> ${u.name === viewer.name && html`<span class="quiet">(you)</span>`}` },
    { title: "Tags", long: true, cell: (u) => html`<${Name} of=${u.tags.join(", ")} none="none" />` },
    { title: "", cell: (u) => html`
      <span class="actions">
        <${Action} title="Edit user" label="Edit" submitLabel="Save" subject=${subjectOf(u)} run=${(/** @type {FormData} */ form) => saveUser(u.name, form)} notice="User saved.">
          <p><${Name} of=${u.name} /></p>
          <${Field} title="New password" name="password" type="password" optional note="Leave it empty to keep the password." />
          <${TagFields} tags=${u.tags} />
          <p class="quiet">A change of the password or the tags ends ${u.name === viewer.name ? "your own login" : "the user's logins"} to the web UI.</p>
        </${Action}>
        ${u.name !== viewer.name && html`
          <${Action} title="Delete user" label="Delete" danger subject=${subjectOf(u)} run=${() => send("DELETE", apiPath("users", u.name))} notice="User deleted.">
            <p>This deletes the user <${Name} of=${u.name} /> with its permissions, and closes its connections.
              ${" "}Its named sessions end, and the messages in their exclusive queues and MQTT subscriptions are deleted.</p>
            <${KeptInHistory} />
          </${Action}>`}
      </span>` },
  ];
  return html`
    <${List} route=${route} path="users" caption="Users" id=${["name"]} columns=${columns}>
      <span class="actions end"><${Action} title="Add user" run=${addUser} notice="User added. Give it permissions in a vhost next.">
        <${Field} title="Name" name="name" /><${Field} title="Password" name="password" type="password" /><${TagFields} />
      </${Action}></span>
    </${List}>`;
}

/** A field for the name of an existing user. */
export function UserField() {
  /** @type {import("./live.js").Live<import("./list.js").Page<api.User>>} */
  const users = useLive("users?page=1&page_size=500&columns=name");
  return html`<${Field} title="User" name="user" suggestions=${users.data?.items.map((u) => u.name) ?? []} />`;
}

/** Throws a clear error if a user does not exist; the API would only say "Not Found".
 * @param {string} name */
export async function requireUser(name) {
  if (!await lookUp(apiPath("users", name))) throw new RequestError(`There is no user named ${name}.`);
}
