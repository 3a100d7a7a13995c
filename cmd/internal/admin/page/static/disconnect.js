// The actions that close a connection or a session. Users may close their own, administrators any.

import { html } from "./vendor.js";
import { apiPath, send } from "./http.js";
import { useViewer } from "./viewer.js";
import { Name } from "./components.js";
import { Action, Field, text } from "./actions.js";
import { KeptInHistory } from "./kept.js";

/** Encodes text for an HTTP header, which fetch takes as one character per byte.
 * @param {string} value */
const headerValue = (value) => String.fromCharCode(...new TextEncoder().encode(value));

/** @param {{ connection: string, client: string, user: string, label?: string, onDone?: () => void }} p */
export function CloseConnection({ connection, client, user, label, onDone }) {
  const viewer = useViewer();
  /** @type {import("./actions.js").Submit} */
  const close = (form) => send("DELETE", apiPath("connections", connection), undefined, { "X-Reason": headerValue(text(form, "reason")) });
  return (viewer.admin || viewer.name === user) && html`
    <${Action} title="Close connection" label=${label} danger run=${close} onDone=${onDone} notice="Connection closed.">
      <p>This disconnects <${Name} of=${client} />. Its unacked messages are requeued, and its exclusive queues are deleted with their messages.
        ${" "}If the client has a named session, both are kept until the session ends.</p>
      <${KeptInHistory} />
      <${Field} title="Reason" name="reason" optional note="Optional. The client receives it with the error 320 (CONNECTION_FORCED)." />
    </${Action}>`;
}

/** @param {{ vhost: string, id: string, user: string, label?: string, onDone?: () => void }} p */
export function CloseSession({ vhost, id, user, label, onDone }) {
  const viewer = useViewer();
  const close = () => send("DELETE", `${apiPath("sessions", vhost, id)}?user=${encodeURIComponent(user)}`);
  return (viewer.admin || viewer.name === user) && html`
    <${Action} title="Close session" label=${label} danger run=${close} onDone=${onDone} notice="Session closed.">
      <p>This ends the session <${Name} of=${id} /> and disconnects its client, which cannot resume it. Its unacked messages are requeued,
        ${" "}its exclusive queues are deleted with their messages, and publishes that the client repeats are no longer detected as duplicates.</p>
      <${KeptInHistory} />
    </${Action}>`;
}
