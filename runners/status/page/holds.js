// Watermark holds: the chain from pending results to the split, call, timer or sink that holds them back.

import {duration, fullName, shortName, timeOf} from "./format.js";
import {html, withCode} from "./html.js";

export function holds(run) {
  const {hold} = run;
  if (!hold) return html`<section hidden></section>`;
  const moved = timeOf(hold.since) > -Infinity;
  return html`<section id="holds" class="${hold.stands && "troubled"}" aria-labelledby="who">
    <div class="heading"><h2 id="who">What holds results back?</h2>
    <div class="pick" role="group" aria-label="Results">${run.holds.map(each => choice(run, each))}</div></div>
    <ol class="chain">${hold.links.map((_, i) => link(run, hold.links, i))}</ol>
    <p class="${hold.stands ? "wrong" : "soft"}">${hold.stands && `${run.standsMark} `}${moved && (hold.stands
      ? `It has been stalled since ${run.clock(hold.since)}, for ${run.since(hold.since)}.`
      : `Its watermark last moved at ${run.clock(hold.since)}.`)}</p>
  </section>`;
}

function choice(run, hold) {
  const ambiguous = run.holds.some(other => other !== hold && shortName(other.name) === shortName(hold.name));
  return html`<button data-pick="${hold.name}" aria-pressed="${String(hold === run.hold)}">${ambiguous ? hold.name : shortName(hold.name)}
    <span class="lag ${hold.stands ? "wrong" : "soft"}">${hold.stands && html`${run.standsMark}<i class="spoken">stalled,</i> `}${run.position(hold.links[0].watermark)}</span></button>`;
}

function link(run, links, i) {
  const {kind, name, stage, watermark, text} = links[i], next = links[i + 1];
  // Each link shows the lag that it adds to the next link's. The last link, the root cause, gets the remaining lag.
  const adds = (next ? run.eventTime(next.watermark) : run.endless ? run.now : NaN) - run.eventTime(watermark);
  return html`<li class="${!next && "cause"}">
    <p class="kind"><span>${i ? "waits for the" : "the"} ${kind === "member" ? "key group" : kind}</span><span>${Number.isFinite(adds) && adds > 50 && `+ ${duration(adds)}`}</span></p>
    <h3>${run.stages[stage] ? html`<a href="#stage${stage}">${fullName(name) || kind}</a>` : fullName(name) || kind}</h3>
    <p>${withCode(text)}</p>
  </li>`;
}
