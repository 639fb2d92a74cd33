// The SQL statements of the job, each with its plan.

import {html, section} from "./html.js";

export function statements(run) {
  if (!run.sql) return html`<section hidden></section>`;
  return section("sql", "SQL", "", run.sql.statements.map(({title, text, plan}) => html`<details class="statement">
    <summary>${title}</summary>
    <pre><code>${text}</code></pre>
    <pre><code>${plan}</code></pre>
  </details>`));
}
