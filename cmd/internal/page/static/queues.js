import { html, useEffect, useRef } from "./vendor.js";
import { address, amend, amended, segment } from "./place.js";
import { count, counted, rate } from "./format.js";
import { useLive } from "./live.js";
import { Amount, Dotted, Mark, Name, Refused, Table } from "./parts.js";
import { FirstMessage } from "./first.js";

/** @typedef {import("./place.js").Place} Place */

const pageSize = 100;
const columns = "name,vhost,type,exclusive,messages,messages_ready,messages_unacknowledged,consumers,message_stats.publish_details.rate,message_stats.deliver_get_details.rate";

/** What queues can be narrowed to. */
export const filters = [
  { only: "", title: "All" },
  { only: "unacked-long", title: "Long unacked", none: "No message has been unacknowledged for over a minute." },
  { only: "unconsumed", title: "Nobody consumes", none: "No queue has messages that nobody consumes." },
  { only: "growing", title: "Growing", none: "No queue has been growing for the last minute." },
  { only: "dead-letters", title: "Dead letters", none: "No queue has dead letters." },
];

/** The queues of all vhosts, or of one: sorted, searched and cut into pages by the server.
 * @param {{ place: Place, user: string }} p */
export function Queues({ place, user }) {
  const vhost = place.path[1] ?? "";
  const asked = (/** @type {string} */ name) => place.query.get(name) ?? "";
  const order = { by: asked("sort") || "messages", reverse: asked("sort") ? asked("reverse") === "yes" : true };
  const question = new URLSearchParams({
    page: asked("page") || "1", page_size: String(pageSize), sort: order.by, sort_reverse: String(order.reverse), columns,
    ...(asked("only") && { only: asked("only") }), ...(asked("name") && { name: asked("name") }),
  });
  const path = `queues${vhost && "/" + segment(vhost)}?${question}`;
  /** @type {import("./live.js").Live<api.Page & { items: api.Queue[] }>} */
  const live = useLive(path);
  /** @type {import("./live.js").Live<api.Vhost[]>} */
  const vhosts = useLive("vhosts?columns=name");
  const filter = filters.find((f) => f.only === asked("only")) ?? filters[0];
  const all = live.data;
  const narrowed = asked("only") || asked("name");
  useEffect(() => { // there are fewer queues than when this page was linked to
    if (live.refusal?.status === 400 && asked("page")) amend(place, { page: "" });
  }, [live.refusal]);
  return html`
    <header class="bar">
      <h1 tabindex="-1">Queues</h1>
      <span class="quiet">${all && (narrowed ? `${count(all.filtered_count)} of ${counted(all.total_count, "queue")}` : counted(all.total_count, "queue"))}${
        all && all.filtered_count > 1 && !asked("sort") ? ", most messages first" : ""}</span>
    </header>
    <div class="tools">
      <${Search} key=${vhost} value=${asked("name")} label="Search by name" search=${(/** @type {string} */ name) => amend(place, { name, page: "" })} />
      ${(vhosts.data?.length ?? 0) > 1 && html`
        <label class="choice">Vhost
          <select value=${vhost} onChange=${(/** @type {Event} */ e) => { location.hash = address(["queues", /** @type {HTMLSelectElement} */ (e.currentTarget).value].filter(Boolean)); }}>
            <option value="">All</option>
            ${vhosts.data?.map((v) => html`<option key=${v.name} value=${v.name}>${v.name}</option>`)}
          </select>
        </label>`}
      <nav class="filters" aria-label="Narrow to">
        ${filters.map((f) => html`<a key=${f.only} href=${amended(place, { only: f.only, page: "" })} aria-current=${f === filter ? "true" : undefined}>${f.title}</a>`)}
      </nav>
    </div>
    ${live.refusal ? html`<${Refused} refusal=${live.refusal} what="This list" />` : html`
      <${Table} caption="Queues" columns=${queueColumns(!vhost && (vhosts.data?.length ?? 0) > 1)} rows=${all?.items} id=${(/** @type {api.Queue} */ q) => q.vhost + "\n" + q.name} question=${live.of}
        order=${{ ...order, address: (/** @type {string} */ by, /** @type {boolean} */ reverse) => amended(place, { sort: by, reverse: reverse ? "yes" : "no", page: "" }) }}
        empty=${none(all, filter, asked("name"), user)} />
      <${Pages} place=${place} page=${all} />`}`;
}

