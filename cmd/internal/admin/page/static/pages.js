// The table of pages, which drives both the navigation and the routing.

import { Overview } from "./overview.js";
import { Queues } from "./queues.js";
import { Queue } from "./queue.js";
import { Exchange, Exchanges } from "./exchanges.js";
import { Find } from "./find.js";
import { Routing } from "./routing.js";
import { Delayed } from "./delayed.js";
import { Retained } from "./retained.js";
import { Connection, Connections, Session, Sessions } from "./clients.js";
import { Shovels } from "./shovels.js";
import { Federation } from "./federation.js";
import { Migration } from "./migration.js";
import { Policies } from "./policies.js";
import { Limits } from "./limits.js";
import { Users } from "./users.js";
import { Permissions } from "./permissions.js";
import { Vhosts } from "./vhosts.js";
import { Definitions } from "./definitions.js";
import { Audit } from "./audit.js";
import { Cluster } from "./cluster.js";
import { Node } from "./node.js";
import { Problems } from "./problems.js";

/** @typedef {object} Page
 * @property {string} name the route's first segment
 * @property {string} title
 * @property {any[]} views by the number of further segments */

/** @typedef {object} Group an entry of the main navigation; several pages are shown as tabs
 * @property {string} title
 * @property {Page[]} pages
 * @property {"admin" | "monitor"} [needs] */

/** @param {string} name @param {string} title @param {any[]} views @returns {Page} */
const page = (name, title, ...views) => ({ name, title, views });

/** @type {Group[]} */
export const groups = [
  { title: "Overview", pages: [page("", "Overview", Overview)] },
  { title: "Queues", pages: [page("queues", "Queues", Queues, Queues, Queue)] },
  { title: "Exchanges", pages: [page("exchanges", "Exchanges", Exchanges, Exchanges, Exchange)] },
  { title: "Messages", pages: [
    page("messages", "Find a message", Find, Find), page("routing", "Routing tester", Routing, Routing), page("retained", "Retained messages", Retained, Retained),
    page("delayed", "Delayed messages", Delayed, Delayed),
  ] },
  { title: "Clients", pages: [page("connections", "Connections", Connections, Connection), page("sessions", "Named sessions", Sessions, null, Session)] },
  { title: "Bridges", pages: [
    page("shovels", "Shovels", Shovels), page("federation", "Federation", Federation), page("migration", "Migration", Migration),
  ] },
  { title: "Policies", pages: [page("policies", "Policies", Policies), page("operator-policies", "Operator policies", Policies), page("limits", "Limits", Limits)] },
  { title: "Admin", needs: "admin", pages: [
    page("users", "Users", Users), page("permissions", "Permissions", Permissions), page("topic-permissions", "Topic permissions", Permissions),
    page("vhosts", "Vhosts", Vhosts), page("definitions", "Definitions", Definitions), page("audit", "Audit log", Audit),
  ] },
  { title: "Cluster", needs: "monitor", pages: [page("cluster", "Cluster", Cluster, Node)] },
  { title: "Problems", needs: "monitor", pages: [page("problems", "Problems", Problems)] },
];

/** Returns the group, page and view of a path, as far as they exist.
 * @param {string[]} path */
export function resolve(path) {
  const group = groups.find((g) => g.pages.some((p) => p.name === path[0]));
  const found = group?.pages.find((p) => p.name === path[0]);
  return { group, page: found, View: found?.views[path.length - 1] };
}
