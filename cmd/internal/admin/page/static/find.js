// Searches the message history, and shows each message's timeline.
import { html, useRef, useState } from "./vendor.js";
import { counted, time, visible } from "./format.js";
import { apiPath, errorOf, isTransient, requestLines } from "./http.js";
import { useLive } from "./live.js";
import { href } from "./router.js";
import { useViewer } from "./viewer.js";
import { Bytes, Dotted, Name, Pairs, QueueLink, Section } from "./components.js";
import { Checkbox, Field, Select, text, useOutcome } from "./actions.js";
import { Republish } from "./republish.js";
import { MessageActions } from "./repair.js";

const selectors = [
  ["id", "Message id"], ["correlation_id", "Correlation id"], ["routing_key", "Routing key"],
  ["topic", "MQTT topic or filter"], ["client_id", "MQTT or JMS client id"], ["address", "STOMP or AMQP 1.0 address"],
  ["header", "Header (NAME=VALUE)"], ["dedup_id", "Deduplication id"], ["trace_id", "Trace id"],
];
const losses = ["unroutable", "refused", "expired", "dropped", "purged", "deleted"];
const setbacks = ["duplicate", "rejected", "dead-lettered", "requeued", "unacknowledged"];
const outcomes = [["", "Any"], ...losses, ...setbacks, "moved", "acknowledged", "waiting"];

/** The search of one vhost.
 * @typedef {api.SearchProgress & { vhost: string }} Part */

/** Searches one vhost, and reports its progress.
 * @param {string} vhost @param {string} query @param {AbortSignal} signal @param {(text: string) => void} report
 * @returns {Promise<Part>} */
async function searchVhost(vhost, query, signal, report) {
  try {
    for await (const line of requestLines(`${apiPath("message-history", vhost)}?progress=true&${query}`, signal)) {
      if (!line.progress) return { ...line, vhost };
      report(line.progress);
    }
    return { vhost, error: "The response has broken off." };
  } catch (x) {
    if (isTransient(x) && !signal.aborted) throw x;
    return { vhost, error: signal.aborted ? "The search was cancelled." : errorOf(x).message };
  }
}

/** @typedef {{ parts: Part[], progress?: string, cancel?: () => void }} Search */

/** Searches some vhosts. A replay is too costly to poll, so it is repeated only after an action, and for a new attempt.
 * @param {string[]} vhosts @param {string} query @param {number} attempt */
function useSearch(vhosts, query, attempt) {
  const shown = useRef(/** @type {Part[]} */ ([])), changedAt = useRef(0), outcome = useOutcome();
  if (outcome && !outcome.failed) changedAt.current = outcome.at; // a search after a failure would hold up the second try
  /** @param {AbortSignal} left @param {(search: Search) => void} show @returns {Promise<Search>} */
  async function load(left, show) {
    const stop = new AbortController(), parts = [];
    for (const vhost of vhosts) {
      const report = (/** @type {string} */ text) => show({ parts: shown.current, progress: `vhost ${vhost}, ${text}`, cancel: () => stop.abort() });
      report("starting");
      parts.push(await searchVhost(vhost, query, AbortSignal.any([left, stop.signal]), report));
    }
    return { parts };
  }
  const { data } = useLive(JSON.stringify([vhosts, query, attempt, changedAt.current]), { load, once: true });
  shown.current = data?.parts ?? [];
  return data ?? { parts: [] };
}

