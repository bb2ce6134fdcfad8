// The place in a query that an error of the node names.

/** Reads `1:5: parse error` of PromQL, and `at line 1, col 5` of LogQL and TraceQL. Returns offsets in the query. */
export function placeOfError(query: string, message: string): { from: number; to: number } | undefined {
  const found = /(\d+):(\d+): parse error|parse error at line (\d+), col (\d+)/.exec(message);
  if (!found || !query) return undefined;
  const linesBefore = query.split('\n').slice(0, Math.max(0, Number(found[1] ?? found[3]) - 1));
  const lineStart = linesBefore.reduce((sum, line) => sum + line.length + 1, 0);
  const column = Math.max(0, Number(found[2] ?? found[4]) - 1);
  // PromQL counts bytes, and the other two count characters.
  const rest = query.slice(lineStart);
  const before = found[1]
    ? new TextDecoder().decode(new TextEncoder().encode(rest).slice(0, column))
    : [...rest].slice(0, column).join('');
  const from = Math.max(0, Math.min(lineStart + before.length, query.trimEnd().length - 1));
  return { from, to: from + (/^[\w.:]+/.exec(query.slice(from))?.[0].length ?? 1) };
}
