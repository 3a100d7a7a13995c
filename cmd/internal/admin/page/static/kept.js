// What the message history keeps: in dialogs that remove messages, and as each node's reach.

import { html } from "./vendor.js";
import { duration } from "./format.js";
import { useViewer } from "./viewer.js";

/** Says what becomes of the messages that a dialog removes.
 * @param {{ searchable?: boolean }} p searchable: false if their vhost goes too */
export function KeptInHistory({ searchable = true }) {
  const { historySeconds } = useViewer();
  if (historySeconds === undefined) return html`<p class="quiet">Removed messages may stay in the message history, with their bodies.</p>`;
  if (historySeconds === 0) return html`<p class="quiet">The message history is off, so only a backup can bring removed messages back.</p>`;
  return html`
    <p class="quiet">
      Removed messages stay in the message history, with their bodies, for about ${duration(historySeconds)}, or less if its space runs short.
      ${" "}${searchable ? "Until then they can be found under Messages, and an administrator can publish them again."
        : "A deleted vhost cannot be searched, so only a backup can bring them back."}
    </p>`;
}

/** Shows how far back a node can search.
 * @param {{ of?: api.HistoryReach }} p */
export function Reach({ of: h }) {
  if (!h) return "–";
  if (h.window_seconds === 0) return "off";
  return html`${duration(h.seconds)}<small>${h.cause ? `of ${duration(h.window_seconds)}` : "complete"}</small>`;
}
