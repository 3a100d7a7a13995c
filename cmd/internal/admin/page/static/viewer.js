// The logged-in user and what the UI may offer. The server enforces the same rules.

import { createContext, useContext } from "./vendor.js";

/** @typedef {object} Viewer
 * @property {string} name
 * @property {boolean} admin
 * @property {boolean} monitor may see the whole cluster
 * @property {boolean} policymaker may change policies, shovels and federation
 * @property {boolean} readOnly the cluster accepts no changes, for example on a standby
 * @property {number} [historySeconds] how long the message history keeps removed messages
 * @property {string[]} vhosts that the user can see
 * @property {api.Permission[]} permissions the user's own */

export const ViewerContext = createContext(/** @type {Viewer} */ ({}));

export const useViewer = () => useContext(ViewerContext);

/** @param {api.Whoami} user */
export function rightsOf({ name, tags }) {
  const admin = tags.includes("administrator");
  return { name, admin, monitor: admin || tags.includes("monitoring"), policymaker: admin || tags.includes("policymaker") };
}

/** Returns the vhosts in which the user may declare at least some names.
 * @param {Viewer} viewer */
export const configurableVhosts = (viewer) => viewer.permissions.filter((p) => p.configure !== "" && p.configure !== "^$").map((p) => p.vhost);
