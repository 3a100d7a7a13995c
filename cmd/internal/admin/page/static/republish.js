// Publishes the messages of a search again. The dialog lists their destinations, and then acts on exactly that list.

import { html, useRef, useState } from "./vendor.js";
import { count, counted, visible } from "./format.js";
import { apiPath, request, RequestError } from "./http.js";
import { useLive } from "./live.js";
import { Alert, Name } from "./components.js";
import { Action, Checkbox, Field, messageOf, text } from "./actions.js";

const pageMessages = 10_000, requestMessages = 1_000, timeoutMs = 900_000;

/** All messages that match a search. Requests with the same run publish a message only once.
 * @typedef {{ messages: { ref: string, queues: string[] }[], gaps: string[], run: string }} Plan */

/** The sum of all requests so far.
 * @typedef {{ count: number, missing: number, repeated: number, gaps: string[], running: boolean, error?: string }} Tally */

/** Reads all pages of a search.
 * @param {string} path @param {URLSearchParams} query @param {number} until @param {AbortSignal} signal */
async function planOf(path, query, until, signal) {
  const search = new URLSearchParams(query);
  search.delete("after");
  search.delete("bodies");
  search.set("destinations", "true");
  search.set("limit", String(pageMessages));
  search.set("until", new Date(until).toISOString()); // of the search that the page shows
  /** @type {Plan} */
  const plan = { messages: [], gaps: [], run: crypto.getRandomValues(new Uint32Array(3)).join("-") };
  for (;;) {
    /** @type {api.MessageHistory} */
    const page = await request(`${path}?${search}`, { timeoutMs, signal });
    plan.gaps.push(...page.gaps);
    for (const m of page.messages) plan.messages.push({ ref: m.ref, queues: m.destinations ?? [] });
    if (!page.next) return plan;
    search.set("after", page.next);
  }
}

/** Returns each message of a plan once for each of its destinations.
 * @param {Plan} plan @param {string} toQueue replaces the destinations, unless it is empty */
const copiesOf = (plan, toQueue) => plan.messages.flatMap(({ ref, queues }) => (toQueue ? [toQueue] : queues).map((queue) => ({ ref, queue })));

/** Republishes a plan, and reports the sum after each request.
 * @param {string} path @param {Plan} plan @param {FormData} form @param {Tally} sum @param {() => void} report */
async function republish(path, plan, form, sum, report) {
  const toQueue = text(form, "to_queue"), copies = copiesOf(plan, toQueue);
  while (sum.count < copies.length) {
    const part = copies.slice(sum.count, sum.count + requestMessages);
    const to = toQueue ? { to_queue: toQueue } : { destinations: part.map((c) => c.queue) };
    const body = { refs: part.map((c) => c.ref), ...to, run: plan.run, skip_missing: true, skip_repeated: !form.has("again") };
    /** @type {api.Republished} */
    const done = await request(`${path}/republish`, { method: "POST", body, timeoutMs });
    sum.count += done.count;
    sum.missing += done.missing ?? 0;
    sum.repeated += done.repeated ?? 0;
    report();
    if (done.error) throw new RequestError(done.error);
  }
}

/** @param {{ query: URLSearchParams, found: api.MessageHistory }} p */
export function Republish({ query, found }) {
  const [tally, setTally] = useState(/** @type {Tally | null} */ (null));
  const shown = useRef(/** @type {Plan | undefined} */ (undefined)), path = apiPath("message-history", found.vhost);

  /** @param {FormData} form */
  async function run(form) {
    const plan = shown.current;
    if (!plan || copiesOf(plan, text(form, "to_queue")).length === 0) throw new RequestError("Nothing was changed, because no messages are listed above.");
    /** @type {Tally} */
    const sum = { count: 0, missing: 0, repeated: 0, gaps: plan.gaps, running: true };
    const report = () => setTally({ ...sum });
    report();
    try {
      await republish(path, plan, form, sum, report);
    } catch (x) {
      sum.error = messageOf(x);
      throw x;
    } finally {
      sum.running = false;
      report();
    }
  }

  return html`
    <p class="actions">
      <${Action} title="Republish" run=${run}>
        <${Preview} load=${(/** @type {AbortSignal} */ signal) => planOf(path, query, found.until, signal)} shown=${shown} />
        <${Checkbox} title="Repeat earlier runs" name="again" note="Otherwise messages that were republished before are skipped." />
        ${tally?.running && html`<p role="status">${counted(tally.count, "message")} done …</p>`}
      </${Action}>
    </p>
    ${tally && html`<${Outcome} tally=${tally} />`}`;
}

/** Shows how many messages go to each queue, and keeps that plan in shown.
 * @param {{ load: (signal: AbortSignal) => Promise<Plan>, shown: { current?: Plan } }} p */
function Preview({ load, shown }) {
  const { data: plan, error, failed } = useLive("plan", { load, once: true });
  const [toQueue, setToQueue] = useState("");
  shown.current = plan;
  if (error || failed) return html`<${Alert} of=${failed ?? error?.message} />`;
  if (!plan) return html`<p role="status">Counting the messages …</p>`;
  const copies = copiesOf(plan, toQueue), kept = toQueue ? 0 : plan.messages.filter((m) => m.queues.length === 0).length;
  const counts = new Map();
  for (const { queue } of copies) counts.set(queue, (counts.get(queue) ?? 0) + 1);
  return html`
    <p role="status">
      This publishes ${counted(copies.length, "message")} again.${kept > 0 && ` It skips ${counted(kept, "message")} that no queue has lost.`}
    </p>
    <ul class="pairs">
      ${[...counts].map(([queue, n]) => html`
        <li key=${queue}>${count(n)} to ${queue ? html`<${Name} of=${queue} />` : "their exchanges, because they have reached no queue"}</li>`)}
    </ul>
    <div onInput=${(/** @type {{ target: HTMLInputElement }} */ e) => setToQueue(e.target.value)}>
      <${Field} title="To queue" name="to_queue" optional note="This queue then gets all found messages, whether or not it has lost them." />
    </div>`;
}

/** @param {{ tally: Tally }} p */
function Outcome({ tally: t }) {
  const published = counted(t.count - t.missing - t.repeated, "message"), incomplete = t.error || t.missing > 0 || t.gaps.length > 0;
  return html`
    <div class=${"banner " + (t.error ? "bad" : incomplete ? "warn" : "")} role="status">
      <p class="title">${t.running ? `Republishing: ${published} so far. Keep this page open.`
        : incomplete ? `Incomplete: republished ${published}` : `Republished ${published}`}</p>
      ${t.repeated > 0 && html`<p>Skipped ${counted(t.repeated, "message")} from earlier runs.</p>`}
      ${t.missing > 0 && html`<p>Skipped ${counted(t.missing, "message")} whose content has left the history. A backup may still have it.</p>`}
      ${t.gaps.length > 0 && html`<p>The search has a gap: ${visible(t.gaps[0] ?? "")}</p>`}
      ${t.error && html`<p>${visible(t.error)}</p>`}
    </div>`;
}
