// Users' text as a part of a query or a command. The three query languages share Go's strings and regular expressions.

export type Labels = Record<string, string>;

export const quoted = (text: string): string => JSON.stringify(text);
export const regexOf = (text: string): string => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
export const shellWord = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** Returns a label's name for PromQL, which takes unusual names in quotes. */
export const labelName = (name: string): string => (/^[a-zA-Z_]\w*$/.test(name) ? name : quoted(name));

/** Returns an attribute of TraceQL, such as `resource.service.name`. The scope may be empty. */
export const attribute = (scope: string, name: string): string =>
  `${scope}.${/^[a-zA-Z_][\w.]*$/.test(name) ? name : `"${name.replace(/["\\]/g, '\\$&')}"`}`;

/** Returns a selector of PromQL for one metric. */
export function metricSelector(name: string, matchers: string[]): string {
  if (!/^[a-zA-Z_:][\w:]*$/.test(name)) return `{${[quoted(name), ...matchers].join(', ')}}`;
  return matchers.length > 0 ? `${name}{${matchers.join(', ')}}` : name;
}

/** Returns the selector that has exactly these labels. */
export function selectorOf({ __name__: name, ...labels }: Labels): string {
  const matchers = Object.entries(labels).map(([label, value]) => `${labelName(label)}=${quoted(value)}`);
  return name ? metricSelector(name, matchers) : `{${matchers.join(', ')}}`;
}

/** Returns the query with blanks in place of its comments and of the contents of its strings. Places stay the same. */
export function masked(query: string): string {
  return query.replace(/"(?:[^"\\]|\\.)*"|`[^`]*`|#.*/g, (text) =>
    text.startsWith('#') ? ' '.repeat(text.length) : `"${' '.repeat(text.length - 2)}"`,
  );
}