/** @param {(api.Page) | undefined} page @param {{ none?: string }} filter @param {string} name @param {string} user */
function none(page, filter, name, user) {
  if (name) return html`No queue with “${name}” in its name${filter.none ? " is among these" : ""}.`;
  if (filter.none && page?.total_count) return filter.none;
  return html`<${FirstMessage} user=${user} />`;
}

/** @param {boolean} several vhosts are shown
 * @returns {import("./parts.js").Column<api.Queue>[]} */
const queueColumns = (several) => [
  { title: "Name", sort: "name", cell: (q) => html`<a class="row" href=${address(["queues", q.vhost, q.name])}><${Name} of=${q.name} /></a><${About} queue=${q} vhost=${several} />` },
  { title: "Ready", sort: "messages_ready", number: true, cell: (q) => count(q.messages_ready) },
  { title: "Unacked", sort: "messages_unacknowledged", number: true, cell: (q) => count(q.messages_unacknowledged) },
  { title: "In", sort: "message_stats.publish_details.rate", number: true, minor: true, cell: (q) => html`<${Amount} of=${rate(q.message_stats?.publish_details?.rate ?? 0)} />` },
  { title: "Out", sort: "message_stats.deliver_get_details.rate", number: true, minor: true, cell: (q) => html`<${Amount} of=${rate(q.message_stats?.deliver_get_details?.rate ?? 0)} />` },
  { title: "Consumers", sort: "consumers", number: true, minor: true, cell: (q) => count(q.consumers) },
];

/** @param {{ queue: api.Queue, vhost: boolean }} p */
const About = ({ queue: q, vhost }) => html`
  <small><${Dotted} list=${[
    vhost && html`vhost <${Name} of=${q.vhost} />`,
    q.type !== "classic" && q.type,
    q.exclusive && "exclusive",
    q.type !== "stream" && q.consumers === 0 && q.messages_ready > 0 && html`<${Mark} tone="warn">nobody consumes</${Mark}>`,
  ]} /></small>`;

/** A field that searches while one types.
 * @param {{ value: string, label: string, search: (text: string) => void }} p */
export function Search({ value, label, search }) {
  const timer = useRef(0), field = useRef(/** @type {HTMLInputElement | null} */ (null));
  useEffect(() => () => clearTimeout(timer.current), []);
  useEffect(() => { // the address has changed, and nobody is typing
    if (field.current && field.current !== document.activeElement) field.current.value = value;
  }, [value]);
  /** @param {Event} e */
  function typed(e) {
    const text = /** @type {HTMLInputElement} */ (e.currentTarget).value;
    clearTimeout(timer.current);
    timer.current = setTimeout(() => search(text), 250);
  }
  return html`<input ref=${field} type="search" class="search" placeholder=${label} aria-label=${label} defaultValue=${value} onInput=${typed} spellcheck=${false} autocapitalize="none" />`;
}

/** @param {{ place: Place, page?: api.Page }} p */
export function Pages({ place, page }) {
  if (!page || page.page_count <= 1) return null;
  const first = (page.page - 1) * page.page_size + 1;
  return html`
    <nav class="pages" aria-label="Pages">
      ${page.page > 1 ? html`<a href=${amended(place, { page: String(page.page - 1) })}>← Previous</a>` : html`<span class="quiet">← Previous</span>`}
      <span>${count(first)}–${count(first + page.item_count - 1)} of ${count(page.filtered_count)}</span>
      ${page.page < page.page_count ? html`<a href=${amended(place, { page: String(page.page + 1) })}>Next →</a>` : html`<span class="quiet">Next →</span>`}
    </nav>`;
}
