// Shows connections by the name that the client chose, or else by the client's address.

import { html, useEffect, useRef, useState } from "./vendor.js";
import { apiPath, request } from "./http.js";
import { href } from "./router.js";
import { Name } from "./components.js";

/** @typedef {Map<string, string>} ClientNames by the broker's name of the connection */

const retryMs = 10_000;

/** Looks up client names whenever a connection is not known yet.
 * @param {string} vhost @param {string[]} connections
 * @returns {ClientNames} */
export function useClientNames(vhost, connections) {
  const [known, setKnown] = useState(/** @type {ClientNames} */ (new Map()));
  const requestedAt = useRef(0);
  useEffect(() => {
    if (connections.every((name) => known.has(name)) || Date.now() - requestedAt.current < retryMs) return;
    requestedAt.current = Date.now();
    request(apiPath("vhosts", vhost, "connections") + "?columns=name,user_provided_name,container_id,client_id").then(
      (/** @type {api.Connection[]} */ list) => setKnown(new Map(list.map((c) => [c.name, clientName(c)]))), () => {});
  });
  return known;
}

/** @param {api.Connection} c */
export const clientName = (c) => c.user_provided_name || c.container_id || c.client_id || "";

/** Returns the client's part of a connection's name, "HOST:PORT -> HOST:PORT".
 * @param {string} connection */
export const peerOf = (connection) => connection.split(" -> ")[0];

/** @param {{ connection: string, names: ClientNames }} p */
export const ClientLink = ({ connection, names }) => html`
  <a class="row" href=${href(["connections", connection])}><${Name} of=${names.get(connection) || peerOf(connection)} /></a>`;
