// The list of exchanges, the form that adds one, and the page of one exchange.

import { html } from "./vendor.js";
import { count, listed, rateOf } from "./format.js";
import { apiPath, requireAbsent, send } from "./http.js";
import { useLive } from "./live.js";
import { href, navigate } from "./router.js";
import { configurableVhosts, useViewer } from "./viewer.js";
import { Dotted, ExchangeLink, Figures, LoadError, Name, Pairs, Rate, Section } from "./components.js";
import { List, useVhostColumn, VhostFilter } from "./list.js";
import { Action, Checkbox, Field, Select, text, VhostField } from "./actions.js";
import { SettingsField, settingsOf } from "./settings.js";
import { exchangeArguments } from "./keys.js";
import { Bindings } from "./bindings.js";
import { Publish } from "./publish.js";

/** @typedef {{ route: import("./router.js").Route }} Props */

/** @param {api.Exchange} x */
const features = (x) => [x.durable ? "durable" : "transient", x.auto_delete && "auto-delete", x.internal && "internal"];

/** @param {Props} p */
export function Exchanges({ route }) {
  /** @type {(import("./table.js").Column<api.Exchange> | false)[]} */
  const columns = [
    { title: "Name", cell: (x) => html`<${ExchangeLink} row vhost=${x.vhost} name=${x.name} />` },
    useVhostColumn(route),
    { title: "Type", cell: (x) => x.type },
    { title: "Features", minor: true, cell: (x) => html`<span class="quiet"><${Dotted} list=${features(x)} /></span>` },
    { title: "Rate in", number: true, minor: true, cell: (x) => html`<${Rate} of=${rateOf(x.message_stats, "publish_in")} />` },
    { title: "Rate out", number: true, minor: true, cell: (x) => html`<${Rate} of=${rateOf(x.message_stats, "publish_out")} />` },
  ];
  return html`
    <header class="bar"><h1 tabindex="-1">Exchanges</h1><span class="actions end"><${AddExchange} vhost=${route.path[1]} /></span></header>
    <${List} route=${route} path=${apiPath(...route.path)} caption="Exchanges" id=${["vhost", "name"]} columns=${columns}><${VhostFilter} route=${route} /></${List}>`;
}

/** @type {import("./actions.js").Submit} */
async function addExchange(form) {
  const path = apiPath("exchanges", text(form, "vhost"), text(form, "name")), args = settingsOf(form, "arguments");
  await requireAbsent(path, "An exchange with this name");
  return send("PUT", path, {
    type: text(form, "type"), durable: form.has("durable"), auto_delete: form.has("auto_delete"), internal: form.has("internal"), arguments: args,
  });
}

/** @param {{ vhost?: string }} p */
function AddExchange({ vhost }) {
  const vhosts = configurableVhosts(useViewer());
  return (vhost ? vhosts.includes(vhost) : vhosts.length > 0) && html`
    <${Action} title="Add exchange" run=${addExchange} notice="Exchange added.">
      <${Field} title="Name" name="name" />
      <div class="side-by-side"><${VhostField} value=${vhost} among=${vhosts} /><${TypeField} /></div>
      <${Checkbox} title="Durable" name="durable" checked />
      <${Checkbox} title="Auto-delete" name="auto_delete" note="when its last binding is removed" />
      <${Checkbox} title="Internal" name="internal" note="clients cannot publish to it" />
      <${SettingsField} title="Arguments" name="arguments" keys=${exchangeArguments} />
    </${Action}>`;
}

function TypeField() {
  /** @type {import("./live.js").Live<api.Overview>} */
  const overview = useLive("overview");
  return html`<${Select} title="Type" name="type" options=${overview.data?.exchange_types.map((t) => t.name) ?? ["direct", "fanout", "topic", "headers"]} />`;
}

/** @param {Props} p */
export function Exchange({ route }) {
  const [, vhost, name] = route.path, path = apiPath("exchanges", vhost, name);
  /** @type {import("./live.js").Live<api.ExchangeDetails>} */
  const live = useLive(path);
  const x = live.data, isDefault = name === "amq.default";
  const rate = (/** @type {string} */ title, /** @type {string} */ counter) => (
    { title, value: html`<${Rate} of=${rateOf(x?.message_stats, counter)} />`, note: `${count(x?.message_stats?.[counter] ?? 0)} in total` });
  const delayed = typeof x?.messages_delayed === "number" ? [{ title: "Delayed", value: count(x.messages_delayed), note: html`<a href=${href(["delayed", vhost], { exchange: name })}>not yet routed</a>` }] : [];
  return html`
    <p class="breadcrumb"><a href=${href(["exchanges"])}>Exchanges</a> in vhost <a href=${href(["exchanges", vhost])}><${Name} of=${vhost} /></a></p>
    <header class="bar">
      <h1 tabindex="-1">${isDefault ? "Default exchange" : html`<${Name} of=${name} />`}</h1>
      ${x && html`<span class="quiet"><${Dotted} list=${[x.type, ...features(x)]} /></span>`}
    </header>
    ${live.error ? html`<${LoadError} error=${live.error} subject="this exchange" />` : x && html`
      <div class="actions">
        ${x.may.includes("write") && !x.internal && html`<${Publish} vhost=${vhost} exchange=${x.name} />`}
        <a class="button" href=${href(["routing", vhost], { exchange: x.name })}>Test routing</a>
        ${x.may.includes("configure") && !name.startsWith("amq.") && html`
          <${Action} title="Delete exchange" label="Delete" danger run=${() => send("DELETE", path)} onDone=${() => navigate(["exchanges"])} notice="Exchange deleted.">
            <p>This deletes <${Name} of=${name} /> and all its bindings. Clients that still publish to it get a channel error. Queued messages stay.</p>
          </${Action}>`}
      </div>
      <${Figures} list=${[rate("Rate in", "publish_in"), rate("Rate out", "publish_out"), ...delayed]} />
      ${isDefault ? html`<p>The default exchange routes a message to the queue that its routing key names. Its bindings cannot be changed.</p>` : html`
        <${Bindings} title="Bindings" vhost=${vhost} end=${{ source: name }} editable=${x.may.includes("read")} />
        <${Bindings} title="Incoming bindings" vhost=${vhost} end=${{ destination: name, destination_type: "exchange" }} editable=${x.may.includes("write")} />`}
      <${Section} title="Arguments and policies" id="settings">
        <dl class="facts">
          <dt>Arguments</dt><dd>${Object.keys(x.arguments ?? {}).length ? html`<${Pairs} of=${x.arguments} />` : "none"}</dd>
          <dt>Policies</dt><dd><${Name} of=${listed([x.policy, x.operator_policy].filter((p) => p !== null))} none="none" /></dd>
        </dl>
      </${Section}>`}`;
}