/** @param {{ route: import("./router.js").Route }} p */
export function Find({ route }) {
  const { vhosts } = useViewer();
  const [attempt, setAttempt] = useState(0);
  const vhost = route.path[1], key = JSON.stringify([vhost, route.query.toString()]);
  const value = (/** @type {string} */ name) => route.query.get(name) ?? "";
  const by = selectors.find(([name]) => route.query.has(name))?.[0] ?? "id";

  /** @param {SubmitEvent & { currentTarget: HTMLFormElement }} e */
  function submit(e) {
    e.preventDefault();
    const form = new FormData(e.currentTarget);
    const typed = (/** @type {string} */ name) => text(form, name).trim(); // a pasted value often has a space at its end
    const rest = Object.fromEntries(["outcome", "queue", "exchange", "publisher", "since", "bodies"].map((name) => [name, typed(name)]));
    const chosen = text(form, "vhost"), conditions = { [typed("by")]: typed("value"), ...rest };
    const target = chosen ? href(["messages", chosen], conditions) : href(["messages"], { ...conditions, vhosts: "all" });
    if (target === location.hash) setAttempt(attempt + 1);
    location.hash = target;
  }

  return html`
    <form class="find" role="search" key=${key} onSubmit=${submit}>
      <${Select} title="Search by" name="by" options=${selectors} value=${by} />
      <${Field} title="Value" name="value" value=${value(by)} optional />
      <${Select} title="Outcome" name="outcome" options=${outcomes} value=${value("outcome")} />
      <${Select} title="Vhost" name="vhost" options=${[["", "All"], ...vhosts]} value=${vhost ?? ""} />
      <${Field} title="Queue" name="queue" value=${value("queue")} optional />
      <${Field} title="Exchange" name="exchange" value=${value("exchange")} optional />
      <${Field} title="Publisher" name="publisher" value=${value("publisher")} optional note="A user or client id" />
      <${Field} title="Since" name="since" value=${value("since")} optional note="2h, or 09:30 UTC" />
      <p class="actions">
        <button class="primary">Search</button>
        <${Checkbox} title="Show bodies" name="bodies" value="true" checked=${value("bodies") === "true"} />
      </p>
    </form>
    ${vhost === undefined && !route.query.has("vhosts")
      ? html`<div class="banner" role="status"><p>Enter a message's id, or choose an outcome to see the messages that were lost.</p></div>`
      : html`<${Results} key=${"results" + key} vhosts=${vhost === undefined ? vhosts : [vhost]} route=${route} attempt=${attempt} />`}`;
}

/** @param {{ vhosts: string[], route: import("./router.js").Route, attempt: number }} p */
function Results({ vhosts, route, attempt }) {
  const query = new URLSearchParams([...route.query].filter(([name]) => name !== "vhosts"));
  const { parts, progress, cancel } = useSearch(vhosts, query.toString(), attempt);
  const anyFound = parts.some((part) => part.result?.messages.length);
  const telling = parts.filter(({ result: r }) => !anyFound || !r?.complete || r.messages.length > 0);
  return html`
    ${progress && html`
      <div class="banner" role="status"><p>Searching: ${visible(progress)} … <button type="button" onClick=${cancel}>Cancel</button></p></div>`}
    ${telling.map((part) => html`<${Found} key=${part.vhost} part=${part} query=${query} />`)}`;
}

/** @param {{ part: Part, query: URLSearchParams }} p */
function Found({ part: { vhost, result: r, error = "" }, query }) {
  const { admin } = useViewer();
  if (!r) return html`<div class="banner bad" role="status"><p>Vhost <${Name} of=${vhost} />: ${visible(error)}</p></div>`;
  return html`
    <${Summary} result=${r} query=${query} />
    ${admin && r.messages.length > 0 && html`<${Republish} query=${query} found=${r} />`}
    ${r.messages.map((m) => html`<${Timeline} key=${m.ref} vhost=${vhost} message=${m} />`)}`;
}

/** Says what a search has covered.
 * @param {{ result: api.MessageHistory, query: URLSearchParams }} p */
function Summary({ result: r, query }) {
  const nothing = r.complete ? "Not found" : "No match in the part that was searched";
  const next = href(["messages", r.vhost], { ...Object.fromEntries(query), after: r.next });
  return html`
    <div class=${"banner " + (r.gaps.length ? "warn" : "")} role="status">
      <p class="title">${r.messages.length ? counted(r.messages.length, "message") : nothing} in vhost <${Name} of=${r.vhost} /></p>
      <p>
        Searched for ${visible(r.conditions)} from ${time(r.from)} to ${query.has("until") ? time(r.until) : `today, ${time(r.until)}`}${
          r.complete ? ", completely." : r.gaps.length ? ", with these gaps:" : "."}
      </p>
      ${r.gaps.map((gap) => html`<p>${visible(gap)}</p>`)}
      ${r.limited_by && html`<p>The history reaches no further back. ${r.remedy}</p>`}
      ${r.hint && html`<p>${visible(r.hint)}</p>`}
      ${r.next && html`<p>More messages match. <a href=${next}>Show the next ones →</a></p>`}
      ${r.restricted && html`<p>Only the queues that you may read were searched.</p>`}
    </div>`;
}

const bodyShownMax = 20_000;

/** @param {{ vhost: string, message: api.FoundMessage }} p */
const Timeline = ({ vhost, message: m }) => html`
  <article>
    <header class="bar">
      <h2><${Name} of=${m.id || "Message " + m.ref} /></h2>
      <span class="quiet"><${Dotted} list=${[html`<${Bytes} of=${m.bytes} />`, labelled("correlation id", m.correlation_id)]} /></span>
    </header>
    <ol class="timeline">
      ${m.events.map((e) => html`<${Step} vhost=${vhost} event=${e} when=${`${time(e.time)}.${String(e.time % 1000).padStart(3, "0")}`} />`)}
      ${m.now.map((e) => html`<${Step} vhost=${vhost} event=${e} when="now" />`)}
    </ol>
    ${m.notes.map((note) => html`<p class="quiet">Note: ${note}.</p>`)}
    ${m.message && html`
      <details class="message" open>
        <summary>Properties and body${m.message.payload_encoding === "base64" && " (base64)"}${m.message.payload.length > bodyShownMax && ", shortened"}</summary>
        <${Pairs} of=${m.message.properties} />
        <pre tabindex="0">${m.message.payload.slice(0, bodyShownMax).split("\n").map(visible).join("\n")}</pre>
      </details>`}
  </article>`;

/** @param {string} label @param {string} [name] */
const labelled = (label, name) => name && html`${label} <${Name} of=${name} />`;

/** @param {{ vhost: string, event: api.MessageEvent, when: string }} p */
const Step = ({ vhost, event: e, when }) => html`
  <li data-tone=${losses.includes(e.kind) ? "bad" : setbacks.includes(e.kind) ? "warn" : e.kind === "acknowledged" ? "good" : ""}>
    <span class="quiet">${when}</span>
    <div>
      ${e.queue && html`<${QueueLink} vhost=${vhost} name=${e.queue} />: `}<${Name} of=${e.text} />
      <small><${Dotted} list=${[
        labelled("consumer", e.consumer), labelled("client", e.client), labelled("user", e.user), labelled("session", e.session), labelled("", e.connection),
      ]} /></small>
      ${e.handle && html`<${MessageActions} vhost=${vhost} queue=${e.queue} handle=${e.handle} />`}
    </div>
  </li>`;

/** Links to the messages that a queue has lost.
 * @param {{ vhost: string, queue: string }} p */
export const QueueHistory = ({ vhost, queue }) => html`
  <${Section} title="Message history" id="history">
    <p>Find this queue's lost messages: <${Dotted} list=${["expired", "dropped", "dead-lettered", "purged"].map((outcome) => html`
      <a href=${href(["messages", vhost], { outcome, queue })}>${outcome}</a>`)} /></p>
  </${Section}>`;
