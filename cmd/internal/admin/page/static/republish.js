// Publishes the messages of a search again.

import { html, useState } from "./vendor.js";
import { counted, visible } from "./format.js";
import { apiPath, request, RequestError } from "./http.js";
import { Action, Checkbox, Field, messageOf, text } from "./actions.js";

const pageMessages = 10_000, requestMessages = 1_000, timeoutMs = 900_000;

/** The sum of all requests so far.
 * @typedef {{ count: number, missing: number, repeated: number, gaps: string[], running: boolean, error?: string }} Tally */

/** Republishes all messages that match a search, and reports the sum after each request.
 * @param {string} vhost @param {URLSearchParams} query @param {number} until
 * @param {Omit<api.Republish, "refs">} how @param {Tally} sum @param {() => void} report */
async function republishAll(vhost, query, until, how, sum, report) {
  const path = apiPath("message-history", vhost), search = new URLSearchParams(query);
  search.delete("after");
  search.delete("bodies");
  search.set("limit", String(pageMessages));
  search.set("until", new Date(until).toISOString()); // the pages must not reach the copies
  for (;;) {
    /** @type {api.MessageHistory} */
    const page = await request(`${path}?${search}`, { timeoutMs });
    sum.gaps.push(...page.gaps);
    for (let refs = page.messages.map((m) => m.ref); refs.length > 0;) {
      /** @type {api.Republished} */
      const done = await request(`${path}/republish`, { method: "POST", body: { ...how, refs: refs.slice(0, requestMessages) }, timeoutMs });
      sum.count += done.count;
      sum.missing += done.missing ?? 0;
      sum.repeated += done.repeated ?? 0;
      report();
      if (done.error) throw new RequestError(done.error);
      refs = refs.slice(done.count);
    }
    if (!page.next) return;
    search.set("after", page.next);
  }
}

/** @param {{ vhost: string, query: URLSearchParams, found: api.MessageHistory }} p */
export function Republish({ vhost, query, found }) {
  const [tally, setTally] = useState(/** @type {Tally | null} */ (null));
  const partOfMore = found.next || query.has("after");
  const amount = partOfMore ? "all matching messages, including those on other pages," : counted(found.messages.length, "message");

  /** @param {FormData} form */
  async function run(form) {
    /** @type {Tally} */
    const sum = { count: 0, missing: 0, repeated: 0, gaps: [], running: true };
    const report = () => setTally({ ...sum });
    const how = { to_queue: text(form, "to_queue"), skip_missing: true, skip_repeated: !form.has("again") };
    report();
    try {
      await republishAll(vhost, query, found.until, how, sum, report);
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
        <p>This publishes ${amount} again with your permissions. Messages whose content has left the history are skipped and counted.</p>
        <${Field} title="To queue" name="to_queue" value=${query.get("queue") ?? ""} optional
          note="If this is empty, each message goes to its exchange, and so also to the queues that did not lose it." />
        <${Checkbox} title="Repeat earlier runs" name="again" note="Otherwise messages that were republished before are skipped." />
        ${tally?.running && html`<p role="status">${counted(tally.count, "message")} done …</p>`}
      </${Action}>
    </p>
    ${tally && html`<${Outcome} tally=${tally} />`}`;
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
