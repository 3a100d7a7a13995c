// An editor for typed keys and values: arguments, policy definitions and bridge options.

import { html, useId, useRef, useState } from "./vendor.js";
import { RequestError } from "./http.js";
import { isNumber, valueOf } from "./json.js";

/** @typedef {"text" | "number" | "boolean" | "JSON"} Type */
/** @typedef {[type: Type | string[], hint: string]} Key a list of strings is an enumeration */
/** @typedef {{ id: number, key: string, type: Type, value: string, custom?: boolean }} Row */

/** @type {Type[]} */
const types = ["text", "number", "boolean", "JSON"];
const other = "*";

/** @param {unknown} value @returns {Type} */
const typeOf = (value) => (typeof value === "string" ? "text" : isNumber(value) ? "number" : typeof value === "boolean" ? "boolean" : "JSON");

/** Edits a table; settingsOf reads it from the submitted form.
 * @param {{ title: string, name: string, keys: Record<string, Key>, value?: Record<string, unknown>, noun?: string }} p
 * keys: those that are offered; others can be typed */
export function SettingsField({ title, name, keys, value = {}, noun = "an argument" }) {
  const known = (/** @type {string} */ key) => (Object.hasOwn(keys, key) ? keys[key] : undefined);
  const [rows, setRows] = useState(() => Object.entries(value).map(([key, v], id) => /** @type {Row} */ (
    { id, key, type: typeOf(v), value: typeOf(v) === "JSON" ? JSON.stringify(v) : String(v), custom: !known(key) })));
  const nextId = useRef(rows.length), [choice, setChoice] = useState("");
  const unused = Object.keys(keys).filter((key) => !rows.some((row) => row.key === key));
  /** @param {string} key */
  function add(key) {
    const type = known(key)?.[0] ?? "text";
    const initial = Array.isArray(type) ? type[0] : type === "boolean" ? "true" : "";
    setRows([...rows, { id: nextId.current++, key: key === other ? "" : key, type: Array.isArray(type) ? "text" : type, value: initial, custom: key === other }]);
    setChoice("");
  }
  return html`
    <fieldset name=${name}>
      <legend>${title}</legend>
      ${rows.map((row) => html`<${Setting} key=${row.id} name=${name} row=${row} known=${row.custom ? undefined : known(row.key)}
        onChange=${(/** @type {Partial<Row>} */ change) => setRows((old) => old.map((r) => (r.id === row.id ? { ...r, ...change } : r)))}
        onRemove=${() => setRows(rows.filter((r) => r !== row))} />`)}
      <select class="add" aria-label=${`${title}: add ${noun}`} value=${choice} onChange=${(/** @type {{ currentTarget: HTMLSelectElement }} */ e) => add(e.currentTarget.value)}>
        <option value="">Add ${noun} …</option>
        ${unused.map((key) => html`<option key=${key} value=${key}>${key}</option>`)}
        <option value=${other}>${Object.keys(keys).length ? "Other …" : "Key and value"}</option>
      </select>
    </fieldset>`;
}

/** @param {{ name: string, row: Row, known?: Key, onChange: (change: Partial<Row>) => void, onRemove: () => void }} p */
function Setting({ name, row, known, onChange, onRemove }) {
  const id = useId();
  const bind = (/** @type {"key" | "type" | "value"} */ field) => ({
    name: `${name}.${field}`, value: row[field], onInput: (/** @type {{ currentTarget: HTMLInputElement }} */ e) => onChange({ [field]: e.currentTarget.value }),
  });
  const choices = row.type === "boolean" && !row.custom ? ["true", "false"] : Array.isArray(known?.[0]) ? [...new Set([...known[0], row.value])] : null;
  const typing = { spellcheck: false, autocapitalize: "none", autocomplete: "off" };
  return html`
    <div class="setting">
      ${row.custom ? html`
        <span class="custom">
          <input ...${bind("key")} ...${typing} required aria-label="Key" placeholder="key" />
          <select ...${bind("type")} aria-label=${`Type of ${row.key}`}>${types.map((t) => html`<option key=${t} value=${t}>${t}</option>`)}</select>
        </span>` : html`
        <label for=${id}>${row.key}</label><input type="hidden" ...${bind("key")} /><input type="hidden" ...${bind("type")} />`}
      ${choices ? html`<select id=${id} ...${bind("value")}>${choices.map((c) => html`<option key=${c} value=${c}>${c}</option>`)}</select>`
        : html`<input id=${id} ...${bind("value")} ...${typing} aria-label=${row.custom ? `Value of ${row.key}` : undefined} placeholder=${row.custom ? "value" : undefined} />`}
      <button type="button" class="remove" aria-label=${`Remove ${row.key}`} onClick=${onRemove}>×</button>
      ${known && html`<small>${known[1]}</small>`}
    </div>`;
}

/** Returns the table that a SettingsField holds, or throws an error that names the wrong key.
 * @param {FormData} form @param {string} name
 * @returns {Record<string, unknown>} */
export function settingsOf(form, name) {
  const [keys, kinds, values] = ["key", "type", "value"].map((field) => form.getAll(`${name}.${field}`).map(String));
  const duplicate = keys.find((key, i) => keys.indexOf(key) !== i);
  if (duplicate !== undefined) throw new RequestError(`${duplicate} is given twice.`);
  return Object.fromEntries(keys.map((key, i) => [key, parse(key, kinds[i], values[i])]));
}

/** @param {string} key @param {string} type @param {string} value */
function parse(key, type, value) {
  if (type === "text") return value;
  const parsed = valueOf(value);
  if (type === "JSON" ? parsed === undefined : typeOf(parsed) !== type) {
    throw new RequestError(`${key} must be ${{ number: "a number, such as 1000", boolean: "true or false" }[type] ?? 'JSON, such as ["a", "b"]'}.`);
  }
  return parsed;
}
