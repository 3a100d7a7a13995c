// Virtual hosts.

import { html } from "./vendor.js";
import { bytes, count, counted, rate, rateOf } from "./format.js";
import { apiPath, RequestError, requireAbsent, send } from "./http.js";
import { href } from "./router.js";
import { Name } from "./components.js";
import { List } from "./list.js";
import { Action, Field, requireTypedName, Select, text } from "./actions.js";
import { Durability } from "./placement.js";
import { KeptInHistory } from "./kept.js";

/** @type {import("./actions.js").Submit} */
async function addVhost(form) {
  const path = apiPath("vhosts", text(form, "name"));
  const fragments = Number(text(form, "fragments") || 1);
  if (!Number.isInteger(fragments)) throw new RequestError("Fragments must be a whole number.");
  await requireAbsent(path, "A vhost with this name");
  return send("PUT", path, { description: text(form, "description"), default_queue_type: text(form, "type"), fragments });
}

/** @param {string} name @returns {import("./actions.js").Submit} */
const deleteVhost = (name) => async (form) => {
  requireTypedName(form, name);
  return send("DELETE", apiPath("vhosts", name));
};

/** @param {number} used @param {number | undefined} limit @param {(n: number) => import("./format.js").Quantity} format */
function ofLimit(used, limit, format) {
  const amounts = limit === undefined || limit < 0 ? [used] : [used, limit];
  return amounts.map(format).map((q) => q.value + q.unit).join(" of ");
}

/** @type {import("./table.js").Column<api.Vhost>[]} */
const columns = [
  { title: "Vhost", cell: (v) => html`<a class="row" href=${href(["queues", v.name])}><${Name} of=${v.name} /></a>` },
  { title: "Description", long: true, minor: true, cell: (v) => html`<${Name} of=${v.description} none="" />` },
  { title: "Raft group", number: true, minor: true, cell: (v) => (v.groups ? `${v.groups.join(", ")} (${v.fragments} fragments)` : v.group) },
  { title: "Durability", minor: true, cell: (v) => html`<${Durability} of=${v.class} />` },
  { title: "Messages", number: true, cell: (v) => count(v.messages) },
  { title: "Stored", number: true, cell: (v) => ofLimit(v.stored_bytes, v.limits?.["max-bytes"], bytes) },
  { title: "Published", number: true, minor: true, cell: (v) => ofLimit(rateOf(v.message_stats, "publish"), v.limits?.["max-publish-rate"], rate) },
  { title: "", cell: (v) => (v.protected_from_deletion ? html`<span class="quiet">protected</span>` : html`
    <${Action} title="Delete vhost" label="Delete" danger run=${deleteVhost(v.name)} notice="Vhost deleted.">
      <p>This deletes <${Name} of=${v.name} /> with all its queues, exchanges and policies and ${counted(v.messages + v.retained_messages, "message")}, and closes its connections.</p>
      <${KeptInHistory} searchable=${false} />
      <${Field} title="Type the vhost's name to confirm" name="confirm" />
    </${Action}>`) },
];

/** @param {{ route: import("./router.js").Route }} p */
export const Vhosts = ({ route }) => html`
  <${List} route=${route} path="vhosts" caption="Vhosts" id=${["name"]} columns=${columns}>
    <span class="actions end"><${Action} title="Add vhost" run=${addVhost} notice="Vhost added.">
      <${Field} title="Name" name="name" /><${Field} title="Description" name="description" optional />
      <${Select} title="Default queue type" name="type" options=${["classic", "quorum", "stream"]} />
      <${Field} title="Fragments" name="fragments" optional />
    </${Action}></span>
  </${List}>`;
