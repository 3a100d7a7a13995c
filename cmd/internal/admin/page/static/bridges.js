// The parts that shovels and federation share.

import { html } from "./vendor.js";
import { RequestError } from "./http.js";
import { Badge, Name } from "./components.js";
import { text } from "./actions.js";

/** @type {Record<string, import("./components.js").Tone>} */
const tones = { running: "good", waiting: "warn", retrying: "bad", terminated: "bad", error: "bad" };

/** @param {{ state: string, reason?: string }} p */
export const BridgeState = ({ state, reason }) => html`<${Badge} tone=${tones[state]}>${state}</${Badge}>${reason && html`<small><${Name} of=${reason} /></small>`}`;

/** Shows one URI or several, without passwords.
 * @param {{ of?: string | string[] }} p */
export const URIs = ({ of = [] }) => [of].flat().map((uri) => html`
  <small><${Name} of=${String(uri).replace(/([?&;]password=)[^&]*/gi, "$1***").replace(/^(\w+:\/\/[^:/]*):.*@/, "$1@")} /></small>`);

/** Returns one URI or several as the text of a field.
 * @param {string | string[] | undefined} uris */
export const uriText = (uris = []) => [uris].flat().join(" ");

/** Returns the URI in a field, or a list if it has several. An empty field gives the fallback.
 * @param {FormData} form @param {string} name @param {string} [fallback] */
export function urisOf(form, name, fallback = "") {
  const uris = text(form, name).split(/\s+/).filter(Boolean);
  // Only administrators receive passwords, so others must not save the placeholder.
  if (uris.some((uri) => /:\*\*\*@|password=\*\*\*/i.test(uri))) throw new RequestError("The password in the URI is hidden. Replace *** with the password.");
  return uris.length > 1 ? uris : uris[0] ?? fallback;
}
