// Lists and deletes MQTT's retained messages.

import { html, useState } from "./vendor.js";
import { count, counted, time, visible } from "./format.js";
import { apiPath, RequestError, send, tryOut } from "./http.js";
import { useLive } from "./live.js";
import { href, withQuery } from "./router.js";
import { useViewer } from "./viewer.js";
import { Alert, Bytes, LoadError, Name, Pairs, Status } from "./components.js";
import { Table } from "./table.js";
import { Action, Field, requireTypedName, text, VhostField } from "./actions.js";
import { KeptInHistory } from "./kept.js";

const pageSize = 50, payloadBytesMax = 20_000, topicShownMax = 300;

/** @typedef {{ vhost: string, exchange: string }} Scope exchange: empty for the node's mqtt-exchange */
/** @typedef {api.RetainedDeletion | null} Progress the sum so far; it has next until it is complete */

/** Returns the API path of a request. Empty parameters are omitted.
 * @param {Scope} scope @param {Record<string, string | undefined>} query @param {string} [route] */
function pathOf({ vhost, exchange }, query, route = "") {
  const params = new URLSearchParams();
  for (const [name, value] of Object.entries({ ...query, exchange })) if (value) params.set(name, value);
  return `${apiPath("retained-messages", vhost)}${route}?${params}`;
}

/** Repeats a deletion or its dry run until it has reached the last topic, or report returns false.
 * @param {Scope} scope @param {string} filter empty for all topics @param {boolean} dry
 * @param {(progress: Progress) => boolean | void} report @param {string} [preview] of the dry run, whose messages are deleted */
async function deleteMatches(scope, filter, dry, report, preview) {
  /** @type {api.RetainedDeletion} */
  let sum = { messages: 0, payload_bytes: 0, forbidden: 0, preview };
  do {
    const query = { filter, all: String(!filter), "dry-run": String(dry), after: sum.next, preview: sum.preview };
    /** @type {api.RetainedDeletion} */
    const part = await (dry ? tryOut : send)("DELETE", pathOf(scope, query));
    sum = {
      messages: Math.max(part.total ?? 0, sum.messages + part.messages), payload_bytes: sum.payload_bytes + part.payload_bytes,
      forbidden: sum.forbidden + part.forbidden, why: sum.why || part.why, next: part.next, preview: part.preview,
    };
  } while (report(sum) !== false && sum.next);
  return sum;
}

/** @param {{ route: import("./router.js").Route }} p */
export function Retained({ route }) {
  const { vhosts } = useViewer();
  const vhost = route.path[1] ?? (vhosts.includes("/") ? "/" : vhosts[0]);
  const filter = route.query.get("filter") ?? "", exchange = route.query.get("exchange") ?? "";

  /** @param {SubmitEvent & { currentTarget: HTMLFormElement }} e */
  function submit(e) {
    e.preventDefault();
    const form = new FormData(e.currentTarget);
    location.hash = href(["retained", text(form, "vhost")], { filter: text(form, "filter"), exchange });
  }

  if (vhost === undefined) return html`<div class="empty">You have no access to any vhost.</div>`;
  const key = JSON.stringify([vhost, exchange, filter]);
  return html`
    <form class="find short" role="search" key=${key} onSubmit=${submit}>
      <${VhostField} value=${vhost} />
      <${Field} title="Topic filter" name="filter" value=${filter} optional note="Such as site/+/state. Empty for all topics." />
      <p class="actions"><button class="primary">Search</button></p>
    </form>
    <${Matches} key=${"matches" + key} route=${{ ...route, path: ["retained", vhost] }} scope=${{ vhost, exchange }} filter=${filter} />`;
}

/** @param {{ route: import("./router.js").Route, scope: Scope, filter: string }} p */
function Matches({ route, scope, filter }) {
  const after = route.query.get("after") ?? "";
  /** @type {import("./live.js").Live<api.RetainedPage>} */
  const live = useLive(pathOf(scope, { filter, after, count: String(pageSize) }));
  /** @type {import("./live.js").Live<api.Vhost[]>} */
  const vhosts = useLive("vhosts");
  const [progress, report] = useState(/** @type {Progress} */ (null));
  const totals = vhosts.data?.find((v) => v.name === scope.vhost), list = live.data?.messages, next = live.data?.next;
  if (live.error) return html`<${LoadError} error=${live.error} subject="these retained messages" />`;
  /** @param {string} label @param {boolean} enabled @param {string} [to] */
  const link = (label, enabled, to) => (enabled ? html`<a href=${withQuery(route, { after: to })}>${label}</a>` : html`<span class="quiet">${label}</span>`);
  return html`
    <header class="bar">
      <span class="quiet">${totals && html`This vhost has ${counted(totals.retained_messages, "retained message")} (<${Bytes} of=${totals.retained_bytes} />).`}</span>
      ${(!!list?.length || progress?.next) && html`<span class="actions end"><${DeleteMatches} scope=${scope} filter=${filter} progress=${progress} report=${report} /></span>`}
    </header>
    ${progress && !progress.next && html`
      <div role="status"><${Status} tone=${progress.forbidden ? "warn" : "good"} label=${`${counted(progress.messages, "message")} deleted`}>
        <${Forbidden} of=${progress} />
      </${Status}></div>`}
    <${Table} caption="Retained messages by topic" rows=${list} id=${["topic"]} query=${live.path} columns=${columnsOf(scope, list)}
      empty=${after ? "There are no further messages." : filter ? "No retained message matches this filter." : "MQTT clients have left no retained messages here."} />
    ${(after || next) && html`<nav class="pager" aria-label="Pages">${link("← First", !!after)} ${link("Next →", !!next, next)}</nav>`}`;
}

