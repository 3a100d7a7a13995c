// The table component.

import { html, useEffect, useLayoutEffect, useReducer, useRef } from "./vendor.js";

/** @typedef {import("./components.js").Child} Child */

/** @template T
 * @typedef {object} Column
 * @property {string} title empty for a column of actions
 * @property {(row: T) => Child} cell
 * @property {boolean} [number] aligned to the right
 * @property {boolean} [minor] hidden on narrow screens
 * @property {boolean} [long] may wrap
 * @property {boolean} [slim] as narrow as its content
 * @property {string} [sort] the field that the server sorts by */

/** @typedef {{ by: string, reverse: boolean, href: (by: string, reverse: boolean) => string }} Order */

const reservedHeightMaxPx = 260;

/** @param {Column<any>} c */
const classOf = (c) => [(c.number || !c.title) && "number", c.minor && "minor", c.long && "long", c.slim && "slim"].filter(Boolean).join(" ");

/** A table whose rows keep their order while the pointer or the focus is in it.
 * @template T
 * @param {object} p
 * @param {string} p.caption for screen readers
 * @param {(Column<T> | false)[]} p.columns the first one is the row's header
 * @param {T[] | undefined} p.rows undefined while loading
 * @param {(keyof T)[] | ((row: T) => string)} p.id the fields that identify a row, or a function
 * @param {Child} [p.empty] shown if there are no rows
 * @param {string} [p.query] the request behind the rows; when it changes, rows may move
 * @param {Order} [p.order] */
export function Table({ caption, columns, rows, id, empty = "None.", query = "", order }) {
  const idOf = Array.isArray(id) ? (/** @type {T} */ row) => JSON.stringify(id.map((field) => row[field])) : id;
  const { shown, removed, handlers } = useStableOrder(rows ?? [], idOf, query);
  const box = useReservedHeight(query);
  const list = columns.filter((c) => c !== false);
  if (rows && shown.length === 0) return html`<div ref=${box}><div class="empty">${empty}</div></div>`;
  return html`
    <div ref=${box}><table>
      <caption class="unseen">${caption}</caption>
      <thead><tr>${list.map((c) => html`<${ColumnHeader} key=${c.title} column=${c} order=${order} />`)}</tr></thead>
      <tbody ...${handlers}>
        ${rows === undefined && html`<tr><td colSpan=${list.length} class="quiet">Loading …</td></tr>`}
        ${shown.map((row) => html`
          <tr key=${idOf(row)} class=${removed.has(idOf(row)) ? "removed" : ""}>
            ${list.map((c, i) => (i === 0
              ? html`<th scope="row" class=${classOf(c)}>${c.cell(row)}</th>`
              : html`<td class=${classOf(c)}>${c.cell(row)}</td>`))}
          </tr>`)}
      </tbody>
    </table></div>`;
}

/** Keeps a small table from shrinking, so that the content below it does not jump.
 * @param {string} query */
function useReservedHeight(query) {
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const reserved = useRef({ query, width: innerWidth, px: 0 });
  useLayoutEffect(() => {
    if (!box.current) return;
    if (reserved.current.query !== query || reserved.current.width !== innerWidth) reserved.current = { query, width: innerWidth, px: 0 };
    box.current.style.minHeight = `${reserved.current.px}px`;
    reserved.current.px = Math.min(box.current.offsetHeight, reservedHeightMaxPx);
  });
  return box;
}

/** @param {{ column: Column<any>, order?: Order }} p */
function ColumnHeader({ column, order }) {
  if (!order || !column.sort) return html`<th scope="col" class=${classOf(column)}>${column.title || html`<span class="unseen">Actions</span>`}</th>`;
  const active = order.by === column.sort;
  const reverse = active ? !order.reverse : !!column.number; // numbers start with the largest
  return html`
    <th scope="col" class=${classOf(column)} aria-sort=${active ? (order.reverse ? "descending" : "ascending") : undefined}>
      <a href=${order.href(column.sort, reverse)}>${column.title}<span class="arrow" aria-hidden="true">${active ? (order.reverse ? "▼" : "▲") : ""}</span></a>
    </th>`;
}

/** Returns the rows to show, the ids of those that no longer exist, and the body's event handlers.
 * @template T
 * @param {T[]} rows @param {(row: T) => string} id @param {string} query */
function useStableOrder(rows, id, query) {
  const [, redraw] = useReducer((/** @type {number} */ n) => n + 1, 0);
  const inside = useRef({ pointer: false, focus: false });
  const last = useRef({ query, shown: rows });
  const removed = new Set();
  let shown = rows;
  if ((inside.current.pointer || inside.current.focus) && last.current.query === query) {
    const current = new Map(rows.map((row) => [id(row), row])), known = new Set(last.current.shown.map(id));
    for (const key of known) if (!current.has(key)) removed.add(key);
    shown = [...last.current.shown.map((row) => current.get(id(row)) ?? row), ...rows.filter((row) => !known.has(id(row)))];
  }
  useEffect(() => {
    last.current = { query, shown };
  });
  const track = (/** @type {"pointer" | "focus"} */ kind, /** @type {boolean} */ value) => () => {
    if (inside.current[kind] === value) return;
    inside.current[kind] = value;
    if (!value) redraw(undefined);
  };
  const handlers = {
    onPointerEnter: track("pointer", true), onPointerLeave: track("pointer", false), onFocusIn: track("focus", true), onFocusOut: track("focus", false),
  };
  return { shown, removed, handlers };
}
