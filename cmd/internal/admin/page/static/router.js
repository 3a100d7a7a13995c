// Routes are the part of the URL after #, as in RabbitMQ: #/queues/%2F/orders?sort=messages.

import { useEffect, useState } from "./vendor.js";

/** @typedef {{ path: string[], query: URLSearchParams }} Route */
/** @typedef {Record<string, string | undefined>} Query */

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** @returns {Route} */
function currentRoute() {
  const [text, ...query] = location.hash.replace(/^#\/?/, "").split("?");
  const path = text.replace(/(?<=.)\/$/, "").split("/").map(decode);
  return { path, query: new URLSearchParams(query.join("?")) };
}

/** Returns the link to a page. Empty parameters are omitted.
 * @param {string[]} path @param {Query} [query] */
export function href(path, query = {}) {
  const params = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) if (value) params.set(name, value);
  const text = params.toString();
  return "#/" + path.map(encodeURIComponent).join("/") + (text && "?" + text);
}

/** Returns the link to the same page with some parameters changed.
 * @param {Route} route @param {Query} changes */
export const withQuery = (route, changes) => href(route.path, { ...Object.fromEntries(route.query), ...changes });

/** Changes parameters of the current page without adding to the browser's history.
 * @param {Query} changes */
export const setQuery = (changes) => location.replace(withQuery(currentRoute(), changes));

/** @param {string[]} path @param {Query} [query] */
export function navigate(path, query) {
  location.hash = href(path, query);
}

export function useRoute() {
  const [route, set] = useState(currentRoute);
  useEffect(() => {
    const update = () => set(currentRoute());
    addEventListener("hashchange", update);
    update();
    return () => removeEventListener("hashchange", update);
  }, []);
  return route;
}
