// The status page. It renders each server event. The only fault that it detects itself is a lack of events.

import {details} from "./details.js";
import {figures} from "./figures.js";
import {marks, second, timeOf, titles} from "./format.js";
import {graph} from "./graph.js";
import {holds} from "./holds.js";
import {draw, html} from "./html.js";
import {stages} from "./member.js";
import {Run} from "./run.js";
import {statements} from "./statements.js";
import {headline, verdict} from "./verdict.js";

const main = document.querySelector("main");
let view, picked, gone = false, silence;

function show() {
  if (!view) {
    if (gone) draw(main, html`<h1>The program does not answer</h1><p>This page keeps retrying.</p>`);
    return;
  }
  const run = new Run(view, picked, gone), style = getComputedStyle(main);
  titles.clear();
  for (const [name, title] of Object.entries(run.sql?.titles ?? {})) titles.set(name, title);
  const width = main.clientWidth - parseFloat(style.paddingLeft) - parseFloat(style.paddingRight);
  main.classList.toggle("gone", gone && !run.ended);
  main.classList.toggle("mild", run.mild);
  const plan = run.member && stages(run) || graph(run, width);
  // The author of a script thinks in statements, and needs the stages only to find a bottleneck.
  const body = run.isScript
    ? [statements(run), holds(run), html`<details class="stages"><summary>Stages</summary>${plan}</details>`]
    : [holds(run), plan, statements(run)];
  draw(main, [verdict(run, width), figures(run), body, details(run)]);
  const {level, word} = headline(run);
  document.title = `${marks[level]} ${word}: ${run.program.name}`;
}

function giveUpIn(timeout) {
  clearTimeout(silence);
  silence = setTimeout(() => {
    gone = true;
    show();
  }, timeout);
}

function listen() {
  // Credentials in the page's URL must not be copied into the request's URL.
  const events = new EventSource(new URL("events", location.origin + location.pathname));
  let broken = false, minDelay = Infinity;
  events.onmessage = event => {
    view = JSON.parse(event.data);
    gone = broken = false;
    // A proxy or a slow link may deliver old events steadily. The two clocks differ, so only a growing delay counts.
    const delay = Date.now() - timeOf(view.history.now);
    minDelay = Math.min(minDelay, delay);
    if (view.report.state === "running" && delay - minDelay > 15 * second) {
      gone = true;
      events.close();
      setTimeout(listen, 2 * second);
    }
    giveUpIn(15 * second);
    show();
    if (!performance.getEntriesByName("shown").length) performance.mark("shown");
  };
  events.onerror = () => {
    if (!broken && !gone) giveUpIn(3 * second); // allow time for one reconnect
    broken = true;
    // The browser reconnects automatically, except after a proxy error.
    if (events.readyState === EventSource.CLOSED) setTimeout(listen, 2 * second);
  };
}

main.addEventListener("click", event => {
  const target = event.target.closest("[data-pick]");
  if (!target?.dataset.pick) return;
  const inGraph = target.closest(".graph");
  picked = target.dataset.pick;
  show();
  if (inGraph) {
    main.querySelector(".pick [aria-pressed=true]").focus({preventScroll: true});
    main.querySelector("#holds").scrollIntoView({block: "nearest"});
  }
});
addEventListener("resize", show);
giveUpIn(15 * second);
listen();
