// Lists the messages of delayed exchanges and delayed retries, to cancel or release them.

import { html, useEffect, useState } from "./vendor.js";
import { time } from "./format.js";
import { apiPath } from "./http.js";
import { useLive } from "./live.js";
import { href, withQuery } from "./router.js";
import { useViewer } from "./viewer.js";
import { ExchangeLink, LoadError, Name, QueueLink } from "./components.js";
import { Table } from "./table.js";
import { Field, Select, text, VhostField } from "./actions.js";
import { Message } from "./messages.js";
import { conditions, MessageActions, Repair } from "./repair.js";

const pageSize = 50;

/** @param {{ route: import("./router.js").Route }} p */
export function Delayed({ route }) {
  const { vhosts } = useViewer();
  const vhost = route.path[1] ?? (vhosts.includes("/") ? "/" : vhosts[0]);
  const by = conditions.find(([name]) => route.query.has(name))?.[0] ?? "id";
  /** @type {Record<string, string>} */
  const selection = Object.fromEntries([...route.query].filter(([name, value]) => value && [by, "exchange", "queue"].includes(name)));

  /** @param {SubmitEvent & { currentTarget: HTMLFormElement }} e */
  function submit(e) {
    e.preventDefault();
    const form = new FormData(e.currentTarget);
    location.hash = href(["delayed", text(form, "vhost")], { [text(form, "by")]: text(form, "value"), exchange: text(form, "exchange"), queue: text(form, "queue") });
  }

  if (vhost === undefined) return html`<div class="empty">You have no access to any vhost.</div>`;
  return html`
    <form class="find" role="search" key=${JSON.stringify([vhost, selection])} onSubmit=${submit}>
      <${Select} title="Search by" name="by" options=${conditions} value=${by} />
      <${Field} title="Value" name="value" value=${selection[by]} optional />
      <${VhostField} value=${vhost} />
      <${Field} title="Exchange" name="exchange" value=${selection.exchange} optional />
      <${Field} title="Or queue" name="queue" value=${selection.queue} optional note="Its delayed retries" />
      <p class="actions"><button class="primary">Search</button></p>
    </form>
    <${Matches} key=${vhost + route.query} route=${{ ...route, path: ["delayed", vhost] }} vhost=${vhost} selection=${selection} all=${!selection[by]} />`;
}

/** Shows one page. The node ends a long search early, so an empty page is followed until there is a match or the end.
 * @param {{ route: import("./router.js").Route, vhost: string, selection: Record<string, string>, all: boolean }} p all: no condition on the content is set */
function Matches({ route, vhost, selection, all }) {
  const [after, setAfter] = useState(route.query.get("after") ?? "");
  /** @type {import("./live.js").Live<api.DelayedPage>} */
  const live = useLive(`${apiPath("delayed-messages", vhost)}?${new URLSearchParams({ ...selection, after, count: String(pageSize) })}`);
  const list = live.data?.messages, next = live.data?.next, searching = !!next && !list?.length;
  useEffect(() => { if (searching) setAfter(next ?? ""); }, [searching, next]);
  if (live.error) return html`<${LoadError} error=${live.error} subject="these delayed messages" />`;
  const chosen = { ...selection, all }, later = route.query.has("after");
  /** @param {string} label @param {boolean} enabled @param {string} [to] */
  const link = (label, enabled, to) => (enabled ? html`<a href=${withQuery(route, { after: to })}>${label}</a>` : html`<span class="quiet">${label}</span>`);
  return html`
    ${Object.keys(selection).length > 0 && !!list?.length && html`
      <div class="actions end">
        <${Repair} vhost=${vhost} verb="release" label="Release all matches" selection=${chosen} />
        <${Repair} vhost=${vhost} verb="cancel" label="Cancel all matches" selection=${chosen} />
      </div>`}
    <${Table} caption="Delayed messages, oldest first" rows=${searching ? undefined : list} id=${["handle"]} query=${live.path} columns=${columnsOf(vhost)}
      empty=${later ? "There are no further messages." : "No delayed message that you may read matches."} />
    ${(later || next) && html`<nav class="pager" aria-label="Pages">${link("← First", later)} ${link("Next →", !!next, next)}</nav>`}`;
}

/** @param {string} vhost @returns {import("./table.js").Column<api.DelayedMessage>[]} */
const columnsOf = (vhost) => [
  { title: "Message", long: true, cell: (m) => html`<${Message} message=${m.message} />` },
  { title: "Id", minor: true, cell: (m) => html`<${Name} of=${m.id} none="none" />` },
  { title: "Waits at", minor: true, cell: (m) => (m.queue ? html`<${QueueLink} vhost=${vhost} name=${m.queue} /><small>${m.state === "retry" ? "for a retry" : "scheduled"}</small>`
    : html`<${ExchangeLink} vhost=${vhost} name=${m.exchange} />`) },
  { title: "Due", cell: (m) => time(m.due ?? 0) },
  { title: "", cell: (m) => html`<${MessageActions} vhost=${vhost} queue=${m.queue} handle=${m.handle} delayed />` },
];
