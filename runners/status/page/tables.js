// The list of tables, or the rows of one. The page polls its own URL for JSON every second.

import {clock, count, counted, marks, none, second, timeOf} from "./format.js";
import {draw, html} from "./html.js";

const root = new URL("..", import.meta.url).pathname;
const escapedName = location.pathname.slice(`${root}tables/`.length), name = decodeURIComponent(escapedName);
const parameters = new URLSearchParams(location.search);

document.title = name || "Tables";
draw(document.querySelector("main"), html`
  <nav class="top"><span><a href="${root}">Status</a>${name && html` · <a href="${root}tables">Tables</a>`}</span><span>Times are UTC</span></nav>
  <h1>${document.title}</h1>
  ${name && html`<search><label>Keys that begin with<input type="search" value="${parameters.get("prefix")}"></label></search>`}
  <p id="problem" class="wrong" role="status"></p><div id="rows"></div>`);

// Digits keeps a number as the server wrote it, since JavaScript would round large integers.
class Digits {
  constructor(text) {
    this.text = text;
  }
}

const parse = text => JSON.parse(text, (_, value, context) => typeof value === "number" ? new Digits(context?.source ?? String(value)) : value);
const isStruct = value => value !== null && typeof value === "object" && !Array.isArray(value) && !(value instanceof Digits);
const isRanking = value => Array.isArray(value) && value.length > 0 && value.every(isStruct);
const time = text => clock(timeOf(text), Date.now());

function inWords(value, nested) {
  if (value instanceof Digits) return value.text;
  if (Array.isArray(value)) return `[${value.map(item => inWords(item, true)).join(", ")}]`;
  if (!isStruct(value)) return value === undefined ? "" : value === "" ? '""' : String(value);
  const fields = Object.entries(value).map(([field, item]) => `${field}: ${inWords(item, true)}`).join(", ");
  return nested ? `{${fields}}` : fields;
}

// Each column is [title, function from a row to its value, CSS classes].
function grid(label, rows, columns) {
  const classes = columns.map(([, value, more]) => `${rows.every(row => value(row) instanceof Digits) ? "number" : ""} ${more ?? ""}`);
  return html`<div class="scrolls" tabindex="0" role="group" aria-label="${label}"><table>
    <thead><tr>${columns.map(([title], i) => html`<th scope="col" class="${classes[i]}">${title}</th>`)}</tr></thead>
    <tbody>${rows.map(row => html`<tr>${columns.map(([, value], i) => html`<td class="${classes[i]}">${inWords(value(row))}</td>`)}</tr>`)}</tbody>
  </table></div>`;
}

// valueColumns gives each field of a struct a column, unless there are so many fields that the value is probably a map.
function valueColumns(rows) {
  const fields = rows.every(row => isStruct(row.value)) ? [...new Set(rows.flatMap(row => Object.keys(row.value)))] : [];
  if (!fields.length || fields.length > 12) return [["value", row => row.value]];
  return fields.map(field => [field, row => Object.hasOwn(row.value, field) ? row.value[field] : undefined]);
}

function when({window, timestamp}) {
  if (window) return `${time(window.start)} to ${time(window.end)}`;
  return Number.isFinite(timeOf(timestamp)) ? time(timestamp) : none;
}

function ranking(row) {
  const items = (row.value ?? []).map((value, i) => ({rank: new Digits(String(i + 1)), value})), key = inWords(row.key);
  const title = key === "" ? "Ranking" : key; // the key of a global ranking is an empty struct
  return html`<section><h2>${title} <small>${when(row) !== none && when(row)}</small></h2>
    ${items.length ? grid(title, items, [["rank", item => item.rank, "rank"], ...valueColumns(items)]) : html`<p class="soft">Empty.</p>`}</section>`;
}

function rowsOf({rows, watermark, next}) {
  const ranked = rows.some(row => isRanking(row.value)) && rows.every(row => isRanking(row.value) || row.value === null || row.value?.length === 0);
  const following = new URLSearchParams(parameters);
  following.set("from", next);
  return html`<p class="soft">${counted(rows.length, "row")}, ${timeOf(watermark) === -Infinity ? "and no watermark yet" : `complete up to ${time(watermark)}`}</p>
    <div>${ranked ? rows.map(ranking) : rows.length > 0 && html`<section>${grid("Rows", rows,
      [["key", row => row.key], ...valueColumns(rows), [rows[0].window ? "window" : "time", when, "soft"]])}</section>`}</div>
    <p class="after">${next !== undefined && html`<a href="?${following}">The next rows</a>`}</p>`;
}

function listOf({tables, partial}) {
  if (!tables.length) return html`<p class="soft">This job has no table that can be queried.</p>`;
  return html`<table>
    <thead><tr><th>table</th><th class="wide-only">key</th><th class="wide-only">value</th><th class="number">${partial ? "rows here" : "rows"}</th><th class="number">complete up to</th></tr></thead>
    <tbody>${tables.map(table => html`<tr><td><a href="tables/${encodeURIComponent(table.name)}"><b>${table.name}</b></a></td>
      <td class="wide-only"><code>${table.key}</code></td><td class="wide-only"><code>${table.value}</code></td>
      <td class="number">${count(Number(table.rows.text))}</td><td class="number">${time(table.watermark)}</td></tr>`)}</tbody>
  </table>
  ${partial && html`<p class="after soft">This list covers the key groups of this worker. Open a table to read the rows of all workers.</p>`}`;
}

const address = () => location.origin + location.pathname + (String(parameters) && `?${parameters}`);

async function ask() {
  try {
    const response = await fetch(address(), {headers: {Accept: "application/json"}, signal: AbortSignal.timeout(10 * second)});
    return {...parse(await response.text()), keepRows: response.status === 503};
  } catch {
    return {error: "The program does not answer. These are the last rows that it gave.", keepRows: true};
  }
}

let timer, newest = 0;

async function refresh() {
  clearTimeout(timer);
  const turn = ++newest, answer = await ask();
  if (turn !== newest) return; // the search has changed meanwhile
  draw(document.querySelector("#problem"), answer.error && `${marks.wrong} ${answer.error}`);
  if (!answer.keepRows) draw(document.querySelector("#rows"), !answer.error && (name ? rowsOf(answer) : listOf(answer)));
  if (!document.hidden) timer = setTimeout(refresh, second);
}

document.querySelector("input")?.addEventListener("input", ({target}) => {
  parameters.delete("from");
  if (target.value) parameters.set("prefix", target.value);
  else parameters.delete("prefix");
  history.replaceState(null, "", `?${parameters}`);
  refresh();
});
document.addEventListener("visibilitychange", () => document.hidden || refresh());
refresh();
