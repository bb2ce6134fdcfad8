// A line of JSON as a tree. Unlike `JSON.parse`, it keeps all digits of numbers, the order of keys, and repeated keys.

export type Json =
  | { kind: 'object' | 'array'; entries: [key: string, value: Json][] }
  | { kind: 'string' | 'number' | 'keyword'; text: string };

const DEPTH_MAX = 32;

/** Takes one value from the tokens of valid JSON, which have the first token last. */
function take(tokens: string[], depth: number): Json {
  if (depth > DEPTH_MAX) throw new RangeError('the JSON is too deep');
  const token = tokens.pop() ?? '';
  if (token.startsWith('"')) return { kind: 'string', text: JSON.parse(token) };
  if (token !== '{' && token !== '[') return { kind: /\d/.test(token) ? 'number' : 'keyword', text: token };
  const entries: [string, Json][] = [];
  while (tokens.at(-1) !== '}' && tokens.at(-1) !== ']') {
    const key = token === '{' ? JSON.parse(tokens.pop() ?? '') : String(entries.length);
    entries.push([key, take(tokens, depth + 1)]);
  }
  tokens.pop();
  return { kind: token === '{' ? 'object' : 'array', entries };
}

/** Returns no tree unless the text is an object or an array. */
export function treeOf(text: string): Json | undefined {
  if (!/^\s*[{[]/.test(text)) return undefined;
  try {
    JSON.parse(text);
    return take((text.match(/"(?:[^"\\]|\\.)*"|[{}[\]]|[\w.+-]+/g) ?? []).reverse(), 0);
  } catch {
    return undefined;
  }
}
