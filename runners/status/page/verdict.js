// The top of the page: the job's state, its cause and the remedy, next to a chart of its progress.

import {eventTime} from "./eventtime.js";
import {clock, counted, duration, fullName, marks, nanos, percent, second, short, sum, timeOf} from "./format.js";
import {html, withCode} from "./html.js";
import {memberHeadline, memberWaits, share} from "./member.js";

const words = {watch: "Warning", wrong: "Error"};

const restoreAdvice = "To resume, pass its last savepoint or checkpoint as `-restore`. Otherwise it starts without state.";

// headline returns the main message in the shape of a diagnostic, with a one-word label.
export function headline(run) {
  if (run.gone && !run.ended) return noAnswer(run);
  if (run.ended) return {level: "ok", ...end(run)};
  const [worst] = run.findings;
  if (worst) return {...worst, word: words[worst.level], finding: worst};
  return {level: "ok", ...withoutFinding(run)};
}

function noAnswer(run) {
  return {
    level: "wrong", word: "No answer", since: run.history.now, what: "The program does not answer",
    why: `This is its last report, from ${clock(run.now, run.now)} UTC. It has ended, or its machine cannot be reached. This page keeps retrying.`,
    todo: [
      `Check on ${run.program.host || "its machine"} whether it is running, and read the end of its log.`,
      ...run.countsOnly ? ["The job may still be on the cluster. End it there before you submit it again."] : [],
      ...run.countsOnly && run.checkpointed ? [restoreAdvice] : [],
      ...!run.countsOnly && run.checkpointed ? ["If it has ended, start it again with the same `-state-dir`. It resumes from its last checkpoint."] : [],
      ...run.member ? ["If it has ended, the other workers take over its key groups. If there are none, start it again with the same `-app`."] : [],
    ],
  };
}

function end(run) {
  const read = `It has read ${counted(sum(run.sources.map(source => source.elements)), "element")} in ${nanos(run.elapsedNanos)}.`;
  const resume = run.countsOnly ? restoreAdvice : "The next start resumes from its last checkpoint.";
  const next = run.member ? " Other workers, or the next start, resume from its last transaction." : run.checkpointed ? ` ${resume}` : "";
  if (run.state === "finished") return {word: "Finished", what: "All input has been processed", why: read};
  if (run.state === "stopped") return {word: "Stopped", what: "The job was stopped on request", why: read + next};
  const error = run.failures[0]?.error ?? run.restart.lastFailure;
  return {level: "wrong", word: "Failed", what: "The job has failed, and will not restart", why: error ?? "See its log for the cause."};
}

function withoutFinding(run) {
  if (!run.member || run.state === "restarting") return runHeadline(run);
  const head = runHeadline(run);
  return memberHeadline(run) ?? {...head, why: `${head.why} ${share(run.member)}`};
}

function runHeadline(run) {
  if (run.rebuild) {
    const {phase, name, rows, total} = run.rebuild;
    return {
      word: "Upgrading", what: "The job is bringing results that are computed from tables up to date",
      why: `It is ${phase} ${phase === "rebuilding" ? "from " : ""}${name}: ${counted(rows, "row")}${total ? ` of ${short(total)}` : " so far"}. It reads input afterwards.`,
    };
  }
  if (run.state === "starting") {
    return {word: "Starting", what: "The job is starting", why: "It opens its sources, and restores its state if it has one. Nothing is read yet."};
  }
  if (run.state === "restarting") {
    return {level: "wrong", word: "Error", what: "The job has failed, and is waiting to restart", why: run.restart.lastFailure};
  }
  if (run.countsOnly) {
    const why = run.checkpointed ? "Its counts and watermarks are some seconds old. The cluster's own UI shows the load of each task."
      : "A portable runner reports only counts, and Flink only with -flink. Its own UI has watermarks, checkpoints and failures.";
    return {word: "Running", what: "The job runs on a portable runner", why};
  }
  const why = "The runner detects no problems. No action is needed.";
  if (!run.endless) return {word: "Healthy", what: "The job is processing its input", why};
  if (run.catchingUp) return {word: "Catching up", what: "The job is reading its backlog", why};
  const splits = sum(run.splitCounts.map(counts => counts.all));
  if (splits > 0 && splits === sum(run.splitCounts.map(counts => counts.idle))) {
    if (run.member) return {word: "Idle", what: "No input arrives at this worker", why: "All splits that this worker reads are idle."};
    return {word: "Idle", what: "No input arrives", why: "All splits are idle. Windows that are open wait for the next element."};
  }
  // Results can be stale without any diagnostic. The delay may be intended, so it raises no alert.
  if (run.complete > -Infinity && run.now - run.complete >= 60 * second) {
    return {
      word: "Behind", what: "Results are behind the clock",
      why: `Results are complete up to ${duration(run.now - run.complete)} ago. The runner finds no fault. That is expected with historical data, a watermark that waits for late elements, or a long checkpoint interval.`,
    };
  }
  const lost = sum(run.history.dropped), here = run.member ? " here" : "";
  // Screen readers announce every change to the headline, so it contains no numbers.
  if (lost) return {word: "Healthy", what: `Nothing is wrong${here} now`, why: `The job has lost ${counted(lost, "element")} in ${run.span}. See “Late and lost” for details.`};
  return {word: "Healthy", what: `Nothing is wrong${here}`, why: `No element was lost in ${run.span}. No action is needed.`};
}

