// Lists that the server searches, sorts and paginates.

import { html, useEffect, useRef } from "./vendor.js";
import { count } from "./format.js";
import { useLive } from "./live.js";
import { navigate, setQuery, withQuery } from "./router.js";
import { useViewer } from "./viewer.js";
import { LoadError, Name } from "./components.js";
import { Table } from "./table.js";

/** @typedef {import("./router.js").Route} Route */
/** @template T @typedef {Omit<api.Page, "items"> & { items: T[] }} Page */

const pageSize = 100, typingDelayMs = 250;

/** Polls the page of a list that the route selects.
 * @param {Route} route @param {string} path @param {Record<string, string>} [params]
 * @param {string} [parameter] the route's parameter with the page number
 * @returns {import("./live.js").Live<Page<any>>} */
export function usePage(route, path, params = {}, parameter = "page") {
  const page = route.query.get(parameter);
  const live = useLive(`${path}?${new URLSearchParams({ page: page || "1", page_size: String(pageSize), ...params })}`);
  useEffect(() => { // the list has become too short for this page
    if (live.error?.status === 400 && page) setQuery({ [parameter]: "" });
  }, [live.error]);
  return live;
}

/** Returns the order that the route selects.
 * @param {Route} route @param {string} by the default @param {boolean} reverse
 * @returns {import("./table.js").Order} */
export const orderOf = (route, by, reverse) => ({
  by: route.query.get("sort") || by,
  reverse: route.query.get("sort") ? route.query.get("reverse") === "yes" : reverse,
  href: (by, reverse) => withQuery(route, { sort: by, reverse: reverse ? "yes" : "no", page: "" }),
});

/** A search field that sets the route's parameter "name" while the user types.
 * @param {{ route: Route, label?: string }} p */
export function Search({ route, label = "Search by name" }) {
  const value = route.query.get("name") ?? "";
  const timer = useRef(0), field = useRef(/** @type {HTMLInputElement | null} */ (null));
  useEffect(() => () => clearTimeout(timer.current), []);
  useEffect(() => {
    if (field.current && field.current !== document.activeElement) field.current.value = value;
  }, [value]);
  function onInput() {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => setQuery({ name: field.current?.value, page: "" }), typingDelayMs);
  }
  return html`<input ref=${field} type="search" class="search" placeholder=${label} aria-label=${label} defaultValue=${value} onInput=${onInput} spellcheck=${false} autocapitalize="none" />`;
}

/** Selects the vhost in the route's second segment. Hidden if there is only one vhost.
 * @param {{ route: Route, value?: string }} p value: the selection, if "All" is not offered */
export function VhostFilter({ route, value }) {
  const { vhosts } = useViewer();
  const query = { ...Object.fromEntries(route.query), page: "", exchange: "" }; // these two belong to one vhost
  const onChange = (/** @type {{ currentTarget: HTMLSelectElement }} */ e) => navigate([route.path[0], e.currentTarget.value].filter(Boolean), query);
  return vhosts.length > 1 && html`
    <label class="choice">Vhost
      <select value=${value ?? route.path[1] ?? ""} onChange=${onChange}>
        ${value === undefined && html`<option value="">All</option>`}
        ${vhosts.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
      </select>
    </label>`;
}

/** Returns a column for the vhost if the list spans several.
 * @param {Route} route
 * @returns {import("./table.js").Column<{ vhost: string }> | false} */
export const useVhostColumn = (route) => useViewer().vhosts.length > 1 && !route.path[1]
  && { title: "Vhost", long: true, cell: (row) => html`<${Name} of=${row.vhost} />` };

/** @param {{ route: Route, page?: api.Page, parameter?: string, label?: string }} p */
export function Pager({ route, page, parameter = "page", label = "List" }) {
  if (!page || page.page_count <= 1) return null;
  const first = (page.page - 1) * page.page_size + 1;
  const link = (/** @type {number} */ to, /** @type {string} */ text) => (to < 1 || to > page.page_count
    ? html`<span class="quiet">${text}</span>` : html`<a href=${withQuery(route, { [parameter]: String(to) })}>${text}</a>`);
  return html`
    <nav class="pager" aria-label=${`${label}: pages`}>
      ${link(page.page - 1, "← Previous")}
      <span>${count(first)}–${count(first + page.item_count - 1)} of ${count(page.filtered_count)}</span>
      ${link(page.page + 1, "Next →")}
    </nav>`;
}

/** A searchable, paginated table. Children are shown beside the search field.
 * @param {{ route: Route, path: string, caption: string, columns: any[], id: string[], empty?: any, byUser?: boolean, children?: any }} p
 * byUser: the search covers user and client names too */
export function List({ route, path, caption, columns, id, empty, byUser, children }) {
  const name = route.query.get("name") ?? "";
  const live = usePage(route, path, { [byUser ? "search" : "name"]: name });
  if (live.error) return html`<${LoadError} error=${live.error} subject="this list" />`;
  return html`
    <div class="tools"><${Search} route=${route} label=${byUser ? "Search by name or user" : undefined} />${children}</div>
    <${Table} caption=${caption} rows=${live.data?.items} id=${id} columns=${columns} query=${live.path} empty=${name ? `Nothing matches “${name}”.` : empty} />
    <${Pager} route=${route} page=${live.data} />`;
}
