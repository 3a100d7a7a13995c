// The list of queues, and the form that adds one.

import { html } from "./vendor.js";
import { count, counted, rateOf } from "./format.js";
import { apiPath, requireAbsent, send } from "./http.js";
import { useLive } from "./live.js";
import { withQuery } from "./router.js";
import { configurableVhosts, useViewer } from "./viewer.js";
import { Badge, LoadError, QueueLink, Rate } from "./components.js";
import { Table } from "./table.js";
import { orderOf, Pager, Search, usePage, useVhostColumn, VhostFilter } from "./list.js";
import { Action, Checkbox, Field, Select, text, VhostField } from "./actions.js";
import { SettingsField, settingsOf } from "./settings.js";
import { queueArguments } from "./keys.js";
import { QuickStart } from "./quickstart.js";

const fields = "name,vhost,type,state,exclusive,paused,dead_letters,messages,messages_ready,messages_unacknowledged,consumers,"
  + "message_stats.publish_details.rate,message_stats.deliver_get_details.rate";

const filters = [
  { only: "", title: "All" },
  { only: "unacked-long", title: "Stuck", empty: "No message has been unacknowledged for over a minute." },
  { only: "unconsumed", title: "No consumers", empty: "Every queue with ready messages has a consumer." },
  { only: "growing", title: "Growing", empty: "No queue is growing." },
  { only: "dead-letters", title: "Dead letters", empty: "No queue has dead letters." },
];

/** @param {{ route: import("./router.js").Route }} p */
export function Queues({ route }) {
  const vhost = route.path[1], name = route.query.get("name") ?? "";
  const filter = filters.find((f) => f.only === route.query.get("only")) ?? filters[0];
  const order = orderOf(route, "messages", true), path = apiPath("queues", ...route.path.slice(1));
  const params = { name, sort: order.by, sort_reverse: String(order.reverse) };
  const live = usePage(route, path, { ...params, only: filter.only, columns: fields });
  const page = live.data;
  // Finding stuck deliveries is a separate scan, which is only needed if something is unacked.
  /** @type {import("./live.js").Live<import("./list.js").Page<api.QueueRef>>} */
  const stuck = useLive(page?.items.some((q) => q.messages_unacknowledged > 0)
    ? `${path}?${new URLSearchParams({ ...params, only: "unacked-long", page: "1", page_size: "500", columns: "name,vhost" })}` : null);
  const isStuck = (/** @type {api.Queue} */ q) => filter.only === "unacked-long" || !!stuck.data?.items.some((s) => s.name === q.name && s.vhost === q.vhost);
  const vhostColumn = useVhostColumn(route);
  /** @type {(import("./table.js").Column<api.Queue> | false)[]} */
  const columns = [
    { title: "Name", sort: "name", cell: (q) => html`<${QueueLink} row vhost=${q.vhost} name=${q.name} /> <${QueueBadge} queue=${q} stuck=${isStuck(q)} />` },
    vhostColumn,
    { title: "Type", minor: true, cell: (q) => html`<span class="quiet">${q.type}${q.exclusive && ", exclusive"}</span>` },
    { title: "Ready", sort: "messages_ready", number: true, cell: (q) => count(q.messages_ready) },
    { title: "Unacked", sort: "messages_unacknowledged", number: true, cell: (q) => count(q.messages_unacknowledged) },
    { title: "Published", sort: "message_stats.publish_details.rate", number: true, minor: true, cell: (q) => html`<${Rate} of=${rateOf(q.message_stats, "publish")} />` },
    { title: "Delivered", sort: "message_stats.deliver_get_details.rate", number: true, minor: true, cell: (q) => html`<${Rate} of=${rateOf(q.message_stats, "deliver_get")} />` },
    { title: "Consumers", sort: "consumers", number: true, minor: true, cell: (q) => count(q.consumers) },
  ];
  const empty = name ? `No queue matches “${name}”.` : (page?.total_count && filter.empty) || (vhost && vhost !== "/" ? "This vhost has no queues." : html`<${QuickStart} />`);
  return html`
    <header class="bar">
      <h1 tabindex="-1">Queues</h1>
      <span class="quiet">${page && (filter.only || name ? `${count(page.filtered_count)} of ` : "") + counted(page.total_count, "queue")}</span>
      <span class="actions end"><${AddQueue} vhost=${vhost} /></span>
    </header>
    <div class="tools">
      <${Search} route=${route} /><${VhostFilter} route=${route} />
      <nav class="tabs" aria-label="Filter">
        ${filters.map((f) => html`<a key=${f.only} href=${withQuery(route, { only: f.only, page: "" })} aria-current=${f === filter ? "true" : undefined}>${f.title}</a>`)}
      </nav>
    </div>
    ${live.error ? html`<${LoadError} error=${live.error} subject="this list" />` : html`
      <${Table} caption="Queues" columns=${columns} rows=${page?.items} id=${["vhost", "name"]} query=${live.path} order=${order} empty=${empty} />
      <${Pager} route=${route} page=${page} />`}`;
}

/** Marks a queue that needs attention. A dead-letter queue normally has no consumers.
 * @param {{ queue: api.Queue, stuck: boolean }} p */
function QueueBadge({ queue: q, stuck }) {
  if (q.state === "down") return html`<${Badge} tone="bad">unavailable</${Badge}>`;
  if (q.paused) return html`<${Badge} tone="warn">paused</${Badge}>`;
  if (stuck) return html`<${Badge} tone="warn">stuck</${Badge}>`;
  if (q.dead_letters) return html`<${Badge}>dead letters</${Badge}>`;
  return q.type !== "stream" && q.consumers === 0 && q.messages_ready > 0 && html`<${Badge} tone="warn">no consumers</${Badge}>`;
}

/** @type {import("./actions.js").Submit} */
async function addQueue(form) {
  const path = apiPath("queues", text(form, "vhost"), text(form, "name")), type = text(form, "type");
  const args = { ...(type && { "x-queue-type": type }), ...settingsOf(form, "arguments") };
  await requireAbsent(path, "A queue with this name");
  return send("PUT", path, { durable: form.has("durable"), auto_delete: form.has("auto_delete"), arguments: args });
}

/** @param {{ vhost?: string }} p */
function AddQueue({ vhost }) {
  const vhosts = configurableVhosts(useViewer());
  return (vhost ? vhosts.includes(vhost) : vhosts.length > 0) && html`
    <${Action} title="Add queue" run=${addQueue} notice="Queue added.">
      <${Field} title="Name" name="name" />
      <div class="side-by-side">
        <${VhostField} value=${vhost} among=${vhosts} />
        <${Select} title="Type" name="type" options=${[["", "vhost default"], "classic", "quorum", "stream"]} />
      </div>
      <${Checkbox} title="Durable" name="durable" checked />
      <${Checkbox} title="Auto-delete" name="auto_delete" note="when its last consumer leaves" />
      <${SettingsField} title="Arguments" name="arguments" keys=${queueArguments} />
    </${Action}>`;
}