/** @param {Scope} scope @param {api.RetainedMessage[] | undefined} list
 * @returns {(import("./table.js").Column<api.RetainedMessage> | false)[]} */
const columnsOf = (scope, list) => [
  { title: "Topic", long: true, cell: (m) => html`<${Message} scope=${scope} topic=${m.topic} />` },
  !!list?.some((m) => m.user) && { title: "Published by", minor: true, cell: (m) => html`<${Name} of=${m.user ?? ""} none="unknown" />` },
  { title: "Expires", minor: true, cell: (m) => (m.expires_at ? time(m.expires_at) : html`<span class="quiet">never</span>`) },
  { title: "QoS", number: true, slim: true, cell: (m) => m.qos },
  { title: "Size", number: true, slim: true, cell: (m) => html`<${Bytes} of=${m.payload_bytes} />` },
  { title: "", slim: true, cell: (m) => html`
    <${Action} title="Delete retained message" label="Delete" danger notice="Retained message deleted." run=${() => send("DELETE", pathOf(scope, { topic: m.topic }))}>
      <p>This deletes the retained message of <${Topic} of=${m.topic} />. Subscribers receive no notification.</p>
      <${KeptInHistory} />
    </${Action}>` },
];

/** @param {{ of: string }} p */
const Topic = ({ of }) => html`<${Name} of=${of.slice(0, topicShownMax)} />${of.length > topicShownMax && " …"}`;

/** Shows a topic, and loads its message when it is expanded.
 * @param {{ scope: Scope, topic: string }} p */
function Message({ scope, topic }) {
  const [open, setOpen] = useState(false);
  /** @type {import("./live.js").Live<api.RetainedContent>} */
  const { data: m, error } = useLive(open ? pathOf(scope, { topic, truncate: String(payloadBytesMax) }, "/content") : null);
  return html`
    <details class="message" onToggle=${(/** @type {{ currentTarget: HTMLDetailsElement }} */ e) => setOpen(e.currentTarget.open)}>
      <summary><${Topic} of=${topic} /></summary>
      <${Alert} of=${error?.message} />
      ${m && html`
        <${Pairs} of=${m.properties} />
        <pre tabindex="0" aria-label="Payload">${m.payload.split("\n").map(visible).join("\n")}</pre>
        <small>
          ${m.payload_encoding === "base64" && "Shown as base64. "}
          ${m.payload_bytes > payloadBytesMax && `Showing the first ${count(payloadBytesMax)} of ${count(m.payload_bytes)} bytes. `}
          ${m.expires_at && `It expires at ${time(m.expires_at)}.`}
        </small>`}
    </details>`;
}

/** @param {{ scope: Scope, filter: string, progress: Progress, report: (progress: Progress) => void }} p */
function DeleteMatches({ scope, filter, progress, report }) {
  const everything = filter === "" || filter === "#";
  /** @type {import("./actions.js").Submit} */
  const run = async (form) => {
    if (everything) requireTypedName(form, scope.vhost);
    if (!form.has("preview")) throw new RequestError("Nothing was deleted, because no messages are counted above.");
    await deleteMatches(scope, filter, false, report, text(form, "preview"));
  };
  return html`
    <${Action} title="Delete retained messages" label=${filter ? "Delete all matches" : "Delete all"} danger run=${run}>
      <${DryRun} scope=${scope} filter=${filter} />
      ${everything && html`<${Field} title="Type the vhost's name to confirm" name="confirm" />`}
      ${progress?.next && html`<p role="status">${counted(progress.messages, "message")} deleted so far …</p>`}
    </${Action}>`;
}

/** Says what a deletion would delete.
 * @param {{ scope: Scope, filter: string }} p */
function DryRun({ scope, filter }) {
  /** @type {import("./live.js").Live<Progress>} */
  const { data: plan, error, failed } = useLive(pathOf(scope, { filter }), {
    once: true, load: (signal, show) => deleteMatches(scope, filter, true, (sum) => (signal.aborted ? false : show(sum))),
  });
  if (error || failed) return html`<${Alert} of=${failed ?? error?.message} />`;
  if (!plan || plan.next) return html`<p role="status">Counting the messages: ${count(plan?.messages ?? 0)} so far …</p>`;
  return html`
    <input type="hidden" name="preview" value=${plan.preview} />
    <p role="status">
      This deletes ${counted(plan.messages, "retained message")} in vhost <${Name} of=${scope.vhost} />${filter && html` with the filter <${Topic} of=${filter} />`}.
      ${" "}Subscribers receive no notification. <${Forbidden} of=${plan} />
    </p>
    <${KeptInHistory} />`;
}

/** @param {{ of: api.RetainedDeletion }} p */
const Forbidden = ({ of }) => of.forbidden > 0 && html`You may not delete ${counted(of.forbidden, "further message")}: <${Name} of=${of.why ?? ""} />.`;
