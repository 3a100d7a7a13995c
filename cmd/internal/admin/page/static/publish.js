// The form that publishes a message.

import { html } from "./vendor.js";
import { apiPath, RequestError, send } from "./http.js";
import { exchangeSegment } from "./components.js";
import { Action, Field, text } from "./actions.js";
import { SettingsField, settingsOf } from "./settings.js";
import { messageProperties } from "./keys.js";

/** Publishes to an exchange, or through the default exchange to a queue.
 * @param {{ vhost: string, exchange?: string, queue?: string }} p */
export function Publish({ vhost, exchange = "", queue }) {
  /** @param {FormData} form */
  async function publish(form) {
    const { routed } = await send("POST", apiPath("exchanges", vhost, exchangeSegment(exchange), "publish"), {
      routing_key: queue ?? text(form, "key"), payload: text(form, "body"), payload_encoding: "string",
      properties: { delivery_mode: 2, ...settingsOf(form, "properties"), headers: settingsOf(form, "headers") },
    });
    if (!routed) throw new RequestError("The message was published, but not routed to any queue.");
  }
  return html`
    <${Action} title="Publish message" run=${publish} notice="Message published.">
      ${queue === undefined && html`<${Field} title="Routing key" name="key" optional />`}
      <${Field} title="Payload" name="body" rows=${4} optional />
      <${SettingsField} title="Headers" name="headers" keys=${{}} noun="a header" />
      <${SettingsField} title="Properties" name="properties" keys=${messageProperties} noun="a property" />
    </${Action}>`;
}