export function verdict(run, width) {
  const head = headline(run), {name, host, version, millrace, started} = run.program;
  const others = run.findings.filter(finding => finding !== head.finding);
  if (head.finding && memberWaits(run)) others.push(memberWaits(run));
  for (const {name, text, withheld} of run.partial) {
    const why = `An upgrade added this transform, and ${text}.${withheld ? ` It has withheld ${counted(withheld, "result")}.` : ""}`;
    others.push({level: "ok", what: `${name} has partial results`, why});
  }
  for (const {name, text} of run.unverified) {
    others.push({level: "watch", what: `${name} is unverified`, why: `Its results may differ from those of a run from scratch: ${text}.`});
  }
  return html`<div class="top job">
    <span class="program"><b>${name}</b>${host && ` on ${host}`}${version && `, ${version}`}${millrace && ` · Millrace ${millrace}`}</span>
    <span class="age one-line">started ${run.since(started)} ago</span>
    <span class="one-line">${run.tables.length > 0 && html`<a href="tables">${counted(run.tables.length, "table")}</a> · `}${run.gone && !run.ended ? "no answer" : run.state} · <b>${clock(run.now, run.now)}</b> UTC</span>
  </div>
  <div class="verdict ${!run.showsLag && "bounded"}">
    <div class="says">
      <div role="status">
        <p class="state ${head.level}">${marks[head.level]} ${head.word}${timeOf(head.since) > -Infinity && ` since ${run.clock(head.since)}`}</p>
        <h1>${withCode(head.what)}</h1>
      </div>
      <p class="why">${withCode(head.why)}</p>
      ${steps(head)}
      <div>${others.map(also)}</div>
    </div>
    <figure>${run.showsLag ? eventTime(run, width) : progress(run)}</figure>
  </div>`;
}

const steps = finding => html`<ol class="todo">${(finding.todo ?? []).map(step => html`<li>${withCode(step)}</li>`)}</ol>`;

const also = finding => html`<details class="also">
  <summary><b class="${finding.level}">${marks[finding.level]} Also:</b> ${withCode(finding.what)}</summary>
  <p>${withCode(finding.why)}</p>${steps(finding)}
</details>`;

// Where the lag behind the clock is unknown or has no meaning, show what was read. Only bounded input has a fraction.
function progress(run) {
  if (!run.sources.length) return "";
  return html`<b>Read so far</b><ul class="bars">${run.sources.map(source => {
    const done = run.state === "finished" || timeOf(source.watermark) === Infinity;
    const share = done ? 1 : !run.endless && source.total > 0 ? Math.min(1, source.done / source.total) : null;
    return html`<li>
      <p><b class="one-line">${fullName(source.name)}</b><span>${short(source.elements)} ${source.elements === 1 ? "element" : "elements"}${share !== null && `, ${percent(share)}`}</span></p>
      ${share !== null && html`<div class="meter"><b><i style="width:${100 * share}%"></i></b></div>`}
    </li>`;
  })}</ul>`;
}
