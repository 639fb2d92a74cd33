// The trace of a key in one transform, drawn like the figures of the Dataflow paper: event time runs to the right, and
// processing time upward.

import {html, table} from "./html.js";

const height = 340, left = 96, right = 16, top = 14, bottom = 40;
// A long trace shows its latest events, so that the page stays responsive.
const maxShown = 500, maxLabels = 40;

// micros converts a timestamp to microseconds, or to ±Infinity for the extremes. Date.parse has only millisecond precision.
function micros(text) {
  if (text === "-inf") return -Infinity;
  if (text === "+inf" || text === "end-of-global-window") return Infinity;
  if (/^-?\d+$/.test(text)) return Number(text);
  return Date.parse(text.replace(/\.\d+/, "")) * 1000 + Number(text.match(/\.\d+/)?.[0] ?? 0) * 1e6;
}

const boundsOf = event => event.window ? event.window.slice(1, -1).split(", ").map(micros) : [-Infinity, Infinity];

// axis maps the finite times to the range from..to, and infinite ones to its ends.
function axis(times, from, to) {
  const finite = times.filter(Number.isFinite), low = finite.length ? Math.min(...finite) : 0, high = Math.max(low + 1000, ...finite);
  const margin = (high - low) / 20, span = high - low + 2 * margin;
  const label = time => {
    const text = new Date(time / 1000).toJSON() ?? "";
    return span > 864e8 ? text.slice(0, 16).replace("T", " ") : text.slice(11, span > 2e7 ? 19 : 23);
  };
  return {
    at: time => +(from + (to - from) * Math.min(1, Math.max(0, (time - low + margin) / span))).toFixed(1),
    ticks: finite.length ? [low, (low + high) / 2, high].map(time => [time, label(time)]) : [],
  };
}

// isDropped reports whether a window drops the element at index i. Its other windows may emit late panes first.
const isDropped = (events, i) => events.find((e, k) => k > i && e.kind !== "pane")?.kind === "dropped";

function figure(name, events, width) {
  const valued = events.filter(e => ["element", "pane", "timer"].includes(e.kind));
  const x = axis([...valued.map(e => micros(e.at)), ...valued.filter(e => e.kind === "pane").flatMap(boundsOf)], left, width - right);
  const y = axis(events.map(e => micros(e.now)), height - bottom, top);
  const ys = events.map(e => y.at(micros(e.now)));
  const watermark = events.map((e, i) => `${i ? `V${ys[i]}H` : "M"}${x.at(micros(e.watermark))}${i ? "" : ` ${ys[i]}`}`).join("");
  const mark = (e, i) => {
    const cx = x.at(micros(e.at)), cy = ys[i], title = html`<title>${e.kind} at ${e.at}: ${e.text} ${e.window} ${e.pane}</title>`;
    const label = (at, anchor) => valued.length <= maxLabels && html`<text class="${anchor}" x="${at}" y="${cy - 7}">${(e.text ?? "").slice(0, 12)}</text>`;
    const [start, end] = boundsOf(e).map(x.at);
    switch (e.kind) {
      case "element": return html`<circle class="element ${isDropped(events, i) && "dropped"}" cx="${cx}" cy="${cy}" r="4">${title}</circle>${label(cx, "middle")}`;
      case "timer": return html`<path class="timer" d="M${cx} ${cy - 5}l5 5l-5 5l-5 -5z">${title}</path>`;
      case "pane": return html`<rect class="pane" x="${start}" y="${cy - 3}" width="${Math.max(2, end - start)}" height="6">${title}</rect>${label(end, "end say")}`;
    }
  };
  return html`<figure><svg class="timeline" width="${width}" height="${height}" role="img" aria-label="Timeline of ${name}; the table below has the same events">
    ${x.ticks.map(([time, text], i) => html`<path class="rule" d="M${x.at(time)} ${top}V${height - bottom}"/>
      ${(i !== 1 || width > 600) && html`<text class="${["", "middle", "end"][i]}" x="${x.at(time)}" y="${height - bottom + 15}">${text}</text>`}`)}
    ${y.ticks.map(([time, text]) => html`<path class="rule" d="M${left} ${y.at(time)}H${width - right}"/><text class="end" x="${left - 6}" y="${y.at(time) + 4}">${text}</text>`)}
    <text class="end" x="${width - right}" y="${height - 6}">event time (UTC) →</text><text x="0" y="${top - 4}">↑ processing time</text>
    <path class="line" d="${watermark}"/>${events.map(mark)}
  </svg><figcaption><span>● element</span><span class="wrong">○ dropped</span><span>◆ timer</span><span>▬ pane, as wide as its window</span><span>— watermark</span></figcaption></figure>`;
}

export function timeline(transform, width) {
  const all = transform.events.filter(e => e.kind !== "clock"), events = all.slice(-maxShown);
  const port = e => e.kind === "element" && transform.inputs > 1 ? ` (input ${e.port ?? 0})` : e.kind === "pane" && transform.outputs > 1 ? ` (output ${e.port ?? 0})` : "";
  return html`<h3>${transform.name} <small class="soft">${transform.site}, ${transform.windowing}</small></h3>
    <p class="watch">${transform.partial && "The trace is partial: it began after the job's first element, so panes may include earlier elements. "}
      ${transform.truncated && "The trace is truncated: recording stopped at its size limit. "}
      ${all.length > maxShown && `Only the last ${maxShown} of ${all.length} events are shown; millrace explain prints all.`}</p>
    ${figure(transform.name, events, width)}
    <div class="scroll" tabindex="0" role="group" aria-label="Events of ${transform.name}">${table(events, ["Processing time", "", e => e.now.replace(/(\.\d{3})\d+/, "$1")],
      ["Event", "", e => html`<span class="${e.kind === "dropped" && "wrong"}">${e.kind}${port(e)}</span>`],
      ["Event time", "", e => ({watermark: e.watermark, dropped: ""})[e.kind] ?? e.at],
      ["Window", "window", e => e.window], ["Pane", "", e => e.pane], ["Value", "value", e => html`<code>${e.text}</code>`])}</div>`;
}
