// Line charts over time, each with the same data as a table.

import { html, uPlot, useEffect, useRef, useState } from "./vendor.js";
import { count, rate, time } from "./format.js";
import { secondsSince } from "./http.js";

/** @typedef {{ label: string, values: (number | null)[] }} Line */
/** @typedef {(n: number) => import("./format.js").Quantity} Format */

const heightPx = 170, tableRowsMax = 30;
const recentSeconds = 20; // the legend gives the time of older values
const minute = 60, hour = 60 * minute;
const timeSteps = [5, 15, 30, minute, 2 * minute, 5 * minute, 10 * minute, 15 * minute, 30 * minute, hour, 2 * hour, 4 * hour, 6 * hour];
const valueSteps = [1, 2, 5].flatMap((n) => Array.from({ length: 12 }, (_, power) => n * 10 ** power)).sort((a, b) => a - b);
const darkScheme = matchMedia("(prefers-color-scheme: dark)");

// Lines often coincide, such as publishes and deliveries. The first is filled and the others have
// different dashes, so that each stays visible.
const dashes = [[], [6, 6], [2, 5], [2, 9]];

/** @param {string} name */
const cssVariable = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

/** Shows queue lengths and message rates.
 * @param {{ series: import("./samples.js").Series }} p */
export function MessageCharts({ series: { times, values } }) {
  const lines = (/** @type {Record<string, string>} */ labels) => Object.entries(labels)
    .filter(([name]) => values[name]).map(([name, label]) => ({ label, values: values[name] }));
  return html`
    <div class="charts">
      <${Chart} title="Queued messages" times=${times} format=${(/** @type {number} */ n) => ({ value: count(n), unit: "" })}
        lines=${lines({ messages_ready: "ready", messages_unacknowledged: "unacked" })} />
      <${Chart} title="Message rates" times=${times} format=${rate}
        lines=${lines({ publish: "published", deliver_get: "delivered", redeliver: "redelivered", unroutable: "unroutable" })} />
    </div>`;
}

/** @param {number} width @param {number} lineCount @param {Format} format @param {(index: number | null) => void} onHover
 * @returns {import("uplot").Options} */
function plotOptions(width, lineCount, format, onHover) {
  const axis = { stroke: cssVariable("--quiet"), grid: { stroke: cssVariable("--line"), width: 1 }, ticks: { show: false }, font: "12px system-ui, sans-serif" };
  const series = dashes.slice(0, lineCount).map((dash, i) => {
    const stroke = cssVariable(`--series-${i}`);
    return { stroke, dash: dash.map((px) => px * devicePixelRatio), fill: i === 0 ? stroke + "22" : undefined, width: 2, points: { show: false } };
  });
  return {
    width, height: heightPx, legend: { show: false }, cursor: { y: false, drag: { x: false, y: false } }, padding: [8, 30, 0, 0],
    scales: {
      x: { range: (_, min, max) => (max === null ? [null, null] : [Math.min(min, max - minute), max]) },
      y: { range: (_, __, max) => [0, Math.max(4, (max ?? 0) * 1.1)] },
    },
    axes: [
      { ...axis, values: (_, ticks, __, ___, step) => ticks.map((t) => time(t * 1000).slice(-8).slice(0, step < minute ? 8 : 5)), incrs: timeSteps, space: 70, size: 28 },
      { ...axis, values: (_, ticks) => ticks.map((n) => format(n).value), incrs: valueSteps, size: 52, space: 34 },
    ],
    series: [{}, ...series],
    hooks: { setCursor: [(plot) => onHover(plot.cursor.idx ?? null)] },
  };
}

/** @param {{ title: string, times: number[], lines: Line[], format: Format }} p */
function Chart({ title, times, lines, format }) {
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  const [hovered, setHovered] = useState(/** @type {number | null} */ (null));
  const [dark, setDark] = useState(darkScheme.matches);
  const data = /** @type {import("uplot").AlignedData} */ ([times.map((t) => t / 1000), ...lines.map((l) => l.values)]);
  const label = (/** @type {number | null | undefined} */ n) => (n === null || n === undefined ? "–" : format(n).value + format(n).unit);

  useEffect(() => {
    const update = () => setDark(darkScheme.matches);
    darkScheme.addEventListener("change", update);
    return () => darkScheme.removeEventListener("change", update);
  }, []);
  useEffect(() => {
    const element = /** @type {HTMLElement} */ (box.current);
    const created = plot.current = new uPlot(plotOptions(element.clientWidth, lines.length, format, setHovered), data, element);
    const resize = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: heightPx }));
    resize.observe(element);
    return () => {
      resize.disconnect();
      created.destroy();
      plot.current = null;
    };
  }, [dark, lines.length]);
  useEffect(() => plot.current?.setData(data), [times]);

  const shown = hovered !== null && hovered < times.length ? hovered : times.length - 1;
  return html`
    <figure class="chart">
      <figcaption>
        <span><b>${title}</b> <span class="quiet">${times.length === 0 ? "no data yet" : (hovered !== null || secondsSince(times[shown]) > recentSeconds) && `at ${time(times[shown])}`}</span></span>
        <span class="legend">${lines.map((l, i) => html`<span key=${l.label}><i class=${"series-" + i}></i>${l.label} <b>${label(l.values[shown])}</b></span>`)}</span>
      </figcaption>
      <div class="plot" ref=${box} role="img" aria-label=${`${title} over time. The table below has the numbers.`}></div>
      <${DataTable} title=${title} times=${times} lines=${lines} label=${label} />
    </figure>`;
}

/** @param {{ title: string, times: number[], lines: Line[], label: (n: number | null) => string }} p */
function DataTable({ title, times, lines, label }) {
  const [open, setOpen] = useState(false);
  const stride = Math.ceil(times.length / tableRowsMax);
  const rows = times.map((_, i) => i).filter((i) => (times.length - 1 - i) % stride === 0).reverse();
  return html`
    <details onToggle=${(/** @type {{ currentTarget: HTMLDetailsElement }} */ e) => setOpen(e.currentTarget.open)}>
      <summary>Show as table<span class="unseen">: ${title}</span></summary>
      ${open && html`
        <table>
          <thead><tr><th scope="col">Time</th>${lines.map((l) => html`<th scope="col" class="number">${l.label}</th>`)}</tr></thead>
          <tbody>${rows.map((i) => html`<tr key=${times[i]}><th scope="row" class="slim">${time(times[i])}</th>${lines.map((l) => html`<td class="number">${label(l.values[i])}</td>`)}</tr>`)}</tbody>
        </table>`}
    </details>`;
}
