// Samples and the trace of a key. The panel exists only if the job has enabled one of them. It is outside the main
// element and has its own requests, so that user data is sent only to viewers who ask for it.

import {draw, html, section, table} from "./html.js";
import {timeline} from "./timeline.js";

// enabled lists the transforms whose input is sampled, and tells whether a key can be traced.
export const enabled = {sampled: [], tracing: false};

const panel = Object.assign(document.createElement("aside"), {className: "inspect"});
// Each part of the panel stores its polling parameters, and the latest response or error.
const samples = {route: "samples", params: null, version: 0}, trace = {route: "trace", params: null, version: 0};
let paused = false;

async function ask(route, params, method = "GET") {
  // Credentials in the page's URL must not be copied into the request's URL.
  const url = new URL(route, location.origin + location.pathname);
  url.search = new URLSearchParams(params);
  const response = await fetch(url, {method}), body = await response.json();
  if (!response.ok) throw new Error(body.error);
  return body;
}

// load fetches a part's data. If chosen is set, it POSTs that selection. After an error, polling stops until the next selection.
async function load(part, chosen) {
  if (!chosen && (!part.params || part.error || part.busy)) return;
  const version = ++part.version;
  part.busy = true;
  const result = await ask(part.route, chosen ?? part.params, chosen && "POST").then(data => ({data, error: null}), error => ({error}));
  if (version !== part.version) return;
  Object.assign(part, result, {busy: false});
  show();
}

function tap(transform, key) {
  samples.data = null;
  load(samples, samples.params = {transform, key});
}

const failure = part => html`<p class="wrong" role="alert">${part.error?.message}</p>`;

function samplesSection() {
  const shown = samples.data?.samples, elements = shown?.elements ?? [];
  return section("samples", "Samples", "Recent input of a shuffle or sink. Click an edge, or choose one here.", html`
    <div class="controls"><label>Input of <select name="transform">${enabled.sampled.map(name => html`<option value="${name}">${name}</option>`)}</select></label>
      <label>Key <input name="sampleKey" placeholder="all keys"></label> <button data-action="tap">Show samples</button></div>
    ${failure(samples)}
    <p class="note">${shown && `${elements.length} ${elements.length === 1 ? "sample" : "samples"} of the input of ${shown.transform}, newest first${shown.discarded ? `; ${shown.discarded} older ones were discarded` : ""}.`}</p>
    <div class="scroll" tabindex="0" role="group" aria-label="Sampled elements">${elements.length > 0 && table(elements.toReversed(),
      ["From", "", e => e.from], ["Timestamp", "", e => e.at], ["Windows", "window", e => e.windows], ["Pane", "", e => e.pane],
      elements.some(e => e.key) && ["Key", "", e => html`<code>${e.key}</code>`], ["Value", "value", e => html`<code>${e.value}</code>`])}</div>`);
}

function traceSection() {
  const shown = trace.data?.trace;
  return section("trace", "Explain a result", "What reached each keyed transform for one key.", html`
    <div class="controls"><label>Key <input name="traceKey"></label> <button data-action="trace">Trace this key</button>
      <button data-action="read">Show the current trace</button></div>
    ${failure(trace)}
    <p class="note">${shown && (shown.key ? html`Tracing <code>${shown.key}</code>. ${shown.transforms.length ? html`Export it as a test with <code>millrace explain -test</code>.` : "It has not reached a keyed transform yet."}` : "No key is being traced.")}</p>
    <div>${shown?.transforms.map(transform => timeline(transform, panel.clientWidth - 48))}</div>`);
}

function show() {
  draw(panel, [html`<label class="pause"><input type="checkbox" name="pause"> Pause updates</label>`, enabled.sampled.length > 0 && samplesSection(), enabled.tracing && traceSection()]);
}

const field = name => panel.querySelector(`[name=${name}]`);

const actions = {
  tap: () => tap(field("transform").value, field("sampleKey").value),
  trace() {
    trace.params = {};
    load(trace, {key: field("traceKey").value});
  },
  read() {
    Object.assign(trace, {params: {}, error: null});
    load(trace);
  },
};

function start() {
  document.querySelector("main").after(panel);
  show();
  document.addEventListener("click", event => {
    const edge = event.target.closest("[data-tap]");
    if (edge) {
      event.stopPropagation(); // the stage around the edge's label has its own action
      field("transform").value = edge.dataset.tap;
      field("sampleKey").value = "";
      actions.tap();
      field("transform").focus({preventScroll: true});
      panel.scrollIntoView({block: "start"});
    }
    actions[event.target.closest("[data-action]")?.dataset.action]?.();
  }, {capture: true});
  panel.addEventListener("keydown", event => event.key === "Enter" && {sampleKey: actions.tap, traceKey: actions.trace}[event.target.name]?.());
  panel.addEventListener("change", () => paused = field("pause").checked);
  addEventListener("resize", show);
  setInterval(() => paused || document.hidden || [samples, trace].forEach(part => load(part)), 2000);
  dispatchEvent(new Event("resize")); // redraws the graph, whose edges can now be clicked
}

// Errors are ignored here, because the main page reports an unreachable program.
ask("inspect").then(response => {
  Object.assign(enabled, response);
  if (enabled.sampled.length || enabled.tracing) start();
}, () => {});
