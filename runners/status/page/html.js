// Pages are functions from data to markup. Only the templates are markup; interpolated values are escaped.

class Markup {
  constructor(source) {
    this.source = source;
  }
}

const entities = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#39;"};

function sourceOf(value) {
  if (value instanceof Markup) return value.source;
  if (Array.isArray(value)) return value.map(sourceOf).join("");
  if (value === false || value === null || value === undefined) return "";
  return String(value).replace(/[&<>"']/g, character => entities[character]);
}

// html is a tag function for template literals. It escapes each value that is not itself the result of a template.
export function html(parts, ...values) {
  return new Markup(parts.reduce((source, part, i) => source + sourceOf(values[i - 1]) + part));
}

// withCode shows text between backticks as code.
export function withCode(text) {
  return (text ?? "").split(/`([^`]+)`/).map((part, i) => i % 2 ? html`<code>${part}</code>` : part);
}

export const section = (id, title, note, content) =>
  html`<section aria-labelledby="${id}"><h2 id="${id}">${title} <small>${note}</small></h2>${content}</section>`;

// Each column is [title, CSS classes, function from a row to its cell]. Falsy columns are skipped.
export function table(rows, ...columns) {
  const shown = columns.filter(Boolean);
  return html`<table>
    <thead><tr>${shown.map(([title, classes]) => html`<th scope="col" class="${classes}">${title}</th>`)}</tr></thead>
    <tbody>${rows.map(row => html`<tr>${shown.map(([, classes, cell]) => html`<td class="${classes}">${cell(row)}</td>`)}</tr>`)}</tbody>
  </table>`;
}

// draw updates only the DOM nodes that differ, which preserves focus, open <details> and the text selection.
export function draw(element, markup) {
  const next = element.cloneNode(false);
  next.innerHTML = sourceOf(markup);
  morph(element, next);
}

function morph(old, next) {
  if (old.nodeName !== next.nodeName) return old.replaceWith(next);
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  for (const {name, value} of next.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const {name} of [...old.attributes]) {
    if (name !== "open" && !next.hasAttribute(name)) old.removeAttribute(name);
  }
  const olds = [...old.childNodes], nexts = [...next.childNodes];
  nexts.forEach((child, i) => olds[i] ? morph(olds[i], child) : old.append(child));
  olds.slice(nexts.length).forEach(child => child.remove());
}
