// Searches the message history, and shows each message's timeline.
import { html, useEffect, useState } from "./vendor.js";
import { counted, time, visible } from "./format.js";
import { apiPath, RequestError, requestLines } from "./http.js";
import { href, withQuery } from "./router.js";
import { Bytes, Dotted, Name, Pairs, QueueLink, Section } from "./components.js";
import { Checkbox, Field, Select, text, VhostField } from "./actions.js";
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

/** @typedef {api.SearchProgress & { cancel?: () => void }} Search */

/** Runs a search whenever its path or the attempt changes. Leaving the page cancels it.
 * @param {string | null} path @param {number} attempt */
function useSearch(path, attempt) {
  const [search, set] = useState(/** @type {Search} */ ({}));
  useEffect(() => {
    if (path === null) return set({});
    const stop = new AbortController();
    const cancel = () => {
      stop.abort();
      set({ error: "The search was cancelled." });
    };
    set({ progress: "starting", cancel });
    (async () => {
      for await (const line of requestLines(path, stop.signal)) {
        set({ ...line, cancel });
        if (!line.progress) return;
      }
      throw new RequestError("The response has broken off.");
    })().catch((x) => stop.signal.aborted || set({ error: x instanceof RequestError ? x.message : "The node is unreachable." }));
    return () => stop.abort();
  }, [path, attempt]);
  return search;
}

/** @param {{ route: import("./router.js").Route }} p */
export function Find({ route }) {
  const vhost = route.path[1], query = route.query.toString();
  const [attempt, setAttempt] = useState(0);
  const search = useSearch(vhost === undefined ? null : `${apiPath("message-history", vhost)}?progress=true&${query}`, attempt);
  const value = (/** @type {string} */ name) => route.query.get(name) ?? "";
  const by = selectors.find(([name]) => route.query.has(name))?.[0] ?? "id";

  /** @param {SubmitEvent & { currentTarget: HTMLFormElement }} e */
  function submit(e) {
    e.preventDefault();
    const form = new FormData(e.currentTarget);
    const rest = Object.fromEntries(["outcome", "queue", "exchange", "publisher", "since", "bodies"].map((name) => [name, text(form, name)]));
    const target = href(["messages", text(form, "vhost")], { [text(form, "by")]: text(form, "value"), ...rest });
    if (target === location.hash) setAttempt(attempt + 1);
    location.hash = target;
  }

  return html`
    <form class="find" role="search" key=${vhost + query} onSubmit=${submit}>
      <${Select} title="Search by" name="by" options=${selectors} value=${by} />
      <${Field} title="Value" name="value" value=${value(by)} optional />
      <${Select} title="Outcome" name="outcome" options=${outcomes} value=${value("outcome")} />
      <${VhostField} value=${vhost} />
      <${Field} title="Queue" name="queue" value=${value("queue")} optional />
      <${Field} title="Exchange" name="exchange" value=${value("exchange")} optional />
      <${Field} title="Publisher" name="publisher" value=${value("publisher")} optional note="A user or client id" />
      <${Field} title="Since" name="since" value=${value("since")} optional note="2h, or 09:30 UTC" />
      <p class="actions">
        <button class="primary">Search</button>
        <${Checkbox} title="Show bodies" name="bodies" value="true" checked=${value("bodies") === "true"} />
      </p>
    </form>
    <${Summary} search=${search} route=${route} />
    ${vhost !== undefined && !!search.result?.messages.length && html`
      <${Republish} key=${vhost + query} vhost=${vhost} query=${route.query} found=${search.result} />`}
    ${search.result?.messages.map((m) => html`<${Timeline} key=${m.ref} vhost=${vhost} message=${m} />`)}`;
}

/** Says how far the search is, or which time it has covered.
 * @param {{ search: Search, route: import("./router.js").Route }} p */
function Summary({ search: { progress, error, result: r, cancel }, route }) {
  const nothing = r?.complete ? "Not found" : "No match in the part that was searched";
  return html`
    <div class=${"banner " + (error ? "bad" : r?.gaps.length ? "warn" : "")} role="status">
      ${error && html`<p>${visible(error)}</p>`}
      ${progress && html`<p>Searching: ${progress} … <button type="button" onClick=${cancel}>Cancel</button></p>`}
      ${!error && !progress && !r && html`<p>Enter a message's id, or choose an outcome to see the messages that were lost.</p>`}
      ${r && html`
        <p class="title">${r.messages.length ? counted(r.messages.length, "message") : nothing}</p>
        <p>Searched from ${time(r.from)} to ${route.query.has("until") ? time(r.until) : `today, ${time(r.until)}`}${r.complete ? ", completely." : r.gaps.length ? ", with these gaps:" : "."}</p>
        ${r.gaps.map((gap) => html`<p>${visible(gap)}</p>`)}
        ${r.limited_by && html`<p>The history reaches no further back. ${r.remedy}</p>`}
        ${r.hint && html`<p>${visible(r.hint)}</p>`}
        ${r.next && html`<p>More messages match. <a href=${withQuery(route, { after: r.next })}>Show the next ones →</a></p>`}
        ${r.restricted && html`<p>Only the queues that you may read were searched.</p>`}`}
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
