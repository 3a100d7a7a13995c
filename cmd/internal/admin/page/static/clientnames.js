// Shows connections by the name that the client chose, or else by the client's address.

import { html } from "./vendor.js";
import { apiPath, request } from "./http.js";
import { useLive } from "./live.js";
import { href } from "./router.js";
import { useViewer } from "./viewer.js";
import { Name } from "./components.js";

/** @typedef {Map<string, string>} ClientNames by the broker's name of the connection */

/** Looks up client names whenever the connections change. It finds only those that the user may see.
 * @param {string} vhost @param {string[]} connections
 * @returns {ClientNames} */
export function useClientNames(vhost, connections) {
  /** @param {AbortSignal} signal */
  async function load(signal) {
    /** @type {api.Connection[]} */
    const list = await request(apiPath("vhosts", vhost, "connections") + "?columns=name,user_provided_name,container_id,client_id", { signal });
    return new Map(list.map((c) => [c.name, clientName(c)]));
  }
  return useLive(connections.length > 0 ? JSON.stringify([vhost, [...new Set(connections)].sort()]) : null, { load, once: true }).data ?? new Map();
}

/** @param {api.Connection} c */
export const clientName = (c) => c.user_provided_name || c.container_id || c.client_id || "";

/** Returns the client's part of a connection's name, "HOST:PORT -> HOST:PORT".
 * @param {string} connection */
export const peerOf = (connection) => connection.split(" -> ")[0];

/** Names a client, with a link if the user may see its connection.
 * @param {{ connection: string, names: ClientNames }} p */
export function ClientLink({ connection, names }) {
  const name = html`<${Name} of=${names.get(connection) || peerOf(connection)} />`;
  return useViewer().monitor || names.has(connection) ? html`<a class="row" href=${href(["connections", connection])}>${name}</a>` : name;
}
